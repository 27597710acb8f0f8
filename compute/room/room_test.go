package room

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// planet is locations whose streams keep the order of frames, break, and lose what does not fit.
type planet struct {
	t     *testing.T
	halls map[string]*Machine
	under map[[2]string][][]byte      // frames on their way
	up    map[[2]string]bool          // streams, in both directions
	told  map[string]map[string][]any // what guests of a location were told of a room, as a set: id and data
	said  map[string]int              // messages told, by location
	lossy bool
	rand  *rand.Rand
}

var names = []string{"fra", "syd", "tok"}

func newPlanet(t *testing.T, seed uint64) *planet {
	p := &planet{t: t, halls: map[string]*Machine{}, under: map[[2]string][][]byte{}, up: map[[2]string]bool{}, told: map[string]map[string][]any{}, said: map[string]int{},
		rand: rand.New(rand.NewPCG(seed, 1))}
	for _, name := range names {
		p.halls[name], p.told[name] = New(), map[string][]any{}
	}
	return p
}

func (p *planet) did(at string, r Result) {
	for _, e := range r.Events {
		if e.Kind == Message {
			p.said[at]++
			continue
		}
		key := e.Room + "/" + e.Guest.ID
		_, there := p.told[at][key]
		if there == (e.Kind == Joined) {
			p.t.Fatalf("%s is told that %s %d, and has %v", at, key, e.Kind, p.told[at])
		}
		if delete(p.told[at], key); e.Kind != Left {
			p.told[at][key] = []any{string(e.Guest.Data)}
		}
	}
	for _, s := range r.Send {
		way := [2]string{at, s.To}
		if p.lossy && p.rand.IntN(4) == 0 {
			p.halls[at].Lost(s.To)
			continue
		}
		p.under[way] = append(p.under[way], s.Frame)
	}
}

// arrive delivers the first frame of a stream.
func (p *planet) arrive(way [2]string) {
	first := p.under[way][0]
	p.under[way] = p.under[way][1:]
	r, err := p.halls[way[1]].Receive(way[0], first)
	if err != nil {
		p.t.Fatal(err)
	}
	p.did(way[1], r)
}

func (p *planet) link(a, b string, up bool) {
	if p.up[[2]string{a, b}] == up {
		return
	}
	p.up[[2]string{a, b}], p.up[[2]string{b, a}] = up, up
	p.under[[2]string{a, b}], p.under[[2]string{b, a}] = nil, nil
	for _, way := range [][2]string{{a, b}, {b, a}} {
		if up {
			p.did(way[0], p.halls[way[0]].Up(way[1]))
		} else {
			p.did(way[0], p.halls[way[0]].Down(way[1]))
		}
	}
}

func (p *planet) settle() {
	p.lossy = false
	for _, a := range names {
		for _, b := range names {
			if a < b {
				p.link(a, b, true)
			}
		}
	}
	for _, name := range names {
		p.did(name, p.halls[name].CatchUp())
	}
	for range 4 { // frames lead to others
		for way := range p.under {
			for len(p.under[way]) > 0 {
				p.arrive(way)
			}
		}
	}
}

// After any run of comings, goings, broken streams and lost frames, all locations agree on who is there, and the guests were told
// exactly that.
func TestLocationsAgree(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		p := newPlanet(t, seed)
		here := map[string]map[string]string{} // location, room/id: data
		for _, name := range names {
			here[name] = map[string]string{}
		}
		for step := range 200 {
			p.lossy = p.rand.IntN(3) == 0
			at := names[p.rand.IntN(len(names))]
			room, id := fmt.Sprint("r", p.rand.IntN(2)), fmt.Sprint(at, p.rand.IntN(3))
			switch p.rand.IntN(6) {
			case 0, 1:
				data := fmt.Sprint(step)
				p.did(at, p.halls[at].Enter(room, Guest{id, json.RawMessage(data)}, false))
				here[at][room+"/"+id] = data
			case 2:
				p.did(at, p.halls[at].Leave(room, id))
				delete(here[at], room+"/"+id)
			case 3:
				p.did(at, p.halls[at].Broadcast(room, id, json.RawMessage(`"hello"`), false))
			case 4:
				for way, frames := range p.under {
					if len(frames) > 0 && p.rand.IntN(2) == 0 {
						p.arrive(way)
					}
				}
			case 5:
				p.link(names[p.rand.IntN(2)], names[2], p.rand.IntN(2) == 0)
			}
		}
		p.settle()
		want := map[string][]any{}
		for _, guests := range here {
			for key, data := range guests {
				want[key] = []any{data}
			}
		}
		for _, name := range names {
			if !reflect.DeepEqual(p.told[name], want) {
				t.Fatalf("seed %d: %s has %v, want %v", seed, name, p.told[name], want)
			}
			if got := len(p.halls[name].Guests("r0")) + len(p.halls[name].Guests("r1")); got != len(want) {
				t.Fatalf("seed %d: %s lists %d guests of %d", seed, name, got, len(want))
			}
		}
	}
}

func TestMessagesGoWhereGuestsAre(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1)
	p.settle()
	p.did("syd", p.halls["syd"].Enter("a", Guest{ID: "kim"}, false))
	p.settle()
	r := p.halls["fra"].Broadcast("a", "", json.RawMessage(`1`), false)
	if len(r.Send) != 1 || r.Send[0].To != "syd" {
		t.Errorf("sent to %v, want syd alone", r.Send)
	}
	p.did("fra", r)
	p.settle()
	if p.said["syd"] != 1 || p.said["tok"] != 0 {
		t.Errorf("heard: %v", p.said)
	}
}

// A location that comes up before its fabric is open misses the first frames.
func TestLocationThatOpensLate(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1)
	p.did("fra", p.halls["fra"].Enter("a", Guest{ID: "kim"}, false))
	p.did("fra", p.halls["fra"].Up("syd"))
	p.under = map[[2]string][][]byte{}
	p.did("syd", p.halls["syd"].Up("fra"))
	for range 10 {
		for way := range p.under {
			for len(p.under[way]) > 0 {
				p.arrive(way)
			}
		}
	}
	if got := p.halls["syd"].Guests("a"); len(got) != 1 {
		t.Errorf("there are %v", got)
	}
	for way, frames := range p.under {
		if len(frames) > 0 {
			t.Errorf("%v never comes to rest", way)
		}
	}
}

func TestRoomsThatAreAlone(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1)
	p.settle()
	p.did("fra", p.halls["fra"].Enter("a", Guest{ID: "kim"}, true))
	p.did("fra", p.halls["fra"].Broadcast("a", "kim", json.RawMessage(`1`), true))
	p.link("fra", "syd", false)
	p.settle()
	if got := p.halls["syd"].Guests("a"); len(got) != 0 || p.said["syd"] != 0 {
		t.Errorf("another location has %v and heard %d", got, p.said["syd"])
	}
	if got := p.halls["fra"].Guests("a"); !slices.EqualFunc(got, []Guest{{ID: "kim"}}, func(a, b Guest) bool { return a.ID == b.ID }) {
		t.Errorf("here are %v", got)
	}
}

func FuzzHeard(f *testing.F) {
	f.Add([]byte(`{"all":true,"in":[{"room":"a","id":"x","data":{"n":1}}]}`))
	f.Add([]byte(`{"out":[{"room":"a","id":"kim"}],"says":[{"room":"a","message":null}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		h := New()
		h.Up("syd")
		h.Enter("a", Guest{ID: "kim"}, false)
		_, _ = h.Receive("syd", text)
		if got := h.Guests("a"); !slices.ContainsFunc(got, func(g Guest) bool { return g.ID == "kim" }) {
			t.Errorf("a frame of another location removed a guest of this one: %v", got)
		}
	})
}
