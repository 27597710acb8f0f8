package http

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A browser discards the status and the reason of a close frame that is not valid UTF-8.
func TestCloseReasonIsValidUTF8(t *testing.T) {
	t.Parallel()
	server := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := request{server: &Server{}}
		q.server.streams = t.Context()
		if socket, err := websocket.Accept(w, r, nil); err == nil {
			_ = q.endSocket(socket, api.Fail(api.BadParameter, "%s", r.URL.Path+strings.Repeat("é", 100)))
		}
	}))
	defer server.Close()
	for _, path := range []string{"/", "/a"} { // one of them puts the cut inside a character
		socket, _, err := websocket.Dial(t.Context(), server.URL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		var closed websocket.CloseError
		if _, _, err := socket.Read(t.Context()); !errors.As(err, &closed) || !utf8.ValidString(closed.Reason) {
			t.Errorf("closed with %v", err)
		}
		_ = socket.CloseNow()
	}
}
