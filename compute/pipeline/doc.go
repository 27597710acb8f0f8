// Package pipeline parses and checks the language of pipelines: a streaming SQL whose programs read streams and write streams and collections.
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
