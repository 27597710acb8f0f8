package http

import (
	"math"
	"strconv"
	"strings"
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

// frameTimeLayouts are the usual texts of times in Python, Java and JavaScript. A time without a zone is in UTC.
var frameTimeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05Z07:00", time.DateTime, time.DateOnly,
	"Mon, 02 Jan 2006 15:04:05 GMT", time.RFC1123Z, "Mon Jan 02 2006 15:04:05 GMT-0700"}

// frameTime reads a time in the JSON object that a producer has sent over a WebSocket: Unix milliseconds or a text.
func frameTime(frame value.Value, name string) (unixMs int64, ok bool) {
	v, _ := frame.Get(name)
	if v.IsNull() {
		return 0, true
	}
	if v.Kind() == value.KindString {
		text, _, _ := strings.Cut(v.Str(), " (") // JavaScript appends the name of the zone
		for _, layout := range frameTimeLayouts {
			if at, err := time.Parse(layout, text); err == nil {
				return max(at.UnixMilli(), 0), true
			}
		}
	}
	return parseMilliseconds(v)
}
