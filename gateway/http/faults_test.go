package http_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A pipeline's signed request is refused with 404 and becomes a fault (dead letter). Its retry gets 429 with Retry-After. Two
// other faults are skipped: one for an invalid input, and one that a client has forged. The forged one is reported as
// "unmarked", because it lacks the tag that the server gives to its own faults.
func TestSinkFaultIsRetried(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		var calls atomic.Int32
		seen := make(chan string, 10)
		server := testnet.NewServer(t, http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			id := r.Header.Get("webhook-id")
			if r.Header.Get("webhook-signature") != requests.Signature("hunter2", id, r.Header.Get("webhook-timestamp"), body) {
				t.Errorf("the signature of %s is wrong", body)
			}
			seen <- r.RequestURI + " " + r.Header.Get("Idempotency-Key") + " " + id
			status := http.StatusNotFound
			if calls.Add(1) > 1 {
				answer.Header().Set("Retry-After", "3600")
				status = http.StatusTooManyRequests
			}
			answer.WriteHeader(status)
		}))
		defer server.Close()
		program := `CREATE STREAM s (k STRING); CREATE SINK web WITH (type = 'http', publisher.url = '` + server.URL +
			`/my token/{{k}}?q=a b', idempotency.key = 'k', sign.secret = 'key') (k STRING); INSERT INTO web SELECT k FROM s;`
		w.bad(404, 30073, "PUT", base+"/pipelines/p", `{"text":"`+program+`"}`)
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		w.deployPipeline("p", program)
		w.publishValues("s", `{"k":"a/b"}`, `"no row"`)
		w.awaitMessages("p-faults", 2)

		const retry = base + "/pipelines/p/faults/retry"
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.bad(403, 11, "POST", retry, "", writer...)
		const copied = `{"pipeline":"p","event":{"stream":"p-http","id":"ID","value":{"url":"URL"}}}`
		id := field(t, field(t, w.good(200, "GET", base+"/streams/p-http/messages?after=earliest", ""), "result").Items()[0], "id").Str()
		w.good(202, "POST", base+"/streams/p-faults/messages", `[{"value":`+strings.NewReplacer("ID", id, "URL", server.URL).Replace(copied)+`}]`, writer...)
		w.bad(400, 10, "POST", retry, `{"since":"yesterday"}`)
		w.bad(400, 10, "POST", retry, `{"until":"whenever"}`)
		for _, want := range []string{`{"failed":0,"retried":1,"skipped":2,"unmarked":1}`, `{"failed":0,"retried":0,"skipped":0}`} {
			if got := field(t, w.good(200, "POST", retry, ""), "result").String(); got != want {
				t.Errorf("the retry gives %s, want %s", got, want)
			}
		}
		w.awaitMessages("p-http", 3) // the request, its retry, and the copy that waits
		if first, second := <-seen, <-seen; first != second || !strings.HasPrefix(first, "/my%20token/a%2Fb?q=a%20b a/b msg_") {
			t.Errorf("the receiver got %q and %q", first, second)
		}
		list := field(t, w.good(200, "GET", base+"/pipelines/p/deliveries", "", writer...), "result")
		if text := list.String(); list.Len() != 2 || field(t, list.Items()[0], "status").String() != "429" || strings.Contains(text, "token") || strings.Contains(text, "hunter2") {
			t.Errorf("the deliveries are %s", text)
		}
		if log := w.good(200, "GET", base+"/audit", "").String(); strings.Count(log, "retryPipelineFaults") < 2 {
			t.Errorf("the audit log is %s", log)
		}
	})
}

func TestSigningNeedsTheSecret(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t) // it runs no triggers, so nothing is sent
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		w.deploy("hook", `export default (event, db) => { db.request('https://shop.example/', {sign: 'key'}) }`, `,"hosts":["shop.example"]`)
		if got := w.bad(422, 30072, "POST", base+"/functions/hook/call", "{}").String(); !strings.Contains(got, "may not sign with the secret") {
			t.Errorf("the refusal is %s", got)
		}
	})
}

func TestSinkThatCanSendNoRowIsRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t) // it runs no pipelines, so nothing is sent
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		program := func(options string) string {
			return `CREATE STREAM s (k STRING); CREATE SINK web WITH (type = 'http', publisher.url = 'https://shop.example/{{k}}', ` + options + `) (k STRING); INSERT INTO web SELECT k FROM s;`
		}
		for _, options := range []string{`headers = 'Idempotency-Key: x'`, `headers = 'webhook-id: x', sign.secret = 'key'`} {
			if got := w.bad(400, 30081, "PUT", base+"/pipelines/p", `{"text":"`+program(options)+`"}`).String(); !strings.Contains(got, "cannot send any row") {
				t.Errorf("%s: %s", options, got)
			}
		}
		w.deployPipeline("p", program(`headers = 'webhook-id: x'`))
	})
}
