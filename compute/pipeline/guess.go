package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
)

// What was meant perhaps: words of SQL and of other systems, and words with a letter too many.

const (
	makeIndex = "make the index beside the program, with selvedge index create"
	makeTable = "write CREATE TABLE name (...) and a query INSERT INTO name"
)

// foreignAnnotations and foreignSources are what other systems have, with what stands in their place here.
var (
	foreignAnnotations = map[string]string{
		"sink":    "write CREATE SINK name WITH (type = 'http', ...) (...)",
		"source":  "write CREATE SOURCE name (...)",
		"store":   "write CREATE TABLE name (_key STRING, ...)",
		"onerror": "leave it out: what cannot be handled goes to the stream of faults",
		"purge":   "leave it out: a part goes when its windows and patterns hold nothing of it",
	}
	foreignSources = map[string]string{
		"http":         "a stream takes messages over HTTP: leave the type out, and send them to POST /_api/streams/NAME/messages",
		"http-service": "write a function in JavaScript, which can answer requests",
		"kafka":        "publish the messages to a stream with a program of yours, and leave the type out",
		"query-worker": "write a function in JavaScript with a schedule, which runs the query and publishes its result",
		"trigger":      "write CREATE TRIGGER name EVERY 5 sec",
	}
)

// foreign are statements of other systems, with what stands in their place here.
var foreign = map[string]string{
	"AGGREGATION":  "write a query for each length of time: INSERT INTO hourly SELECT ... FROM readings WINDOW TUMBLING_TIME(1 hour) GROUP BY machine",
	"INDEX":        makeIndex,
	"UNIQUE":       makeIndex,
	"SECONDARY":    makeIndex,
	"VIEW":         makeTable,
	"MATERIALIZED": makeTable,
	"OR":           "leave OR REPLACE out: a program that is deployed again replaces the one before",
	"QUERY":        "save the query with selvedge worker save, and write CREATE SINK name WITH (type = 'query-worker', query.worker.name = '...') (...)",
	"FUNCTION":     "use functions of the reference page, or write to a stream that a function in JavaScript handles",
}

// foreignOptions are options of other systems.
var foreignOptions = map[string]string{
	"batch.size": tuned, "num.consumers": tuned, "num.io.threads": tuned, "num.listener.threads": tuned, "receiver.queue.size": tuned, "subscription.type": tuned, "subscription.mode": tuned,
	"collection.name": "write collection = 'name'",
	"onerror.action":  "leave it out: rows that fail go to the stream of faults, and a sink that does not answer is tried again",
	"priority":        "leave it out: a log has no priorities",
	"sink.id":         "leave it out: write a function in JavaScript to use an answer",
	"stream.type":     "write replication.type = 'local' or 'global'",
}

const tuned = "leave it out: pipelines adapt to the load"

// foreignWords are what SQL has elsewhere.
var foreignWords = map[string]string{
	"ALTER":    "write the declaration as it is to be, and deploy the program again",
	"DEFAULT":  "leave it out: a field that a message lacks is null, and default(field, value) gives another value",
	"DISTINCT": "write GROUP BY for different rows, and distinctCount(x) to count different values",
	"DROP":     "leave it out: selvedge pipeline drop removes a pipeline, selvedge stream drop a stream, selvedge collection drop a table",
	"EMIT":     "leave it out: a query gives each row when it comes",
	"KEY":      "the key of a document is its field _key: write _key STRING",
	"MERGE":    "write UPDATE OR INSERT INTO table ON table._key == ... SELECT ...",
	"PRIMARY":  "the key of a document is its field _key: write _key STRING",
	"TRUNCATE": "write DELETE table ON condition, or run selvedge collection truncate",
	"UNION":    "write a query for each part, with the same name behind INSERT INTO",
	"UPSERT":   "write UPDATE OR INSERT INTO",
	"VALUES":   "write SELECT ... FROM a stream: a program handles rows that come",
	"WITHIN":   "WITHIN belongs to patterns: streams that are joined have WINDOW SLIDING_TIME(5 sec)",
}

// foreignTypes are types of SQL.
var foreignTypes = map[string]Type{
	"TEXT": String, "VARCHAR": String, "CHAR": String, "UUID": String, "INTEGER": Int, "SMALLINT": Int, "BIGINT": Long, "TIMESTAMP": Long, "DATETIME": Long,
	"DATE": String, "NUMBER": Double, "NUMERIC": Double, "DECIMAL": Double, "REAL": Double, "BOOLEAN": Bool, "JSON": Object, "JSONB": Object, "ARRAY": Object, "MAP": Object, "STRUCT": Object,
}

// foreignFunctions are functions of SQL whose names are others here.
var foreignFunctions = map[string]string{
	"array_agg": "list:collect", "average": "avg", "ceiling": "math:ceil", "concat_ws": "str:concat", "count_distinct": "distinctCount", "current_timestamp": "currentTimeMillis",
	"date_add": "time:dateAdd", "date_format": "time:dateFormat", "date_trunc": "time:dateFormat", "if": "ifThenElse", "iif": "ifThenElse", "ifnull": "default", "isnull": "default", "len": "str:length",
	"mean": "avg", "now": "currentTimeMillis", "nvl": "default", "pow": "math:power", "random": "math:rand", "regexp_like": "regex:find", "replace": "str:replaceAll", "stddev_pop": "stdDev", "string_agg": "str:groupConcat",
	"strpos": "str:contains", "substring": "str:substr", "to_char": "convert", "to_number": "convert",
}

// foreignSigns are operators of other languages, and quotes of text processors.
var foreignSigns = map[rune]string{
	'|': "write OR between conditions, and str:concat(a, b) to join texts", '&': "write AND", '!': "write NOT", '{': "write map:create('name', value) for an object",
	'\u2018': plainQuotes, '\u2019': plainQuotes, '\u201c': plainQuotes, '\u201d': plainQuotes,
}

const plainQuotes = "write ' or \" around texts"

// guess says what was meant perhaps by a token, where some words could stand. before is the token before it.
func guess(before, now *token, want string) string {
	for _, t := range []*token{now, before} {
		if t.kind == word && (t == now || t.is("DISTINCT")) {
			if cure := foreignWords[strings.ToUpper(t.text)]; cure != "" {
				return cure
			}
		}
	}
	if now.kind == word {
		words := strings.FieldsFunc(want, func(r rune) bool { return r != '_' && (r < 'A' || r > 'Z') })
		words = slices.DeleteFunc(words, func(s string) bool { return len(s) < 2 })
		if near := parse.Nearest(strings.ToUpper(now.text), words); near != "" {
			return "did you mean " + near + "? Expected " + want
		}
	}
	return "expected " + want
}

// meant names the one of several that was meant perhaps, before a cure.
func meant(given string, known []string, cure string) string {
	if near := parse.Nearest(given, known); near != "" {
		return "did you mean " + near + "? " + strings.ToUpper(cure[:1]) + cure[1:]
	}
	return cure
}

// fieldNames are those of a stream, without what programs cannot name.
func fieldNames(fields []Field) (out []string) {
	for _, f := range fields {
		if f.Name != taken && f.Name != hiddenField {
			out = append(out, f.Name)
		}
	}
	return out
}

// Warnings says which streams and collections a program would create that were meant to be there perhaps: those that it reads, and those whose names
// are near to others. there are the names of the streams and collections of the fabric.
func (p *Program) Warnings(there []string) (out []string) {
	for _, s := range p.Streams {
		name, kind := s.Target, "stream"
		if s.Table {
			kind = "collection"
		}
		if s.Of != "" {
			name, kind = s.Of, "collection"
		}
		reads := s.Input || s.Table && len(s.sought) > 0 && !s.written
		if !reads && (!s.Output || s.Sink.Kind != "") || slices.Contains(there, name) {
			continue
		}
		near := parse.Nearest(name, there)
		if !reads && near == "" {
			continue
		}
		text := "the " + kind + " " + name + " is new and empty"
		if near != "" {
			text += ": did you mean " + near + "?"
		}
		out = append(out, text)
	}
	return out
}
