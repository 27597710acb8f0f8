package pipeline

import (
	"cmp"
	"strings"
)

// These tables hold hints for unsupported parts of the streaming SQL of the reference system, the third-party service whose API
// Selvedge also serves. A test checks that docs/reference/compatible-api.md contains each hint.

const (
	formatHint       = "the formats are 'json', 'csv' and 'text', and in S3 also 'parquet'"
	listenerHint     = "write the rows to a stream, which clients read over a WebSocket or with GET /_api/streams/NAME/messages"
	distributionHint = "write a sink for each destination, and a query with a condition for each"
	joinLatestHint   = "write the rows to a table with the key as _key, and join that table"
	bridgeHint       = "use the type 'kafka', 'mqtt', 's3' or 'http', or a stream that your own client reads or writes"
	serviceHint      = "write a function in JavaScript, which can answer requests"
	scriptHint       = "declare a function in JavaScript with CREATE FUNCTION"
	collectHint      = "select list:collect(), and pass the list to a function of CREATE FUNCTION"
	foreverHint      = "write min() or max() in a query without a window"
	finiteHint       = "write IS NULL: a result that is not a finite number is null"
	plainWindowHint  = "write a window of a time or of a number of rows, such as SLIDING_TIME(1 min) or TUMBLING_LENGTH(10)"
)

var refusedAnnotations = map[string]string{"primarykey": "the key of a document is its field _key: write _key STRING", "index": createIndexHint}

// refusedTypes maps unsupported source and sink types to hints.
var refusedTypes = map[string]string{
	"tcp": bridgeHint, "jms": bridgeHint, "googlepubsub": bridgeHint, "prometheus": bridgeHint, "kafkamultidc": bridgeHint,
	"sse": listenerHint, "sse-server": listenerHint, // as sinks
	"http-service": serviceHint, "http-service-response": serviceHint,
	"inmemory": "write CREATE STREAM without a type",
	"trigger":  "write CREATE TRIGGER name EVERY 5 sec",
}

var refusedWindows = map[string]string{
	"sliding_expression": plainWindowHint, "expression": plainWindowHint, "tumbling_expression": plainWindowHint, "expressionbatch": plainWindowHint,
	"sliding_time_length": plainWindowHint, "timelength": plainWindowHint, "tumbling": plainWindowHint, "batch": plainWindowHint,
	"sort":  "write the rows to a table, and read that with a query that has SORT and LIMIT",
	"delay": "delay the stream in a query of its own, and join its result",
}

// refusedFunctions maps unsupported functions to hints. A key that ends in a colon covers a whole namespace.
var refusedFunctions = map[string]string{
	"js:": scriptHint, "sentiment:": scriptHint, "pol2cart": scriptHint, "json:setelement": scriptHint, "map:combinebykey": scriptHint,
	"map:collect": collectHint, "list:merge": collectHint, "json:groupasobject": collectHint, "frequency": collectHint,
	"minforever": foreverHint, "maxforever": foreverHint, "math:isnan": finiteHint, "math:isinfinite": finiteHint,
	"streamingml:": "send the rows to a model with a sink of the type 'http-call', and read its replies",
	"fx":           "write the rows to a stream that triggers the function",
	"log":          "write the rows to a sink of the type 'log', or math:log() for a logarithm",
}

// refusedFunctionHint returns the hint for an unsupported function, or "" if there is none.
func refusedFunctionHint(name string) string {
	name = strings.ToLower(name)
	return cmp.Or(refusedFunctions[name], refusedFunctions[name[:strings.IndexByte(name, ':')+1]])
}
