package http

import (
	"math"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// messageKey returns a string as it is, no key for null, and the JSON text of any other value.
func messageKey(v value.Value) string {
	if v.IsNull() || v.Kind() == value.KindString {
		return v.Str()
	}
	return string(value.AppendJSON(nil, v))
}

// parseMilliseconds reads a number, which may be quoted, and drops its fraction. Null, "" and negative numbers give 0.
func parseMilliseconds(v value.Value) (ms int64, ok bool) {
	text := messageKey(v)
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(n) || n >= math.MaxInt64 {
		return 0, text == ""
	}
	return int64(max(n, 0)), true
}

// frameTime reads a time in the JSON object that a producer has sent over a WebSocket: Unix milliseconds or RFC 3339.
func frameTime(frame value.Value, name string) (unixMs int64, ok bool) {
	v, _ := frame.Get(name)
	if v.IsNull() {
		return 0, true
	}
	if at, err := time.Parse(time.RFC3339, v.Str()); err == nil {
		return max(at.UnixMilli(), 0), true
	}
	return parseMilliseconds(v)
}
