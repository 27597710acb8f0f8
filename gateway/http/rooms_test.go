package http_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// joinRoom opens a WebSocket to a room (a presence channel, whose members are called guests). Without a header it connects as root.
func joinRoom(t *testing.T, address, path string, header ...string) *websocket.Conn {
	t.Helper()
	if len(header) == 0 {
		header = []string{"Authorization", "apikey " + rootKey}
	}
	s, res, err := websocket.Dial(t.Context(), "ws://"+address+base+"/streams/"+path, &websocket.DialOptions{HTTPHeader: http.Header{header[0]: {header[1]}}})
	if err != nil {
		t.Fatalf("%s: %v %v", path, err, res)
	}
	t.Cleanup(func() { _ = s.CloseNow() })
	return s
}

// expectSocketText returns the next WebSocket message, which must contain every string in want.
func expectSocketText(t *testing.T, s *websocket.Conn, want ...string) string {
	t.Helper()
	_, text, err := s.Read(t.Context())
	if err != nil {
		t.Fatalf("%v, want %q", err, want)
	}
	for _, part := range want {
		if !strings.Contains(string(text), part) {
			t.Fatalf("got %s, want %q", text, want)
		}
	}
	return string(text)
}

func TestRoom(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", base+"/streams/boards", "")
		kim := joinRoom(t, address, "boards/rooms/a/enter?data=%7B%22name%22%3A%22Kim%22%7D")
		id, _, _ := strings.Cut(strings.TrimPrefix(expectSocketText(t, kim, `"guests":[{"id":"fra-`, `"data":{"name":"Kim"}`), `{"id":"`), `"`)
		lee := joinRoom(t, address, "boards/rooms/a/enter")
		expectSocketText(t, lee, id, `"Kim"`)
		expectSocketText(t, kim, `{"joined":{"id":"fra-`)
		inOtherRoom := joinRoom(t, address, "boards/rooms/b/enter")
		expectSocketText(t, inOtherRoom, `"guests":[{`)

		sendText(t, kim, `{"message":{"x":1}}`)
		expectSocketText(t, lee, `{"from":"`+id+`","message":{"x":1}}`)
		sendText(t, kim, `{"data":{"name":"Kim","typing":true}}`)
		expectSocketText(t, lee, `{"changed":{"id":"`+id+`","data":{"name":"Kim","typing":true}}}`)
		w.good(202, "POST", base+"/streams/boards/rooms/a", `"all"`)
		for _, s := range []*websocket.Conn{kim, lee} {
			expectSocketText(t, s, `{"message":"all"}`)
		}
		if got := w.good(200, "GET", base+"/streams/boards/rooms/a", ""); field(t, got, "result").Len() != 2 {
			t.Errorf("guests: %s", got)
		}
		_ = kim.Close(websocket.StatusNormalClosure, "")
		expectSocketText(t, lee, `{"left":{"id":"`+id+`"`)
		w.good(202, "POST", base+"/streams/boards/rooms/b", `1`)
		expectSocketText(t, inOtherRoom, `{"message":1}`) // no message of room a came before it
	})
}

func TestRoomRejectsInvalidRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", base+"/streams/boards", "")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.bad(404, 1203, "GET", base+"/streams/none/rooms/a", "")
		w.bad(400, 10, "GET", base+"/streams/boards/rooms/a/enter", "")
		w.bad(400, 10, "POST", base+"/streams/boards/rooms/"+strings.Repeat("a", 300), "1")
		w.bad(413, 413, "POST", base+"/streams/boards/rooms/a", `"`+strings.Repeat("a", 70_000)+`"`)
		for i, invalid := range []string{`hello`, `{}`, `{"data":"` + strings.Repeat("a", 5000) + `"}`} {
			s := joinRoom(t, address, "boards/rooms/"+strconv.Itoa(i)+"/enter") // a new room, because the previous guest may not have left yet
			expectSocketText(t, s, `"guests"`)
			sendText(t, s, invalid)
			want := []websocket.StatusCode{websocket.StatusInvalidFramePayloadData, websocket.StatusInvalidFramePayloadData, websocket.StatusMessageTooBig}[i]
			if _, text, err := s.Read(t.Context()); websocket.CloseStatus(err) != want || !strings.Contains(err.Error(), "want") && !strings.Contains(err.Error(), "bytes") && !strings.Contains(err.Error(), "JSON") {
				t.Errorf("after %.20s: %s %v", invalid, text, err)
			}
		}
	})
}

// TestRoomRights checks that a caller with read-only access to the stream receives a room's messages, but cannot send any.
func TestRoomRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(202, "POST", base+"/streams/boards", "")
		reader := w.caller("reader", `{"collections":{"boards":["read"]}}`)
		s := joinRoom(t, address, "boards/rooms/a/enter", reader...)
		expectSocketText(t, s, `"guests"`)
		w.good(202, "POST", base+"/streams/boards/rooms/a", `"all"`)
		expectSocketText(t, s, `{"message":"all"}`)
		w.bad(403, 11, "POST", base+"/streams/boards/rooms/a", `1`, reader...)
		sendText(t, s, `{"message":1}`)
		if _, _, err := s.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("a read-only guest sent a message: %v", err)
		}
	})
}
