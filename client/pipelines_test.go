package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestStopPipelineSendsNoProgram(t *testing.T) {
	t.Parallel()
	c, lastRequest := served(t, `{"result":{"text":"outdated"}}`)
	if _, err := c.StopPipeline(t.Context(), "p"); err != nil || *lastRequest != `PUT /_fabric/_system/_api/pipelines/p {"active":false}` {
		t.Error(*lastRequest, err)
	}
}

func TestStopPipelineAtAnOlderServer(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"result":{"text":"x","active":true}}`)
		case strings.Contains(string(body), `"active":false,"text":"x"`):
			_, _ = io.WriteString(w, `{"result":{"text":"x"}}`)
		default:
			http.Error(w, `{"error":true,"errorNum":10}`, http.StatusBadRequest)
		}
	}))
	defer s.Close()
	c, err := New(Config{URL: s.URL})
	if err != nil {
		t.Fatal(err)
	}
	if p, err := c.StopPipeline(t.Context(), "p"); err != nil || p.Active {
		t.Error(p, err)
	}
}
