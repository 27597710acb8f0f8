package presence

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func newRooms(t *testing.T) *Rooms {
	t.Helper()
	r := New("fra", env.Real(), func(string, []byte) error { return nil })
	t.Cleanup(r.Close)
	return r
}

func enter(t *testing.T, r *Rooms, room, data string) *Guest {
	t.Helper()
	g, err := r.Enter(room, json.RawMessage(data), false)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func nextEvent(t *testing.T, g *Guest) string {
	t.Helper()
	text, err := g.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A guest (a client in a presence room) that falls behind gets the number of missed messages and the current guest list.
func TestSlowGuest(t *testing.T) {
	t.Parallel()
	r := newRooms(t)
	slow := enter(t, r, "a", `"slow"`)
	nextEvent(t, slow)
	for i := range 2500 {
		r.Broadcast("a", "", json.RawMessage(strconv.Itoa(i)), false)
	}
	other := enter(t, r, "a", `"other"`)
	if got := nextEvent(t, slow); !strings.HasSuffix(got, `"missed":2500}`) || !strings.Contains(got, `"other"`) {
		t.Errorf("received %.300s", got)
	}
	other.Leave()
	if got := nextEvent(t, slow); !strings.HasPrefix(got, `{"left":`) {
		t.Errorf("then received %s", got)
	}
}

func TestRoomsAreBounded(t *testing.T) {
	t.Parallel()
	r := newRooms(t)
	for range maxGuests {
		enter(t, r, "a", "")
	}
	if _, err := r.Enter("a", nil, false); !errors.Is(err, ErrFull) {
		t.Errorf("one more: %v", err)
	}
	large := json.RawMessage(`"` + strings.Repeat("x", maxDataBytes/2) + `"`)
	g := enter(t, r, "b", string(large))
	if _, err := r.Enter("c", large, false); !errors.Is(err, ErrFull) {
		t.Errorf("more data: %v", err)
	}
	g.Leave()
	enter(t, r, "c", string(large))
	r.Close()
	if _, err := r.Enter("d", nil, false); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// After a frame is lost, the full guest list is sent again without waiting for another event.
func TestLostFrameIsRepaired(t *testing.T) {
	t.Parallel()
	frames, lost := make(chan string, 10), true
	r := New("fra", env.Real(), func(_ string, frame []byte) error {
		if lost {
			lost = false
			return errors.New("no room")
		}
		frames <- string(frame)
		return nil
	})
	defer r.Close()
	enter(t, r, "a", `"kim"`)
	r.SetPeers(map[string]bool{"syd": true})
	if got := <-frames; !strings.Contains(got, `"all":true`) || !strings.Contains(got, `"kim"`) {
		t.Errorf("sent %s", got)
	}
}

// The event that overflows a mailbox is covered by the new list. Sent after that list, it would bring back a guest who has left.
func TestNoStaleEventFollowsTheNewList(t *testing.T) {
	t.Parallel()
	r := newRooms(t)
	slow := enter(t, r, "a", `"slow"`)
	nextEvent(t, slow)
	for range maxMailboxEvents/2 + 1 {
		enter(t, r, "a", `"other"`).Leave()
	}
	if got := nextEvent(t, slow); !strings.Contains(got, `"guests":`) || strings.Contains(got, `"other"`) {
		t.Errorf("received %.300s", got)
	}
	r.Broadcast("a", "", json.RawMessage("1"), false)
	if got := nextEvent(t, slow); got != `{"message":1}` {
		t.Errorf("then received %s", got)
	}
}
