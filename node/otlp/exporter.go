package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// exporter reports failed exports to the location's log, once for each outage. The SDK would print each of them, with the collector's
// reply, which may quote a credential. The SDK runs one export at a time.
type exporter struct {
	sdk.SpanExporter
	ctx       context.Context // ends when Close stops waiting
	transport *http.Transport
	log       *slog.Logger

	outcome string // describes the result of the last request, for the log
	failing bool
}

// ExportSpans implements sdk.SpanExporter.
func (e *exporter) ExportSpans(_ context.Context, spans []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithTimeout(e.ctx, exportTimeout)
	defer cancel()
	e.outcome = "no request was sent"
	err := e.SpanExporter.ExportSpans(ctx, spans)
	switch {
	case err != nil && !e.failing:
		e.log.Warn("spans are dropped until the collector accepts them; check the collector, tracing.endpoint and tracing.headers", "cause", e.outcome)
	case err == nil && e.failing:
		e.log.Info("the collector accepts spans again")
	}
	e.failing = err != nil
	return nil
}

// RoundTrip implements http.RoundTripper.
func (e *exporter) RoundTrip(r *http.Request) (*http.Response, error) {
	reply, err := e.transport.RoundTrip(r)
	if err != nil {
		e.outcome = err.Error()
	} else {
		e.outcome = fmt.Sprintf("the collector has rejected spans with the status %d", reply.StatusCode)
	}
	return reply, err
}

// validText returns a bounded copy of a text in valid UTF-8. One invalid text would fail the encoding of its whole batch, and the
// original may share the memory of a request.
func validText(text string) string {
	const maxBytes = 512
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxBytes)], "\uFFFD"))
}
