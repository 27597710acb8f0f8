// Package pipeline parses and checks the language of pipelines: a streaming SQL whose programs read streams and write streams and collections.
//
// # Terms
//
//   - A fabric is a database, and a location is one of the sites that replicate it. A program's Placement says which location handles an event.
//   - C8QL is the database's query language. The expressions of a program are translated to its AST.
//   - The reference system is the service whose API Selvedge is compatible with. Its "classic" syntax uses @source, @sink and @store.
//   - Language 1 and language 2 are the versions of this language, which a program selects with @App:language; see differences.go.
//   - A total is an aggregate, such as sum(). A table is a collection. A reply is the response to a sink's HTTP request or saved query.
//   - A stage is one element of a row pattern, such as a=s in a=s -> b=s. A period is one time bucket of a window or aggregation.
//   - A state table is the key-value store of a running program, and a cell is one of its entries.
//   - At run time, a step processes a batch of events in one transaction, and a fault is the dead letter for an event or row that failed.
//   - A hint is the part of an error that says what to write instead. A function that returns only a hint returns "" on success.
//
// # Guarantees
//
//   - A Program that Read returns can be run: its names are known, its expressions are expressions of C8QL over the fields of one row.
//   - Each error has the line, the column and a hint.
//   - The functions that a program can call are declared once, as data: the checker and the reference page read the same table.
//
// # Limits
//
// A text has at most 64 KiB and 200 statements, an expression at most 60 levels, a stream at most 200 fields.
//
// # Errors
//
// Errors are of type *parse.Error, as for queries.
//
// The package is pure. Package flow runs programs.
package pipeline
