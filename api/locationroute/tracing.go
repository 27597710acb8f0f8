package locationroute

import (
	"context"
	"errors"
	"maps"

	"github.com/selvedge-db/selvedge/internal/tracing"
)

// startSpan returns the span of a traced request, and a copy of the request that names the span as its parent.
func startSpan(ctx context.Context, r *Request) (*tracing.Span, *Request) {
	span := tracing.FromContext(ctx).Child(tracing.Client, "forward", "")
	if span == nil {
		return nil, r
	}
	traced := *r
	traced.Header = make(map[string][]string, len(r.Header)+1)
	maps.Copy(traced.Header, r.Header)
	traced.Header[tracing.Header] = []string{span.Context().Traceparent()}
	return span, &traced
}

func endSpan(span *tracing.Span, err error) {
	if err == nil || errors.Is(err, ErrLocal) {
		span.End("")
	} else {
		span.End("no-answer")
	}
}
