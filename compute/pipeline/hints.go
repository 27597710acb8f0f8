package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
)

// Errors suggest what the author may have meant, for words of SQL and of other systems, and for misspellings.

const (
	makeIndex = "make the index beside the program, with selvedge index create"
	makeTable = "write CREATE TABLE name (...) and a query INSERT INTO name"
)

// foreign maps CREATE statements of other systems to their equivalents here.
var foreign = map[string]string{
	"INDEX":        makeIndex,
	"UNIQUE":       makeIndex,
	"SECONDARY":    makeIndex,
	"VIEW":         makeTable,
	"MATERIALIZED": makeTable,
	"OR":           "leave OR REPLACE out: a program that is deployed again replaces the one before",
	"QUERY":        "save the query with selvedge worker save, and write CREATE SINK name WITH (type = 'query-worker', query.worker.name = '...') (...)",
}

// foreignWords are SQL keywords that this language lacks.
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
	"UNION":    "write a query for each part, with the same name after INSERT INTO",
	"UPSERT":   "write UPDATE OR INSERT INTO",
	"VALUES":   "write SELECT ... FROM a stream: a program handles rows that come",
	"WITHIN":   "WITHIN belongs to patterns: streams that are joined have WINDOW SLIDING_TIME(5 sec)",
}

// foreignTypes are types of SQL.
var foreignTypes = map[string]Type{
	"TEXT": String, "VARCHAR": String, "CHAR": String, "UUID": String, "INTEGER": Int, "SMALLINT": Int, "BIGINT": Long, "TIMESTAMP": Long, "DATETIME": Long,
	"DATE": String, "NUMBER": Double, "NUMERIC": Double, "DECIMAL": Double, "REAL": Double, "BOOLEAN": Bool, "JSON": Object, "JSONB": Object, "ARRAY": Object, "MAP": Object, "STRUCT": Object,
}

// foreignFunctions are SQL functions that have another name here.
var foreignFunctions = map[string]string{
	"array_agg": "list:collect", "average": "avg", "ceiling": "math:ceil", "concat_ws": "str:concat", "count_distinct": "distinctCount", "current_timestamp": "currentTimeMillis",
	"date_add": "time:dateAdd", "date_format": "time:dateFormat", "date_trunc": "time:dateFormat", "if": "ifThenElse", "iif": "ifThenElse", "ifnull": "default", "isnull": "default", "len": "str:length",
	"mean": "avg", "now": "currentTimeMillis", "nvl": "default", "pow": "math:power", "random": "math:rand", "regexp_like": "regex:find", "replace": "str:replaceAll", "stddev_pop": "stdDev", "string_agg": "str:groupConcat",
	"strpos": "str:contains", "substring": "str:substr", "to_char": "convert", "to_number": "convert",
}

// foreignSigns maps operators of other languages, and typographic quotes, to hints.
var foreignSigns = map[rune]string{
	'|': "write OR between conditions, and str:concat(a, b) to join texts", '&': "write AND", '!': "write NOT", '{': "write map:create('name', value) for an object",
	'\u2018': plainQuotes, '\u2019': plainQuotes, '\u201c': plainQuotes, '\u201d': plainQuotes,
}

const plainQuotes = "write ' or \" around texts"

// guess suggests what the author may have meant by a token where certain words are expected.
func guess(previous, current *token, want string) string {
	for _, t := range []*token{current, previous} {
		if t.kind == word && (t == current || t.is("DISTINCT")) {
			if hint := foreignWords[strings.ToUpper(t.text)]; hint != "" {
				return hint
			}
		}
	}
	if current.kind == word {
		words := strings.FieldsFunc(want, func(r rune) bool { return r != '_' && (r < 'A' || r > 'Z') })
		words = slices.DeleteFunc(words, func(s string) bool { return len(s) < 2 })
		if near := parse.Nearest(strings.ToUpper(current.text), words); near != "" {
			return "did you mean " + near + "? Expected " + want
		}
	}
	return "expected " + want
}

// didYouMean puts the most similar known name before a hint.
func didYouMean(name string, known []string, hint string) string {
	if near := parse.Nearest(name, known); near != "" {
		return "did you mean " + near + "? " + strings.ToUpper(hint[:1]) + hint[1:]
	}
	return hint
}

// fieldNames lists the names of fields, without the hidden ones.
func fieldNames(fields []Field) (out []string) {
	for _, f := range fields {
		if f.Name != stageRowsField && f.Name != hiddenField {
			out = append(out, f.Name)
		}
	}
	return out
}

// Warnings lists what the checker found, and the streams and collections that a program would create although its author may have meant existing ones: its inputs,
// and outputs whose names resemble existing ones. The argument lists the streams and collections of the fabric.
func (p *Program) Warnings(existing []string) (out []string) {
	out = slices.Concat(p.warnings, p.languageWarnings())
	for _, s := range p.Streams {
		name, kind := s.Target, "stream"
		if s.Table {
			kind = "collection"
		}
		if s.ChangesOf != "" {
			name, kind = s.ChangesOf, "collection"
		}
		reads := s.Input || s.Table && len(s.lookupFields) > 0 && !s.written
		if !reads && (!s.Output || s.Sink.Kind != "") || slices.Contains(existing, name) {
			continue
		}
		near := parse.Nearest(name, existing)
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
