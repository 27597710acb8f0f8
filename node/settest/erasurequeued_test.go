package settest

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// listReceiver answers requests with a status that the test chooses, and remembers the last body that it has accepted.
type listReceiver struct {
	status   atomic.Int32
	accepted atomic.Value
}

func (r *listReceiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body) // a partial body fails the test
	status := int(r.status.Load())
	if status == http.StatusOK {
		r.accepted.Store(string(body))
	}
	w.WriteHeader(status)
}

// The request is filed under ana, whom it names first, and bea is only in its list of subjects.
func TestErasureWaitsForTheDeliveryOfASharedRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var hook listReceiver
		hook.status.Store(http.StatusServiceUnavailable)
		receiver := testnet.NewServer(t, &hook)
		defer receiver.Close()
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
		s.await(`PUT /pipelines/lists {"text": "CREATE STREAM visits (who STRING, mail STRING); CREATE SINK hook WITH (type = 'http', publisher.url = '` + receiver.URL +
			`') (who STRING, mails OBJECT); INSERT INTO hook SELECT first(who) AS who, list:collect(mail) AS mails FROM visits WINDOW TUMBLING_LENGTH(3);"}`)
		s.await(`POST /streams/visits/messages [{"key": "eu:ana", "value": {"who": "eu:ana", "mail": "ana-queued"}},
		{"key": "eu:bea", "value": {"mail": "bea-queued"}}, {"key": "eu:cem", "value": {"mail": "cem-queued"}}]`)
		s.awaitIn("eu", "GET /streams/lists-http/messages?after=earliest", "cem-queued")
		s.await(erasureOf("eu:ana"), `"complete":false`, "pipeline lists: an unsent request")

		hook.status.Store(http.StatusNotFound)
		s.awaitIn("eu", "GET /streams/lists-faults/messages?after=earliest", "cem-queued")
		s.await(erasureOf("eu:bea"), `"complete":false`, "pipeline lists: a fault")

		hook.status.Store(http.StatusOK)
		s.awaitIn("eu", "POST /pipelines/lists/faults/retry", `"retried":1`)
		s.await(erasureOf("eu:ana"), `"complete":true`)
		s.await(erasureOf("eu:bea"), `"complete":true`)
		if body, _ := hook.accepted.Load().(string); !strings.Contains(body, "cem-queued") {
			t.Errorf("the receiver has accepted %q", body)
		}
		s.Must(s.checkFiles("", "ana-queued", false))
	})
}

// The policy of the region keeps the row in the outbox.
func TestErasureWaitsForTheExportOfASharedRow(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
		s.await(`PUT /pipelines/lists {"text": "CREATE STREAM visits (mail STRING); ` +
			`INSERT INTO mails SELECT list:collect(mail) AS mails FROM visits WINDOW TUMBLING_LENGTH(2);"}`)
		s.await(`PATCH /regions/eu {"outside": "refuse"}`)
		s.await(`POST /streams/visits/messages [{"key": "eu:ana", "value": {"mail": "a"}}, {"key": "eu:bea", "value": {"mail": "b"}}]`)
		s.awaitIn("eu", "GET /pipelines/lists", "has the policy refuse")
		s.await(erasureOf("eu:ana"), `"complete":false`, "pipeline lists: a row in the outbox")
		s.await(`PATCH /regions/eu {"outside": "forward"}`)
		s.await("GET /streams/mails/messages?after=earliest", `["a","b"]`)
		s.await(erasureOf("eu:ana"), `"complete":true`)
	})
}
