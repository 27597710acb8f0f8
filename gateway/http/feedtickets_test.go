package http_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A ticket is a short-lived access token. The test tries every streaming operation with a ticket for one collection's feed, one
// for all feeds, and one for a role.
func TestFeedTicketsOpenOnlyWhatTheyAreFor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/collection", `{"name":"secrets"}`)
		w.good(202, "POST", ordersStream, "")
		one := field(t, w.good(201, "POST", base+"/changes/ticket?collection=c", ""), "ticket").Str()
		whole := field(t, w.good(201, "POST", base+"/changes/ticket", ""), "ticket").Str()
		scoped := field(t, w.good(201, "POST", base+"/ticket", `{"roles":["write"]}`), "ticket").Str()

		const topic = "/persistent/demo/c8global._system/orders"
		live := "/live?query=" + url.QueryEscape("FOR d IN secrets RETURN d") + "&"
		paths := map[string]struct {
			kind, path string
			accepted   []string
		}{
			"followChanges":         {"GET", base + "/changes?", []string{one, whole, scoped}},
			"followChangesBySocket": {"socket", "/_fabric/_system/_ws/changes?", []string{one, whole, scoped}},
			"followQuery":           {"GET", base + live, []string{whole, scoped}},
			"followLongQuery":       {"POST", base + "/live?", []string{whole, scoped}},
			"followQueryBySocket":   {"socket", "/_fabric/_system/_ws" + live, []string{whole, scoped}},
			"followMesh":            {"GET", base + "/mesh/live?", []string{scoped}},
			"enterRoom":             {"socket", ordersStream + "/rooms/hall/enter?", []string{whole, scoped}},
			"readBySocket":          {"socket", "/_ws/ws/v2/reader" + topic + "?", []string{whole, scoped}},
			"publishBySocket":       {"socket", "/_ws/ws/v2/producer" + topic + "?", []string{scoped}},
			"consumeBySocket":       {"socket", "/_ws/ws/v2/consumer" + topic + "/mail?subscriptionType=Shared&", []string{scoped}},
		}
		for _, o := range openapi.All() {
			if o.Class != operation.Streams {
				continue
			}
			p, listed := paths[o.ID]
			if !listed {
				t.Errorf("%s is missing: say which tickets open it", o.ID)
				continue
			}
			for name, ticket := range map[string]string{"one collection": one, "all feeds": whole, "a role": scoped} {
				status := w.openWithoutHeaders(p.kind, address+p.path+"collection=c&ticket="+ticket)
				opened, refused := status == 200 || status == 101, status == 401 || status == 403
				if want := slices.Contains(p.accepted, ticket); want && !opened || !want && !refused {
					t.Errorf("%s with a ticket for %s: status %d, want it to open: %v", o.ID, name, status, want)
				}
			}
		}
	})
}

// openWithoutHeaders opens a stream as a browser does, and returns the status. kind is GET, POST or socket.
func (w *world) openWithoutHeaders(kind, address string) int {
	w.t.Helper()
	if kind == "socket" {
		socket, reply, err := websocket.Dial(w.t.Context(), "ws://"+address, nil)
		if reply == nil {
			w.t.Fatal(err)
		}
		if socket != nil {
			_ = socket.CloseNow()
		}
		return reply.StatusCode
	}
	body := ""
	if kind == http.MethodPost {
		body = `{"query":"FOR d IN secrets RETURN d"}`
	}
	hr, err := http.NewRequestWithContext(w.t.Context(), kind, "http://"+address, strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	reply, err := http.DefaultTransport.RoundTrip(hr)
	if err != nil {
		w.t.Fatal(err)
	}
	_ = reply.Body.Close()
	return reply.StatusCode
}
