package pipelinerunner_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/internal/env"
)

func (l *location) setSecret(name, text string) {
	l.t.Helper()
	l.check(functions.Of(l.service).SetSecret(l.t.Context(), l.rootCall(), name, text))
}

// copyProgram returns a program that copies a source to the stream "out".
func copyProgram(options string) string {
	return "@App:name('p') CREATE SOURCE r WITH (" + options + ") (v LONG); INSERT INTO out SELECT v FROM r;"
}

// sendProgram returns a program that copies the stream "s" to a sink.
func sendProgram(options string) string {
	return "@App:name('p') CREATE STREAM s (v LONG, w STRING); CREATE SINK r WITH (" + options + ") (v LONG, w STRING); INSERT INTO r SELECT * FROM s;"
}

// readUncommitted returns the n messages of a source that follow some committed ones, and closes it like a location that crashes before their commit.
// All secrets are the given one.
func readUncommitted(t *testing.T, options, secret string, committed []remote.Message, n int) (messages []remote.Message) {
	t.Helper()
	program, err := pipeline.Read(copyProgram(options))
	if err != nil {
		t.Fatal(err)
	}
	s, from, objects := program.Streams[0], remote.Position{}, remote.Objects{}
	for _, m := range committed {
		if from = *m.Position; objects.Add(m.Object.ID[:], m.Object.Stored()) != nil {
			t.Fatalf("%+v cannot be stored", m.Object)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	source := remote.OpenSource(ctx, &remote.Config{Remote: s.Remote(), Stream: s, Secrets: map[string]string{s.Remote().Secret: secret}, Clock: env.RealClock(), Objects: objects,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return env.Real().Net.Dial(ctx, "tcp", address)
		}}, from)
	defer source.Close()
	for len(messages) < n {
		if _, err := source.Wait(ctx, time.Second); err != nil {
			t.Fatalf("after %d messages: %v", len(messages), err)
		}
		source.Take(func(m *remote.Message) bool {
			if !m.Properties.IsNull() {
				messages = append(messages, *m)
			}
			return len(messages) < n
		})
	}
	return messages
}

func TestRemotesPassTheGuard(t *testing.T) {
	t.Parallel()
	var connections atomic.Int64
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.Start()
	defer server.Close()
	address := server.Listener.Addr().String()
	broker, bucket := "type = 'mqtt', topic = 't', url = 'tcp://"+address+"'", "type = 's3', bucket.name = 'abc', endpoint.url = '"+server.URL+"'"
	for _, program := range []string{copyProgram(broker), sendProgram(broker), copyProgram(bucket), sendProgram(bucket + ", flush.size = '1'"),
		copyProgram("type = 'sse', receiver.url = '" + server.URL + "'"), copyProgram("type = 'sse', receiver.url = '" + strings.Replace(server.URL, "127.0.0.1", "localhost", 1) + "'")} {
		l := newNetworkedLocation(t)
		if l.deploy(program); strings.Contains(program, "SINK") {
			l.publish("s", `{"v":1}`)
		}
		l.awaitStatus("functions.networks")
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("the server has seen %d changes of connections", n)
	}
}

func TestEventsResumeAfterTheLastCommittedID(t *testing.T) {
	t.Parallel()
	var last atomic.Int64 // the id of the last event that exists
	routes := http.NewServeMux()
	routes.Handle("/changes", http.RedirectHandler("/moved", http.StatusTemporaryRedirect))
	routes.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer abc" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		id, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64)
		for id++; id <= last.Load(); id++ {
			_, _ = fmt.Fprintf(w, "retry: 1\ndata: {}\n\nevent: edit\nid: %d\ndata: {\"title\":\ndata: \"t%[1]d\"}\n\n", id)
		}
		_, _ = fmt.Fprintf(w, "id: %d\ndata: {\"tit", id) // the connection breaks within an event
	})
	server := httptest.NewTLSServer(routes)
	defer server.Close()
	l := newNetworkedLocation(t, loopback)
	l.setSecret("ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	l.setSecret("feed", "Bearer old")
	last.Store(2)
	l.deploy(strings.Replace(guideProgram(t, "connectors.md", 1, server.URL), "authorization", "ssl.ca.secret = 'ca', authorization", 1))
	l.awaitStatus("the status 401")
	l.setSecret("feed", "Bearer abc")
	l.awaitMessages("titles", "t1", "t2")
	l.awaitStatus("")
	last.Store(3)
	l.awaitMessages("titles", "t1", "t2", "t3")

	l.stop()
	last.Store(4)
	l.start()
	l.awaitMessages("titles", "t1", "t2", "t3", "t4")
	l.wantMessages("p-faults", "")
}

func TestEventsAreNotRedirectedToAnotherServer(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the other server has got a request") }))
	defer other.Close()
	server := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusFound))
	defer server.Close()
	l := newNetworkedLocation(t, loopback)
	l.deploy(copyProgram("type = 'sse', receiver.url = '" + server.URL + "'"))
	l.awaitStatus("redirects to " + other.URL)
}
