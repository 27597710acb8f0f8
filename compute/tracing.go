package compute

import (
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
)

// TraceMessage starts the span of an operation on a message of a stream. It returns nil if the message is not traced.
func (e Env) TraceMessage(operation, streamName string, m *stream.LeasedMessage) *tracing.Span {
	span := e.Tracer.Message(m.Trace, operation, streamName)
	if span != nil {
		span.SetFabric(e.Tenant, e.Name)
		span.SetString("messaging.destination.name", streamName)
		span.SetString("messaging.message.id", stream.MessageID(&m.Message))
	}
	return span
}
