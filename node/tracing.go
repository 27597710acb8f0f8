package node

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/node/otlp"
)

// TracingConfig configures OpenTelemetry traces, which are off without an endpoint.
type TracingConfig struct {
	Endpoint     string
	Headers      []string // NAME=VALUE
	SampleRatio  float64
	MaxPerSecond int64

	variables             otlp.Variables
	hasEndpoint, hasRatio bool // the key is set, if only to its default, and so wins over the variables
}

func (c *TracingConfig) readVariables(environment []string, hasEndpoint, hasRatio bool) {
	c.variables, c.hasEndpoint, c.hasRatio = otlp.ReadVariables(environment), hasEndpoint, hasRatio
}

func tracingKeys() []ConfigKey {
	return []ConfigKey{
		{"tracing.endpoint", "text", "", "URL of an OTLP/HTTP collector for [traces](../operate/tracing.md); `/v1/traces` is added if it has no path. Without it or `OTEL_EXPORTER_OTLP_ENDPOINT` tracing is off.",
			func(c *Config) any { return &c.Tracing.Endpoint }},
		{"tracing.headers", "list", "", "Headers of the requests to the collector, each as `NAME=VALUE`.",
			func(c *Config) any { return &c.Tracing.Headers }},
		{"tracing.sample-ratio", "number", "0.01", "Share of the requests without a `traceparent` header that are traced, 0 to 1.",
			func(c *Config) any { return &c.Tracing.SampleRatio }},
		{"tracing.max-per-second", "integer", "100", "Maximum requests per second sampled by `tracing.sample-ratio`. The same limit applies separately to traces that clients request.",
			func(c *Config) any { return &c.Tracing.MaxPerSecond }},
	}
}

// validate checks the tracing settings. say records a problem if its first argument is true.
func (c TracingConfig) validate(say sayer) {
	say(!(c.SampleRatio >= 0 && c.SampleRatio <= 1), "tracing.sample-ratio: %v: want 0 to 1", c.SampleRatio)
	_, err := otlp.ParseHeaders(c.Headers)
	say(err != nil, "tracing.headers: %v", err)
	if c.Endpoint == "" {
		say(len(c.Headers) > 0 && !c.variables.HasEndpoint(), "tracing.headers: give tracing.endpoint too")
		return
	}
	_, err = otlp.ParseEndpoint(c.Endpoint)
	say(err != nil, "tracing.endpoint: %v", err)
	say(c.MaxPerSecond <= 0, "tracing.max-per-second: want more than zero")
}

// traces is the tracing of a location. It is zero while tracing is off.
type traces struct {
	tracer  *tracing.Tracer
	backend *otlp.Backend
}

func (c TracingConfig) open(location string, e env.Env, log *slog.Logger) (traces, error) {
	if c.Endpoint == "" && (c.hasEndpoint || c.MaxPerSecond <= 0) {
		return traces{}, nil
	}
	cfg := c.variables.Apply(otlp.Config{Endpoint: c.Endpoint, Headers: c.Headers, Location: location, Version: Version, Net: e.Net, Log: log})
	off := cfg.Endpoint == ""
	if !off && !c.hasRatio {
		if ratio, never := c.variables.SampleRatio(c.SampleRatio, log); never && c.Endpoint != "" {
			log.Warn("tracing.endpoint overrides OTEL_TRACES_SAMPLER=always_off; remove the endpoint to turn tracing off")
		} else {
			c.SampleRatio, off = ratio, never
		}
	}
	if off {
		return traces{}, nil
	}
	backend, err := otlp.New(cfg)
	if err != nil {
		return traces{}, fmt.Errorf("tracing: %w", err)
	}
	return traces{tracing.New(backend, e, c.SampleRatio, c.MaxPerSecond), backend}, nil
}

func (t traces) close(ctx context.Context) {
	if t.backend != nil {
		t.backend.Close(ctx)
	}
}
