package pipeline

import (
	"slices"
	"strings"
)

// This file holds user documentation of the streaming SQL in which pipelines (stream-processing jobs) are written. Its tables supply
// the reference page and the hints in error messages. Doc strings are Markdown, with links relative to that page.

// Declaration documents a kind of CREATE statement.
type Declaration struct {
	form form // the keyword after CREATE
	// Example shows the declaration in a program.
	Example, Doc string
}

// Declarations lists all kinds of CREATE statements.
func Declarations() []Declaration { return slices.Clone(declarations) }

var declarations = []Declaration{
	{formStream, "CREATE STREAM readings (machine STRING, temperature DOUBLE)", "A stream of the fabric, if the program only reads it or only writes it. One that the program both writes and reads is internal. With `CREATE STREAM GLOBAL` its rows are also published, but the program still reads only its own."},
	{formSource, "CREATE SOURCE sales WITH (type = 'database') (_key STRING, sum DOUBLE)", "A stream that is only read, or the changes of a collection: each write gives a row with the new document, and a removal gives none. With the reference rules, a field `_json STRING` has the whole document as text. The collection publishes its [events](../live/change-feeds.md#every-change-with-the-document-before-it) from then on."},
	{formSink, "CREATE SINK lines WITH (type = 'log') (machine STRING)", "A stream that is only written, or another destination for rows."},
	{formTable, "CREATE TABLE machines (_key STRING, most DOUBLE)", "A collection. Each row is a document; a field `_key` is its key, and a row with the same key replaces it."},
	{formStore, "CREATE STORE halls WITH (type = 'database') (_key STRING)", "The same as `CREATE TABLE`."},
	{formWindow, "CREATE WINDOW recent (temperature DOUBLE) SLIDING_TIME(5 min)", "A [stream with a window](#create-window)."},
	{formTrigger, "CREATE TRIGGER tick EVERY 5 sec", "A stream whose [rows come on a schedule](#create-trigger)."},
	{formFunction, "CREATE FUNCTION twice[javascript] RETURN DOUBLE { return 2 * data[0]; }", "A [function in JavaScript](../pipelines/calls.md)."},
	{formAggregation, "CREATE AGGREGATION peaks SELECT max(a) AS peak FROM s AGGREGATE EVERY hour ... year", "[Totals for several units of time](../pipelines/windows.md#named-aggregations), kept in collections."},
}

// formNames lists the words that can follow CREATE.
func formNames() string {
	var out []string
	for _, d := range declarations {
		out = append(out, string(d.form))
	}
	return strings.Join(out[:len(out)-1], ", ") + " or " + out[len(out)-1]
}

// Annotation is a setting before a program, such as @App:name('...').
type Annotation struct{ Name, Form, Doc string }

// Annotations lists all annotations.
func Annotations() []Annotation { return slices.Clone(annotations) }

var annotations = []Annotation{
	{"name", "@App:name('averages')", "The name of the pipeline."},
	{"description", "@App:description('of machines')", "What it is for."},
	{"language", "@App:language('2')", "The [version of the language](edition-1.md#the-two-languages-of-pipelines)."},
	{"rules", "@App:rules('reference')", "The program follows the [rules of the reference system](../compat.md#workers-of-the-reference-system)."},
	{"separate", "@App:separate('c8globals.orders')", "The program's global stream `orders` is the one [with this name](streams.md#local-and-global-names). Deployments add it where it is needed."},
	{"local", "@App:local('orders')", "The program's stream `orders` is local, unless it is declared as `GLOBAL`. Deployments of [workers](../compat.md#workers-of-the-reference-system) add it."},
	// origin groups events by the location that published them, and key by their message key. With one, a single location processes
	// all events; with everywhere, each location does.
	{"placement", "@App:placement('one')", "Which events are processed together: `origin`, `key`, `one` or `everywhere`."},
	{"lateness", "@App:lateness('5 sec')", "How late events may come."},
	{"late", "@App:late('late-readings')", "The stream that receives late events. They are counted either way."},
	{"onLate", "@App:onLate('drop')", "Without `@App:late`, whether a late event becomes a `fault`, or the pipeline may `drop` it. The default is `fault`."},
	{"idle", "@App:idle('30 sec')", "How long an input without messages holds back the watermark, or `never`. The default is 10 seconds if its events can have times of their own, and otherwise 0."},
	{"provisional", "@App:provisional('10 sec')", "After how long a window that waits only for unreachable locations emits provisional rows."},
	{"state", "@App:state('local')", "The state of a pipeline that runs at the `origin` is not replicated, and is lost with its location. The default is `replicated`."},
	{"acrossRegions", "@App:acrossRegions('true')", "Windows and totals cover [all regions](../regions/compute.md#windows-and-totals) of a placed input."},
}

func knownAnnotations() string {
	var out []string
	for _, a := range annotations {
		out = append(out, "@App:"+a.Name)
	}
	return "known are " + strings.Join(out, ", ")
}

// Clause is a part of the language besides windows and functions, with an example that a test runs.
type Clause struct {
	Name, Form, Doc string
	// Example is a program that omits the declarations in ExamplePrelude.
	Example string
	// Events is the example's input: milliseconds, a stream and its row. Rows is its output: a stream and its row.
	Events, Rows []string
}

// Clauses lists the parts of queries.
func Clauses() []Clause { return slices.Clone(clauses) }

// ExamplePrelude declares the streams and the table that the example of each Clause may use.
const ExamplePrelude = `@App:language('2')
@App:idle('1 sec')
CREATE STREAM readings (machine STRING, temperature DOUBLE);
CREATE STREAM doors (machine STRING, open BOOL);
CREATE TABLE machines (_key STRING, most DOUBLE, readings LONG);
`
