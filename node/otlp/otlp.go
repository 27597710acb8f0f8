// Package otlp records spans with the OpenTelemetry SDK, and exports them to a collector over OTLP/HTTP.
//
// # Guarantees
//
//   - Recording never waits for the collector. Spans that do not fit into the queue, or that the collector does not take, are dropped.
//   - Close waits for the collector for at most a second.
//   - The configured headers go to the endpoint alone: redirects are not followed, and the log quotes no reply.
package otlp

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

const (
	maxQueuedSpans = 4096
	exportInterval = time.Second
	exportTimeout  = 10 * time.Second // of one batch, with its retries
	closeTimeout   = time.Second
)

// Config says where spans go, and which location they come from.
type Config struct {
	Endpoint string   // as ParseEndpoint takes it
	Headers  []string // as ParseHeaders takes them
	Location string
	Version  string
	Net      env.Net
	Log      *slog.Logger

	// Variables.Apply sets these.
	exactPath  bool        // Endpoint gets no default path
	attributes [][2]string // of the resource; the last one of a key wins
}

func (c Config) resource() *resource.Resource {
	list := []attribute.KeyValue{attribute.String("service.name", "selvedge")}
	for _, pair := range c.attributes {
		list = append(list, attribute.String(validText(pair[0]), validText(pair[1])))
	}
	return resource.NewSchemaless(append(list, attribute.String("service.version", c.Version), attribute.String("selvedge.location", c.Location))...)
}

// Backend implements tracing.Backend.
type Backend struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	abort    context.CancelFunc // ends all exports
	exporter *exporter
}

// New returns a backend, which the caller must close. It connects only when it has spans to send.
func New(cfg Config) (*Backend, error) {
	endpoint, err := ParseEndpoint(cfg.Endpoint)
	if err != nil {
		return nil, err
	}
	if cfg.exactPath {
		endpoint = cfg.Endpoint
	}
	headers, err := ParseHeaders(cfg.Headers)
	if err != nil {
		return nil, err
	}
	// The SDK parses the variables too, and would print a malformed header with its secret. It has only this process-wide logger.
	otel.SetLogger(logr.Discard())
	e := &exporter{log: cfg.Log, transport: &http.Transport{DialContext: cfg.Net.Dial, TLSHandshakeTimeout: exportTimeout, IdleConnTimeout: time.Minute}}
	client := &http.Client{Transport: e, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	e.SpanExporter, err = otlptracehttp.New(context.Background(), otlptracehttp.WithEndpointURL(endpoint), otlptracehttp.WithHeaders(headers), otlptracehttp.WithHTTPClient(client),
		otlptracehttp.WithTLSClientConfig(nil), // the SDK would refuse an http endpoint if a variable names a certificate
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{Enabled: true, InitialInterval: time.Second, MaxInterval: exportTimeout / 2, MaxElapsedTime: exportTimeout}))
	if err != nil {
		return nil, err
	}
	b := &Backend{exporter: e}
	e.ctx, b.abort = context.WithCancel(context.Background())
	b.provider = sdk.NewTracerProvider(
		sdk.WithSampler(sdk.AlwaysSample()), // tracing.Tracer has decided
		sdk.WithoutPanicRecording(),         // the value of a panic may quote data
		sdk.WithBatcher(e, sdk.WithMaxQueueSize(maxQueuedSpans), sdk.WithBatchTimeout(exportInterval)),
		sdk.WithResource(cfg.resource()))
	b.tracer = b.provider.Tracer("selvedge")
	return b, nil
}

// Close exports the remaining spans, or drops them if that takes too long.
func (b *Backend) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	context.AfterFunc(ctx, b.abort)
	// With a deadline of its own, Shutdown would leave its goroutines behind. The exporter logs what fails.
	_ = b.provider.Shutdown(context.WithoutCancel(ctx))
	b.exporter.transport.CloseIdleConnections()
}

var spanKinds = [...]trace.SpanKind{tracing.Internal: trace.SpanKindInternal, tracing.Server: trace.SpanKindServer, tracing.Client: trace.SpanKindClient,
	tracing.Consumer: trace.SpanKindConsumer}

// Start implements tracing.Backend.
func (b *Backend) Start(parent tracing.Context, kind tracing.Kind, name string) (tracing.Context, tracing.Recording) {
	ctx := context.Background()
	if parent != "" {
		c := trace.SpanContextConfig{TraceFlags: trace.FlagsSampled, Remote: kind == tracing.Server || kind == tracing.Consumer}
		copy(c.TraceID[:], parent)
		copy(c.SpanID[:], parent[tracing.TraceIDBytes:])
		ctx = trace.ContextWithSpanContext(ctx, trace.NewSpanContext(c))
	}
	_, span := b.tracer.Start(ctx, validText(name), trace.WithSpanKind(spanKinds[kind]))
	traceID, spanID := span.SpanContext().TraceID(), span.SpanContext().SpanID()
	return tracing.Context(string(traceID[:]) + string(spanID[:])), recording{span}
}

type recording struct{ span trace.Span }

func (r recording) SetString(key, text string) {
	r.span.SetAttributes(attribute.String(key, validText(text)))
}

func (r recording) SetInt(key string, n int) { r.span.SetAttributes(attribute.Int(key, n)) }

func (r recording) End(errorCode string) {
	if errorCode != "" {
		r.SetString("error.type", errorCode)
		r.span.SetStatus(codes.Error, "")
	}
	r.span.End()
}
