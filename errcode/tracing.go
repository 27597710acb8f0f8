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

// EndServerSpan ends the span of a request that the location has served. As in the conventions of OpenTelemetry, an error with
// a status below 500 is the client's, and does not fail the span.
func EndServerSpan(span *tracing.Span, err error) {
	if span != nil && err != nil {
		if e := From(err); e.Status < 500 {
			span.SetString("selvedge.refusal", string(e.Code))
			err = nil
		}
	}
	EndSpan(span, err)
}
