package http

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"
)

// guest enters a room.
func guest(t *testing.T, address, path string, header ...string) *websocket.Conn {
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

// told checks the next message.
func told(t *testing.T, s *websocket.Conn, want ...string) string {
	t.Helper()
	_, text, err := s.Read(t.Context())
	if err != nil {
		t.Fatalf("%v, want %q", err, want)
	}
	for _, part := range want {
		if !strings.Contains(string(text), part) {
			t.Fatalf("told %s, want %q", text, want)
		}
	}
	return string(text)
}

func TestRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	address := w.listen()
	w.good(202, "POST", base+"/streams/boards", "")
	kim := guest(t, address, "boards/rooms/a/enter?data=%7B%22name%22%3A%22Kim%22%7D")
	id, _, _ := strings.Cut(strings.TrimPrefix(told(t, kim, `"guests":[{"id":"fra-`, `"data":{"name":"Kim"}`), `{"id":"`), `"`)
	lee := guest(t, address, "boards/rooms/a/enter")
	told(t, lee, id, `"Kim"`)
	told(t, kim, `{"joined":{"id":"fra-`)
	elsewhere := guest(t, address, "boards/rooms/b/enter")
	told(t, elsewhere, `"guests":[{`)

	tell(t, kim, `{"message":{"x":1}}`)
	told(t, lee, `{"from":"`+id+`","message":{"x":1}}`)
	tell(t, kim, `{"data":{"name":"Kim","typing":true}}`)
	told(t, lee, `{"changed":{"id":"`+id+`","data":{"name":"Kim","typing":true}}}`)
	w.good(202, "POST", base+"/streams/boards/rooms/a", `"all"`)
	for _, s := range []*websocket.Conn{kim, lee} {
		told(t, s, `{"message":"all"}`)
	}
	if got := w.good(200, "GET", base+"/streams/boards/rooms/a", ""); field(t, got, "result").Len() != 2 {
		t.Errorf("guests: %s", got)
	}
	_ = kim.Close(websocket.StatusNormalClosure, "")
	told(t, lee, `{"left":{"id":"`+id+`"`)
	w.good(202, "POST", base+"/streams/boards/rooms/b", `1`)
	told(t, elsewhere, `{"message":1}`) // and nothing of the other room before
}

func TestRoomRefuses(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	address := w.listen()
	w.good(202, "POST", base+"/streams/boards", "")
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	w.bad(404, 1203, "GET", base+"/streams/none/rooms/a", "")
	w.bad(400, 10, "GET", base+"/streams/boards/rooms/a/enter", "")
	w.bad(400, 10, "POST", base+"/streams/boards/rooms/"+strings.Repeat("a", 300), "1")
	w.bad(413, 413, "POST", base+"/streams/boards/rooms/a", `"`+strings.Repeat("a", 70_000)+`"`)
	for i, said := range []string{`hello`, `{}`, `{"data":"` + strings.Repeat("a", 5000) + `"}`} {
		s := guest(t, address, "boards/rooms/"+strconv.Itoa(i)+"/enter") // the guest before may not have left its room yet
		told(t, s, `"guests"`)
		tell(t, s, said)
		if _, text, err := s.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusInternalError || !strings.Contains(err.Error(), "want") && !strings.Contains(err.Error(), "bytes") && !strings.Contains(err.Error(), "JSON") {
			t.Errorf("after %.20s: %s %v", said, text, err)
		}
	}
}

// TestRoomRights: whoever may only read the stream hears everything and cannot be heard.
func TestRoomRights(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	address := w.listen()
	w.good(202, "POST", base+"/streams/boards", "")
	reader := w.caller("reader", `{"collections":{"boards":["read"]}}`)
	s := guest(t, address, "boards/rooms/a/enter", reader...)
	told(t, s, `"guests"`)
	w.good(202, "POST", base+"/streams/boards/rooms/a", `"all"`)
	told(t, s, `{"message":"all"}`)
	w.bad(403, 11, "POST", base+"/streams/boards/rooms/a", `1`, reader...)
	tell(t, s, `{"message":1}`)
	if _, _, err := s.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
		t.Errorf("a reader spoke: %v", err)
	}
}
