package pipelinerunner_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
)

// TestRetriedRequestsUseTheCurrentSink corrects the sink a. The others keep their requests: b needs a new field, and those of c and d look alike.
func TestRetriedRequestsUseTheCurrentSink(t *testing.T) {
	t.Parallel()
	received := make(chan string, 8)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- fmt.Sprintf("%s %s %s", r.Header.Get("Idempotency-Key"), r.URL, body)
		http.NotFound(w, r)
	}))
	defer server.Close()
	l := onNetwork(t, loopback)
	deploy := func(fields string, paths ...string) {
		program := "CREATE STREAM s (" + fields + ");"
		for i, path := range paths {
			program += fmt.Sprintf("CREATE SINK %c WITH (type = 'http', publisher.url = '%s') (%s); INSERT INTO %[1]c SELECT * FROM s;", 'a'+i, server.URL+path, fields)
		}
		l.stop()
		l.deploy(program)
		l.start()
	}
	requests := func(faults int) string {
		l.awaitMessages("p-faults", slices.Repeat([]string{"404"}, faults)...)
		got := []string{<-received, <-received, <-received, <-received}
		slices.Sort(got)
		return strings.Join(got, ", ")
	}
	deploy("v LONG", "/old/{{v}}", "/b", "/same", "/same")
	l.publish("s", `{"v":1}`)
	want := strings.Replace(requests(4), "/old/1", "/new/1", 1)
	deploy("v LONG, w LONG", "/new/{{v}}", "/b?w={{w}}", "/c", "/d")
	_, err := api.Worker{Service: l.service, Call: l.call(), Kind: api.PipelineWorker, Name: "p"}.RetryFaults(t.Context(), api.FaultRange{})
	l.check(err)
	if got := requests(8); got != want {
		t.Errorf("the retry sends %s, want %s", got, want)
	}
}
