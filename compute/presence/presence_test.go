package presence

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func local(t *testing.T) *Rooms {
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

func next(t *testing.T, g *Guest) string {
	t.Helper()
	text, err := g.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A guest that does not read learns how many messages it has lost, and who is there then.
func TestSlowGuest(t *testing.T) {
	t.Parallel()
	r := local(t)
	slow := enter(t, r, "a", `"slow"`)
	next(t, slow)
	for i := range 2500 {
		r.Broadcast("a", "", json.RawMessage(strconv.Itoa(i)), false)
	}
	other := enter(t, r, "a", `"other"`)
	if got := next(t, slow); !strings.HasSuffix(got, `"missed":2500}`) || !strings.Contains(got, `"other"`) {
		t.Errorf("told %.300s", got)
	}
	other.Leave()
	if got := next(t, slow); !strings.HasPrefix(got, `{"left":`) {
		t.Errorf("then told %s", got)
	}
}

func TestRoomsAreBounded(t *testing.T) {
	t.Parallel()
	r := local(t)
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
		t.Errorf("after the end: %v", err)
	}
}

// A frame that was lost is made good without another event.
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
		t.Errorf("told %s", got)
	}
}
