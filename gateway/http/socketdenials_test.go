package http_test

import (
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// expectAudited checks the outcomes of an operation in the audit log.
func (w *world) expectAudited(id string, outcomes ...string) {
	w.t.Helper()
	entries := field(w.t, w.good(200, "GET", base+"/audit?operation="+id, ""), "result")
	if entries.Len() != len(outcomes) {
		w.t.Fatalf("the audit log has %s, want %q", entries, outcomes)
	}
	for i, want := range outcomes {
		if field(w.t, entries.Items()[i], "outcome").Str() != want {
			w.t.Errorf("the audit log has %s, want %q", entries, outcomes)
		}
	}
}

// A stream that a WebSocket creates implicitly is authorized and audited as the operation createStream.
func TestSocketCreatesStreamAsAnOperation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		denied := w.caller("ann", `{"fabric":["admin"],"collections":{"*":["admin"]},"operations":{"deny":["createStream"]}}`)
		url := "ws://" + w.listen() + "/_ws/ws/v2/producer/persistent/demo/c8global._system/c8globals.fresh"
		for _, step := range []struct {
			authorization string
			status        int
		}{{denied[1], http.StatusForbidden}, {"apikey " + rootKey, http.StatusSwitchingProtocols}} {
			socket, reply, err := websocket.Dial(t.Context(), url, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {step.authorization}}})
			if socket != nil {
				_ = socket.CloseNow()
			}
			if reply == nil || reply.StatusCode != step.status {
				t.Fatalf("%v, want status %d", err, step.status)
			}
		}
		w.expectAudited("createStream", "refused", "done")
	})
}

func TestDeniedRoomBroadcastIsRefusedOverWebSocket(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/boards", "")
		denied := w.caller("ann", `{"collections":{"boards":["read","write"]},"operations":{"deny":["sayInRoom"]}}`)
		ann := joinRoom(t, w.listen(), "boards/rooms/a/enter", denied...)
		expectSocketText(t, ann, `"guests"`)
		sendText(t, ann, `{"message":1}`)
		_ = ann.Write(t.Context(), websocket.MessageText, []byte(`{}`)) // ends the connection with another error if the message was accepted
		if _, _, err := ann.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("the connection ends with %v, want a refusal", err)
		}
		w.expectAudited("sayInRoom", "refused")
	})
}
