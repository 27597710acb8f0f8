// Package reference generates the reference page for the functions of pipelines from their declarations.
package reference

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// families are the headings, in order.
var families = []struct{ name, title string }{
	{"", "Core"}, {"str", "Text"}, {"math", "Numbers"}, {"time", "Time"}, {"json", "JSON"}, {"list", "Lists"}, {"map", "Objects"}, {"regex", "Regular expressions"}, {"geo", "Places"},
	{"unitconversion", "Units"}, {"pii", "Pseudonyms"}, {"context", "Context"}, {"cache", "Cache"}, {"memcache", "Cache with expiry"},
}

// writeDeclarations writes the sections about statements.
func writeDeclarations(b *strings.Builder) {
	b.WriteString("## Declarations\n\n| declaration | what it is |\n| --- | --- |\n")
	for _, d := range pipeline.Declarations() {
		fmt.Fprintf(b, "| `%s` | %s |\n", d.Example, d.Doc)
	}
	b.WriteString("\nTypes are `STRING`, `INT`, `LONG`, `DOUBLE`, `FLOAT`, `BOOL` and `OBJECT`, which takes any JSON. A field that a message lacks is null.\n\n")
	b.WriteString("## Annotations\n\nThey precede a program.\n\n| annotation | what it says |\n| --- | --- |\n")
	for _, a := range pipeline.Annotations() {
		fmt.Fprintf(b, "| `%s` | %s |\n", a.Form, a.Doc)
	}
	b.WriteString("\n## Options\n\nThey go in `WITH (...)` of declarations.\n\n| option | of | what it says |\n| --- | --- | --- |\n")
	for _, o := range pipeline.Options() {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", o.Form, o.AppliesTo, o.Doc)
	}
	fmt.Fprintf(b, "\n## Queries\n\nThe examples have these declarations before them:\n\n```sql\n%s```\n", strings.TrimPrefix(pipeline.ExamplePrelude, "@App:language('2')\n"))
	for _, c := range pipeline.Clauses() {
		fmt.Fprintf(b, "\n### %s\n\n`%s`\n\n%s\n\n```sql\n%s\n```\n", c.Name, c.Form, c.Doc, c.Example)
		if len(c.Events) > 0 {
			b.WriteString("\n| milliseconds | row |\n| --- | --- |\n")
		}
		for _, e := range c.Events {
			at, row, _ := strings.Cut(e, " ")
			fmt.Fprintf(b, "| %s | `%s` |\n", at, row)
		}
		fmt.Fprintf(b, "\nIt gives `%s`.\n", strings.Join(c.Rows, "`, `"))
	}
	b.WriteString("\n")
}

// inLanguage2 returns the function that replaces f in language 2, or else f. The page describes only that language.
func inLanguage2(f pipeline.Function) pipeline.Function {
	count := func(f pipeline.Function) int { return len(strings.Fields(f.Params)) }
	for _, other := range pipeline.Language2Functions() {
		if other.Family == f.Family && other.Name == f.Name && count(other) == count(f) {
			return other
		}
	}
	return f
}

// Page returns the reference page in Markdown.
func Page() []byte {
	var b strings.Builder
	b.WriteString(`# Windows and functions of pipelines

This page is generated from the declarations of the language (` + "`compute/pipeline`" + `), and a test runs the examples. [Pipelines](../pipelines/README.md) says how
programs use them.

Names other than those of units may be written in any case. Arguments in square brackets are optional, and ` + "`...`" + ` marks one that may repeat. [Missing values](../pipelines/language.md#missing-values) says what null gives.

`)
	writeDeclarations(&b)
	b.WriteString(`## Windows

The examples give ` + "`sum(v)`" + ` for rows in which ` + "`v`" + ` is 1, 2 and 4 after 0, 1 and 4 seconds.

| window | what it gathers | example |
| --- | --- | --- |
`)
	for _, w := range pipeline.Windows() {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", w.Form, w.Doc, w.Result)
	}
	b.WriteString(`
## Totals

Totals are the aggregate functions over the rows of a window. They ignore nulls. In the four rows of the examples ` + "`v`" + ` is 3, 1, 2 and 2.

| total | what it gives | example |
| --- | --- | --- |
`)
	for _, a := range pipeline.Aggregates() {
		fmt.Fprintf(&b, "| `%s` | %s | `%s` → `%s` |\n", a.Signature(), a.Doc, a.Example, a.Result)
	}
	b.WriteString("\n## Lists in rows\n\nThese functions follow the name of a stream, as in `FROM s#list:tokenize(field)`. Rows get further fields.\n\n| function | what it gives | fields |\n| --- | --- | --- |\n")
	for _, t := range pipeline.Tokenizers() {
		fmt.Fprintf(&b, "| `%s` | %s | `%s` |\n", t.Signature(), t.Doc, strings.Trim(t.KeyField+"`, `"+t.ValueField, "`, "))
	}
	b.WriteString("\n## Stream processors\n\nThey also follow the name of a stream, and can have a window or a join after them. A shape is GeoJSON, also as a text or of the type `Circle` with a `radius` in metres.\n\n| processor | what it does | fields |\n| --- | --- | --- |\n")
	for _, p := range pipeline.Processors() {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", p.Signature(), p.Doc, strings.TrimPrefix("`"+strings.Join(p.Fields, "`, `")+"`", "``"))
	}
	for _, f := range families {
		fmt.Fprintf(&b, "\n## %s\n\n| function | what it gives | example |\n| --- | --- | --- |\n", f.title)
		if f.name == "" {
			b.WriteString("| `eventTimestamp()` | The time of the event, in Unix milliseconds. Of a window: its last millisecond. | |\n| `windowStart()` | The first millisecond of the window. | |\n")
		}
		for _, fn := range pipeline.Functions() {
			if fn.Family == f.name {
				fn = inLanguage2(fn)
				fmt.Fprintf(&b, "| `%s` | %s | `%s` → `%s` |\n", fn.Signature(), fn.Doc, fn.Example, fn.Result)
			}
		}
	}
	b.WriteString("\n## Functions with the reference rules\n\nThese replace the functions above in a program with `@App:rules('reference')`.\n\n| function | what it gives | example |\n| --- | --- | --- |\n")
	for _, f := range pipeline.ReferenceFunctions() {
		fmt.Fprintf(&b, "| `%s` | %s | `%s` → `%s` |\n", f.Signature(), f.Doc, f.Example, f.Result)
	}
	return []byte(b.String())
}
