package presence

import (
	"bytes"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// pair is two locations that exchange the guest lists of their rooms (presence channels). Their connection stays up when one of
// them replaces its Rooms.
type pair struct {
	t       *testing.T
	rooms   map[string]*Rooms
	pending []func()
	mirror  Mirror // at fra
	silent  bool   // syd does not answer requests for its guest list
}

func (p *pair) open(name, peer string) *Rooms {
	r := New(name, env.Real(), func(to string, frame []byte) error {
		p.pending = append(p.pending, func() { p.deliver(name, to, frame) })
		return nil
	})
	p.t.Cleanup(r.Close)
	p.rooms[name] = r
	r.SetPeers(map[string]bool{peer: true})
	return r
}

func (p *pair) deliver(from, to string, frame []byte) {
	if p.silent {
		frame = bytes.Replace(frame, []byte(`,"ask":true`), nil, 1)
	}
	if to == "fra" {
		p.must(p.mirror.Receive(from, frame))
	}
	p.must(p.rooms[to].Receive(from, frame))
}

func (p *pair) must(err error) {
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) expectGuests(want ...string) {
	p.t.Helper()
	for ; len(p.pending) > 0; p.pending = p.pending[1:] {
		p.pending[0]()
	}
	for name, r := range p.rooms {
		var got []string
		for _, g := range r.Guests("a") {
			got = append(got, string(g.Data))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			p.t.Errorf("silent %v: %s has the guests %v, want %v", p.silent, name, got, want)
		}
	}
}

// A location that replaces its Rooms while the connection stays up learns the other's guests again: by request or, while
// that is unanswered, from its Mirror.
func TestReplacedRoomsRecoverRemoteGuests(t *testing.T) {
	t.Parallel()
	for _, silent := range []bool{false, true} {
		p := &pair{t: t, rooms: map[string]*Rooms{}, silent: silent}
		before, syd := p.open("fra", "syd"), p.open("syd", "fra")
		enter(t, before, "a", "1")
		enter(t, syd, "a", "2")
		enter(t, syd, "a", "3").Leave()
		p.expectGuests("1", "2")

		after := p.open("fra", "syd")
		if silent {
			p.mirror.Replay(func(from string, frame []byte) { p.must(after.Receive(from, frame)) })
		}
		enter(t, after, "a", "4")
		p.expectGuests("2", "4")

		before.Close()
		before.SetPeers(nil)
		before.SetPeers(map[string]bool{"syd": true})
		p.expectGuests("2", "4")

		p.mirror.Down("syd")
		p.mirror.Replay(func(from string, _ []byte) { t.Errorf("the list of %s outlasts its stream", from) })
	}
}
