package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// startSpan returns the span of a sampled request, and the request with that span in its context. A request that lasts as long as its
// connection has none, because its writes are traced one by one.
func startSpan(tracer *tracing.Tracer, op *operation.Spec, hr *http.Request) (*tracing.Span, *http.Request) {
	if tracer == nil || op == &noRoute || op.Class == operation.Streams {
		return nil, hr
	}
	span := tracer.Request(hr.Context(), hr.Header.Get(tracing.Header), op.ID)
	if span == nil {
		return nil, hr
	}
	return span, hr.WithContext(tracing.NewContext(hr.Context(), span))
}

func endSpan(span *tracing.Span, c *api.Call, status int, err error) {
	if c.Fabric != nil { // otherwise the names are unchecked client input
		span.SetFabric(c.Tenant, c.FabricName)
	}
	span.SetInt("http.response.status_code", status)
	errcode.EndServerSpan(span, err)
}
