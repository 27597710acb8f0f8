package outbox

import (
	"context"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/value"
)

// startRequestSpan starts the span of one attempt, and passes it on to the receiver unless the request has a traceparent of its own.
func startRequestSpan(ctx context.Context, r *requests.Request) *tracing.Span {
	span := tracing.FromContext(ctx).Child(tracing.Client, r.Method, "")
	if span == nil {
		return nil
	}
	if _, hasTraceparent := r.Header(tracing.Header); !hasTraceparent {
		r.Headers = append(slices.Clip(r.Headers), value.Member{Name: tracing.Header, Value: value.String(span.Context().Traceparent())})
	}
	return span
}

// endRequestSpan takes its attributes from a delivery, which has neither secrets nor the path of the request.
func endRequestSpan(span *tracing.Span, d *requests.Delivery) {
	if span == nil {
		return
	}
	span.SetString("http.request.method", d.Method)
	span.SetString("selvedge.receiver", d.Server)
	span.SetInt("http.request.resend_count", d.Attempt-1)
	if d.Status != 0 {
		span.SetInt("http.response.status_code", d.Status)
	}
	switch {
	case d.Status >= 400:
		span.End(strconv.Itoa(d.Status))
	case d.Error != "":
		span.End("no-answer")
	default:
		span.End("")
	}
}
