package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
)

// The tables in this file supply the hints of errors: what to write in place of a misspelling, or of syntax from SQL or another system.

const (
	createIndexHint = "create the index outside the program, with selvedge index create"
	createTableHint = "write CREATE TABLE name (...) and a query INSERT INTO name"
)

// foreignDeclarations maps CREATE statements of other systems to their equivalents here.
var foreignDeclarations = map[string]string{
	"INDEX":        createIndexHint,
	"UNIQUE":       createIndexHint,
	"SECONDARY":    createIndexHint,
	"VIEW":         createTableHint,
	"MATERIALIZED": createTableHint,
	"OR":           "leave OR REPLACE out: a program that is deployed again replaces the one before",
	"QUERY":        "save the query with selvedge worker save, and write CREATE SINK name WITH (type = 'query-worker', query.worker.name = '...') (...)",
}

// foreignWords are SQL keywords that this language lacks.
var foreignWords = map[string]string{
	"ALTER":    "edit the declaration, and deploy the program again",
	"DEFAULT":  "leave it out: a field that a message lacks is null, and default(field, value) gives another value",
	"DISTINCT": "write GROUP BY for distinct rows, and distinctCount(x) to count distinct values",
	"DROP":     "leave it out: selvedge pipeline drop removes a pipeline, selvedge stream drop a stream, selvedge collection drop a table",
	"EMIT":     "leave it out: a query emits each row as it arrives",
	"KEY":      "the key of a document is its field _key: write _key STRING",
	"MERGE":    "write UPDATE OR INSERT INTO table ON table._key == ... SELECT ...",
	"PRIMARY":  "the key of a document is its field _key: write _key STRING",
	"TRUNCATE": "write DELETE table ON condition, or run selvedge collection truncate",
	"UNION":    "write a query for each part, with the same name after INSERT INTO",
	"UPSERT":   "write UPDATE OR INSERT INTO",
	"VALUES":   "write SELECT ... FROM a stream: a program handles rows as they arrive",
	"WITHIN":   "WITHIN belongs to patterns: streams that are joined have WINDOW SLIDING_TIME(5 sec)",
}

// foreignTypes maps SQL types to the nearest type of this language.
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

// foreignSymbols maps operators of other languages, and typographic quotes, to hints.
var foreignSymbols = map[rune]string{
	'|': "write OR between conditions, and str:concat(a, b) to join texts", '&': "write AND", '!': "write NOT", '{': "write map:create('name', value) for an object",
	'\u2018': straightQuotesHint, '\u2019': straightQuotesHint, '\u201c': straightQuotesHint, '\u201d': straightQuotesHint,
}

const straightQuotesHint = "write ' or \" around texts"

// unexpectedTokenHint suggests what the author may have meant by the current token. want describes what the parser expected.
func unexpectedTokenHint(previous, current *token, want string) string {
	for _, t := range []*token{current, previous} {
		if t.kind == tokenWord && (t == current || t.is("DISTINCT")) {
			if hint := foreignWords[strings.ToUpper(t.text)]; hint != "" {
				return hint
			}
		}
	}
	if current.kind == tokenWord {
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

// Warnings returns the checker's warnings, plus one for each stream or collection that the program may be creating by mistake:
// a new input, or a new output whose name resembles an existing one. existing lists the streams and collections of the fabric.
func (p *Program) Warnings(existing []string) (out []string) {
	out = slices.Concat(p.warnings, p.LanguageWarnings())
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
