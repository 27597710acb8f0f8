package otlp

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// variables reads entries that are separated by spaces, and in which * stands for the prefix of the exporter.
func variables(text string) Variables {
	return ReadVariables(strings.Fields(strings.ReplaceAll(text, "*", exporterPrefix)))
}

func TestVariablesChooseTheCollector(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ own, variables, want, warning string }{
		{"", "*HEADERS=a=hush *PROTOCOL=grpc", "", ""},
		{"", "*ENDPOINT=http://a/base/ *TRACES_ENDPOINT= *HEADERS=k=a%20b+c=,l=2", "http://a/base/v1/traces k=a b+c= l=2", ""},
		{"", "*ENDPOINT=http://a *TRACES_ENDPOINT=http://b *HEADERS=k=1 *TRACES_HEADERS=l=2", "http://b l=2", ""},
		{"", "*ENDPOINT=http://a *PROTOCOL=grpc", "", "gRPC"},
		{"", "*ENDPOINT=http://a *PROTOCOL=grpc *TRACES_PROTOCOL=http/protobuf", "http://a/v1/traces", ""},
		{"", "*ENDPOINT=http://a *PROTOCOL=http/json", "http://a/v1/traces", "PROTOCOL"},
		{"", "*ENDPOINT=http://me:hush@a", "", "ENDPOINT"},
		{"", "*ENDPOINT=http://a OTEL_SDK_DISABLED=True", "", ""},
		{"", "*ENDPOINT=http://a OTEL_SDK_DISABLED=1", "http://a/v1/traces", "DISABLED"},
		{"", "*ENDPOINT=http://a OTEL_TRACES_EXPORTER=none", "", ""},
		{"http://own", "*ENDPOINT=http://a *HEADERS=k=hush *PROTOCOL=grpc", "http://own", "overrides"},
		{"http://own", "OTEL_SDK_DISABLED=true", "http://own", "overrides"},
		{"http://own", "*HEADERS=k=1 *CLIENT_KEY=file", "http://own k=1", "CLIENT_KEY"},
		{"http://own", "*HEADERS=hush", "http://own", "HEADERS"},
		{"http://own", "*HEADERS=k=hush%0Ab", "http://own", "HEADERS"},
	} {
		var log strings.Builder
		cfg := variables(c.variables).Apply(Config{Endpoint: c.own, Log: slog.New(slog.NewTextHandler(&log, nil))})
		got, text := strings.Join(append([]string{cfg.Endpoint}, cfg.Headers...), " "), log.String()
		if got != c.want || !strings.Contains(text, c.warning) || c.warning == "" && text != "" || strings.Contains(text, "hush") {
			t.Errorf("%+v gives %q, with the log %s", c, got, text)
		}
	}
}

func TestVariablesChooseTheSampler(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]float64{" 0.5": 0.01, "xray": 0.01, "always_on": 1, "always_off": 0, "parentbased_always_off": 0,
		"parentbased_traceidratio 0.25": 0.25, "traceidratio": 1, "traceidratio NaN": 1} {
		sampler, argument, _ := strings.Cut(text, " ")
		v := Variables{"OTEL_TRACES_SAMPLER": sampler, "OTEL_TRACES_SAMPLER_ARG": argument}
		if got, off := v.SampleRatio(0.01, slog.New(slog.DiscardHandler)); got != want || off != (text == "always_off") {
			t.Errorf("%q gives %v, %v", text, got, off)
		}
	}
}

func TestVariablesReachTheCollector(t *testing.T) {
	t.Parallel()
	exports := make(chan string, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		exports <- r.URL.Path + " " + r.Header.Get("Key") + " " + string(body)
	}))
	defer collector.Close()
	v := variables("*TRACES_ENDPOINT=" + collector.URL + " *HEADERS=key=loser OTEL_SERVICE_NAME=orders " +
		"OTEL_RESOURCE_ATTRIBUTES=service.name=loser,selvedge.location=loser,team=red%2Cblue")
	b, err := New(v.Apply(Config{Headers: []string{"key=own"}, Location: "fra", Net: env.Real().Net, Log: slog.New(slog.DiscardHandler)}))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close(t.Context())
	_, span := b.Start("", tracing.Server, "read")
	span.End("")
	if err := b.provider.ForceFlush(t.Context()); err != nil || len(exports) == 0 {
		t.Fatalf("no export: %v", err)
	}
	if got := <-exports; !strings.HasPrefix(got, "/ own ") || !strings.Contains(got, "orders") || !strings.Contains(got, "red,blue") || strings.Contains(got, "loser") {
		t.Errorf("the export is %q", got)
	}
}

// The SDK reads the environment of the process and writes to its stderr, so the test runs itself as a child.
func TestMalformedHeadersAreNotPrinted(t *testing.T) {
	t.Parallel()
	const name, malformed = exporterPrefix + "HEADERS", "Authorization: hush"
	if os.Getenv(name) != malformed {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), name+"="+malformed)
		if out, err := child.CombinedOutput(); err != nil || strings.Contains(string(out), "hush") {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	collector := httptest.NewServer(nil)
	defer collector.Close()
	b, err := New(Config{Endpoint: collector.URL, Net: env.Real().Net, Log: slog.Default()})
	if err != nil {
		t.Fatal(err)
	}
	b.Close(t.Context())
}
