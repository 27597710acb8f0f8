package apptest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestRoomOfTwoLocations checks that the guests of a room (a presence channel) at two locations see each other's presence and
// messages. Each sees the other leave when the link is cut, and join again when it heals.
func TestRoomOfTwoLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port := testport.Take(t, 2)
	dev(t, t.TempDir(), port, "--locations", "fra,syd", "--api-key", apiKey)
	fra := at(t, port)
	must(t, fra.Stream("boards").Create(t.Context(), client.StreamInfo{}))
	must(t, fra.Stream("local").Create(t.Context(), client.StreamInfo{Local: true}))
	until(t, "the stream is in Sydney", func() string {
		if list, err := at(t, port+1).Streams(t.Context()); err != nil || len(list) == 0 {
			return fmt.Sprint(list, err)
		}
		return ""
	})
	enter := func(location int, stream, name string) *websocket.Conn {
		address := fmt.Sprintf("ws://127.0.0.1:%d/_fabric/_system/_api/streams/%s/rooms/a/enter?data=%%22%s%%22", port+location, stream, name)
		s, _, err := websocket.Dial(t.Context(), address, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + apiKey}}})
		must(t, err)
		t.Cleanup(func() { _ = s.CloseNow() })
		return s
	}
	expectFrame := func(s *websocket.Conn, want string) {
		t.Helper()
		_, text, err := s.Read(t.Context())
		if err != nil || !strings.Contains(string(text), want) {
			t.Fatalf("received %s, %v; want %s", text, err, want)
		}
	}
	kim := enter(0, "boards", "kim")
	expectFrame(kim, `"guests":[{"id":"fra-`)
	until(t, "Kim is known in Sydney", func() string {
		guests, err := at(t, port+1).Stream("boards").Guests(t.Context(), "a")
		if err != nil || len(guests) == 0 {
			return fmt.Sprint(guests, err)
		}
		return ""
	})
	lee := enter(1, "boards", "lee")
	expectFrame(lee, `"guests":[{"id":`)
	expectFrame(kim, `{"joined":{"id":"syd-`)
	must(t, kim.Write(t.Context(), websocket.MessageText, []byte(`{"message":"hello"}`)))
	expectFrame(lee, `"message":"hello"}`)
	guests, err := fra.Stream("boards").Guests(t.Context(), "a")
	if err != nil || len(guests) != 2 || string(guests[1].Data) != `"lee"` {
		t.Errorf("guests: %s, %v", guests, err)
	}
	must(t, at(t, port+1).Stream("boards").Say(t.Context(), "a", "from a server"))
	expectFrame(kim, `{"message":"from a server"}`)
	expectFrame(lee, `{"message":"from a server"}`)
	must(t, fra.CutLink(t.Context(), "fra", "syd"))
	expectFrame(kim, `{"left":{"id":"syd-`)
	expectFrame(lee, `{"left":{"id":"fra-`)
	must(t, fra.HealAll(t.Context()))
	expectFrame(kim, `{"joined":{"id":"syd-`)
	expectFrame(lee, `{"joined":{"id":"fra-`)

	here := enter(0, "local", "kim")
	expectFrame(here, `"guests":[{"id":"fra-`)
	must(t, lee.Write(t.Context(), websocket.MessageText, []byte(`{"message":"last"}`)))
	expectFrame(kim, `"message":"last"}`)
}
