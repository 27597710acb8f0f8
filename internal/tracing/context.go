package tracing

import (
	"encoding/hex"
	"strings"
)

// Header is the HTTP header of W3C Trace Context, in canonical form.
const Header = "Traceparent"

// The lengths in bytes of a trace id and of a Context that is not empty.
const (
	TraceIDBytes = 16
	ContextBytes = TraceIDBytes + 8
)

// Context identifies a sampled span: the trace id followed by the span id. It is empty for none.
type Context string

// Traceparent returns the value of Header that makes the span a parent. The context must not be empty.
func (c Context) Traceparent() string {
	return "00-" + hex.EncodeToString([]byte(c[:TraceIDBytes])) + "-" + hex.EncodeToString([]byte(c[TraceIDBytes:])) + "-01"
}

// parseTraceparent returns an empty context for a malformed header, which the standard says to ignore.
func parseTraceparent(text string) (c Context, sampled bool) {
	const length = 55
	if len(text) < length || text[2] != '-' || text[35] != '-' || text[52] != '-' {
		return "", false
	}
	version, trace, span, flags := text[:2], text[3:35], text[36:52], text[53:length]
	if version == "ff" || len(text) > length && (version == "00" || text[length] != '-') { // later versions may add fields
		return "", false
	}
	digits := trace + span + flags + version
	data, err := hex.DecodeString(digits)
	if err != nil || strings.ContainsAny(digits, "ABCDEF") || strings.Trim(trace, "0") == "" || strings.Trim(span, "0") == "" {
		return "", false
	}
	return Context(data[:ContextBytes]), data[ContextBytes]&1 != 0
}
