package http_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Browser scripts cannot see WebSocket pings, so they can request heartbeat messages instead.
func TestWebSocketsSendHeartbeats(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/streams/s", "")
		p := w.serveOverPipes()
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dial(), nil }}
		defer transport.CloseIdleConnections()
		options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{"Authorization": {"apikey " + rootKey}}}
		for path, first := range map[string]string{"_ws/live?query=RETURN+1": `{"result":[1]}`, "_ws/changes?collection=c": "",
			"_api/streams/s/rooms/a/enter?": `{"id":`} {
			socket, _, err := websocket.Dial(t.Context(), "ws://localhost/_fabric/_system/"+path+"&heartbeat=true", options)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			for _, want := range []string{first, "{}", "{}"} {
				if want == "" {
					continue
				}
				if _, text, err := socket.Read(t.Context()); err != nil || !strings.HasPrefix(string(text), want) {
					t.Errorf("%s: %s, %v; want %s", path, text, err, want)
				}
			}
			if took := time.Since(began); took < Heartbeat || took > 3*Heartbeat {
				t.Errorf("%s: two heartbeats took %v", path, took)
			}
			_ = socket.CloseNow()
		}
		if _, answer, err := websocket.Dial(t.Context(), "ws://localhost/_fabric/_system/_ws/live?query=RETURN+1&heartbeat=x", options); err == nil || answer.StatusCode != 400 {
			t.Errorf("heartbeat=x: %v", err)
		}
	})
}
