package node

import (
	"log/slog"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestTracingConfig(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/operate/tracing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	if c, err := LoadConfig([]byte(smallConfig+example), nil); err != nil || len(c.Tracing.Headers) != 1 || c.Tracing.SampleRatio != 0.05 {
		t.Errorf("the example gives %+v, %v", c.Tracing, err)
	}
	for _, variable := range []string{"ENDPOINT=", "ENDPOINT=127.0.0.1:4318", "ENDPOINT=http://me:hush@127.0.0.1", "ENDPOINT=http://127.0.0.1?key=hush",
		"HEADERS=hush", "HEADERS=Key: hush=a", "HEADERS=a=hush\nb", "HEADERS=a=hush,A=b", "HEADERS=content-type=a", "SAMPLE_RATIO=2", "SAMPLE_RATIO=NaN", "MAX_PER_SECOND=0"} {
		_, err := LoadConfig([]byte(smallConfig+example), []string{"SELVEDGE_TRACING_" + variable})
		if err == nil || !strings.Contains(err.Error(), "tracing.") || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q gives %v", variable, err)
		}
	}
}

func TestOwnTracingSettingsWinOverVariables(t *testing.T) {
	t.Parallel()
	collector := httptest.NewServer(nil)
	defer collector.Close()
	for variables, on := range map[string]bool{
		"":                                  true,
		"SELVEDGE_TRACING_HEADERS=a=b":      true,
		"SELVEDGE_TRACING_ENDPOINT=":        false,
		"SELVEDGE_TRACING_MAX_PER_SECOND=0": false,
		"OTEL_EXPORTER_OTLP_PROTOCOL=grpc":  false,
		"OTEL_TRACES_SAMPLER=always_off":    false,
		"OTEL_TRACES_SAMPLER=always_off SELVEDGE_TRACING_SAMPLE_RATIO=0.01":         true,
		"OTEL_TRACES_SAMPLER=always_off SELVEDGE_TRACING_ENDPOINT=" + collector.URL: true,
	} {
		c, err := LoadConfig([]byte(smallConfig), append(strings.Fields(variables), "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL))
		if err != nil {
			t.Fatal(err)
		}
		opened, err := c.Tracing.open("fra", env.Real(), slog.New(slog.DiscardHandler))
		if err != nil || (opened.tracer != nil) != on {
			t.Errorf("%q gives %+v, %v", variables, opened, err)
		}
		opened.close(t.Context())
	}
}
