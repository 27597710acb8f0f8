package otlp

import (
	"cmp"
	"log/slog"
	"net/url"
	"strconv"
	"strings"
)

// Variables holds the standard OTEL_ environment variables. A platform may set them for all its programs, so a value that is malformed or
// unsupported gives a warning and never an error. Warnings quote no values, which may hold credentials.
type Variables map[string]string

// ReadVariables picks the variables from NAME=VALUE entries. An empty one counts as unset.
func ReadVariables(environment []string) Variables {
	v := Variables{}
	for _, entry := range environment {
		if name, text, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "OTEL_") {
			v[name] = strings.TrimSpace(text)
		}
	}
	return v
}

const (
	exporterPrefix = "OTEL_EXPORTER_OTLP_"
	tracesPrefix   = exporterPrefix + "TRACES_"
)

// option returns the name of the variable that sets an option of the exporter. The one for traces wins over the general one.
func (v Variables) option(suffix string) string {
	if v[tracesPrefix+suffix] != "" {
		return tracesPrefix + suffix
	}
	return exporterPrefix + suffix
}

// HasEndpoint reports whether the variables name a collector.
func (v Variables) HasEndpoint() bool { return v[v.option("ENDPOINT")] != "" }

// Apply fills in what a configuration leaves open. Tracing is off if the result has no endpoint.
func (v Variables) Apply(c Config) Config {
	otherCollector := c.Endpoint != "" && v.HasEndpoint() // its credentials must not reach the configured one
	switch {
	case c.Endpoint != "":
		if v.disabled(c.Log) || otherCollector {
			c.Log.Warn("tracing.endpoint overrides the OTEL_ variables that name a collector or turn tracing off; remove it to use them")
		}
		v.checkProtocol(c.Log)
	case v.HasEndpoint() && !v.disabled(c.Log):
		c.Endpoint, c.exactPath = v.endpoint(c.Log), true
	}
	if c.Endpoint == "" {
		return c
	}
	if name := v.option("HEADERS"); len(c.Headers) == 0 && !otherCollector {
		for _, pair := range v.pairs(name, c.Log) {
			c.Headers = append(c.Headers, pair[0]+"="+pair[1])
		}
		if _, err := ParseHeaders(c.Headers); err != nil {
			c.Headers = nil
			warnIgnored(c.Log, name, err.Error())
		}
	}
	c.attributes = v.pairs("OTEL_RESOURCE_ATTRIBUTES", c.Log)
	if name := v["OTEL_SERVICE_NAME"]; name != "" {
		c.attributes = append(c.attributes, [2]string{"service.name", name})
	}
	for _, name := range []string{v.option("CERTIFICATE"), v.option("CLIENT_CERTIFICATE"), v.option("CLIENT_KEY"), v.option("TIMEOUT"),
		"OTEL_PROPAGATORS", "OTEL_BSP_SCHEDULE_DELAY", "OTEL_BSP_EXPORT_TIMEOUT", "OTEL_BSP_MAX_QUEUE_SIZE"} {
		if v[name] != "" {
			warnIgnored(c.Log, name, "it is not supported; unset it")
		}
	}
	return c
}

func warnIgnored(log *slog.Logger, name, cause string) {
	log.Warn("tracing ignores an environment variable", "variable", name, "cause", cause)
}

func (v Variables) disabled(log *slog.Logger) bool {
	switch strings.ToLower(v["OTEL_SDK_DISABLED"]) {
	case "true":
		return true
	case "", "false":
	default:
		warnIgnored(log, "OTEL_SDK_DISABLED", "want true or false")
	}
	exporters := strings.ToLower(cmp.Or(v["OTEL_TRACES_EXPORTER"], "otlp"))
	if exporters != "otlp" && exporters != "none" {
		warnIgnored(log, "OTEL_TRACES_EXPORTER", "want otlp or none")
	}
	return exporters == "none"
}

func (v Variables) checkProtocol(log *slog.Logger) {
	if name := v.option("PROTOCOL"); v[name] != "" && !strings.EqualFold(v[name], "http/protobuf") {
		warnIgnored(log, name, "want http/protobuf")
	}
}

// endpoint returns the complete URL of the collector, or nothing if the exporter cannot use it.
func (v Variables) endpoint(log *slog.Logger) string {
	name := v.option("ENDPOINT")
	if protocol := v.option("PROTOCOL"); strings.EqualFold(v[protocol], "grpc") {
		log.Warn("tracing is off, because OTLP/gRPC is not supported; set tracing.endpoint to the collector's HTTP port, usually 4318", "variable", protocol)
		return ""
	}
	v.checkProtocol(log)
	if _, err := ParseEndpoint(v[name]); err != nil {
		warnIgnored(log, name, err.Error())
		return ""
	}
	if strings.HasPrefix(name, tracesPrefix) {
		return v[name]
	}
	return strings.TrimSuffix(v[name], "/") + "/v1/traces"
}

// pairs parses a list of KEY=VALUE with percent-encoded values. One malformed entry discards the list.
func (v Variables) pairs(name string, log *slog.Logger) (pairs [][2]string) {
	for entry := range strings.FieldsFuncSeq(v[name], func(r rune) bool { return r == ',' }) {
		key, encoded, found := strings.Cut(entry, "=")
		text, err := url.PathUnescape(strings.TrimSpace(encoded))
		if key = strings.TrimSpace(key); !found || key == "" || err != nil {
			warnIgnored(log, name, "want KEY=VALUE,KEY=VALUE with percent-encoded values")
			return nil
		}
		pairs = append(pairs, [2]string{key, text})
	}
	return pairs
}

// SampleRatio returns the ratio of the sampler, or fallback without one. off means that not even clients can ask for a trace.
func (v Variables) SampleRatio(fallback float64, log *slog.Logger) (ratio float64, off bool) {
	const name, argument = "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"
	sampler, parentBased := strings.CutPrefix(strings.ToLower(v[name]), "parentbased_")
	switch sampler {
	case "":
		return fallback, false
	case "always_off":
		return 0, !parentBased
	case "always_on":
		ratio = 1
	case "traceidratio":
		var err error
		if ratio, err = strconv.ParseFloat(cmp.Or(v[argument], "1"), 64); err != nil || !(ratio >= 0 && ratio <= 1) {
			warnIgnored(log, argument, "want 0 to 1")
			ratio = 1
		}
	default:
		warnIgnored(log, name, "want parentbased_traceidratio, parentbased_always_on, parentbased_always_off or always_off")
		return fallback, false
	}
	if !parentBased { // a second decision at another location would cut the trace of a forwarded request
		log.Warn("tracing follows the sampled flag of a traceparent header; add parentbased_ to the sampler", "variable", name)
	}
	return ratio, false
}
