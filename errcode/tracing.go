package errcode

import "github.com/selvedge-db/selvedge/internal/tracing"

// EndSpan ends a span with the code of an error. Both may be nil.
func EndSpan(span *tracing.Span, err error) {
	var code Code
	if span != nil && err != nil {
		code = From(err).Code
	}
	span.End(string(code))
}
