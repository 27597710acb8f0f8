package room

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// cluster simulates the rooms (presence channels) of three locations. Its connections deliver frames in order, but can break and can drop frames.
type cluster struct {
	t             *testing.T
	machines      map[string]*Machine
	inFlight      map[[2]string][][]byte      // undelivered frames, by sender and receiver
	up            map[[2]string]bool          // whether a connection is up; set for both directions
	guestViews    map[string]map[string][]any // the guests according to the events at each location: room/id to data
	messageCounts map[string]int              // delivered messages, by location
	lossy         bool
	rand          *rand.Rand
}

var locationNames = []string{"fra", "syd", "tok"}

func newCluster(t *testing.T, seed uint64) *cluster {
	p := &cluster{t: t, machines: map[string]*Machine{}, inFlight: map[[2]string][][]byte{}, up: map[[2]string]bool{}, guestViews: map[string]map[string][]any{}, messageCounts: map[string]int{},
		rand: rand.New(rand.NewPCG(seed, 1))}
	for _, name := range locationNames {
		p.machines[name], p.guestViews[name] = New(), map[string][]any{}
	}
	return p
}

// applyResult checks and records the events of a result at a location, and queues its outgoing frames.
func (p *cluster) applyResult(at string, r Result) {
	for _, e := range r.Events {
		if e.Kind == Message {
			p.messageCounts[at]++
			continue
		}
		key := e.Room + "/" + e.Guest.ID
		_, present := p.guestViews[at][key]
		if present == (e.Kind == Joined) {
			p.t.Fatalf("%s: unexpected event for %s of kind %d; the guests are %v", at, key, e.Kind, p.guestViews[at])
		}
		if delete(p.guestViews[at], key); e.Kind != Left {
			p.guestViews[at][key] = []any{string(e.Guest.Data)}
		}
	}
	for _, s := range r.Send {
		route := [2]string{at, s.To}
		if p.lossy && p.rand.IntN(4) == 0 {
			p.machines[at].MarkFrameLost(s.To)
			continue
		}
		p.inFlight[route] = append(p.inFlight[route], s.Frame)
	}
}

// deliverNext delivers the oldest frame in flight from route[0] to route[1].
func (p *cluster) deliverNext(route [2]string) {
	first := p.inFlight[route][0]
	p.inFlight[route] = p.inFlight[route][1:]
	r, err := p.machines[route[1]].Receive(route[0], first)
	if err != nil {
		p.t.Fatal(err)
	}
	p.applyResult(route[1], r)
}

func (p *cluster) setLink(a, b string, up bool) {
	if p.up[[2]string{a, b}] == up {
		return
	}
	p.up[[2]string{a, b}], p.up[[2]string{b, a}] = up, up
	p.inFlight[[2]string{a, b}], p.inFlight[[2]string{b, a}] = nil, nil
	for _, way := range [][2]string{{a, b}, {b, a}} {
		if up {
			p.applyResult(way[0], p.machines[way[0]].Up(way[1]))
		} else {
			p.applyResult(way[0], p.machines[way[0]].Down(way[1]))
		}
	}
}

func (p *cluster) healAndDrain() {
	p.lossy = false
	for _, a := range locationNames {
		for _, b := range locationNames {
			if a < b {
				p.setLink(a, b, true)
			}
		}
	}
	for _, name := range locationNames {
		p.applyResult(name, p.machines[name].CatchUp())
	}
	for range 4 { // a delivered frame can cause replies
		for way := range p.inFlight {
			for len(p.inFlight[way]) > 0 {
				p.deliverNext(way)
			}
		}
	}
}

// After any sequence of joins, leaves, broken connections and lost frames, all locations have the same guests, and their events add up to that list.
func TestLocationsAgree(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		p := newCluster(t, seed)
		localGuests := map[string]map[string]string{} // location, room/id: data
		for _, name := range locationNames {
			localGuests[name] = map[string]string{}
		}
		for step := range 200 {
			p.lossy = p.rand.IntN(3) == 0
			at := locationNames[p.rand.IntN(len(locationNames))]
			room, id := fmt.Sprint("r", p.rand.IntN(2)), fmt.Sprint(at, p.rand.IntN(3))
			switch p.rand.IntN(6) {
			case 0, 1:
				data := fmt.Sprint(step)
				p.applyResult(at, p.machines[at].Enter(room, Guest{id, json.RawMessage(data)}, false))
				localGuests[at][room+"/"+id] = data
			case 2:
				p.applyResult(at, p.machines[at].Leave(room, id))
				delete(localGuests[at], room+"/"+id)
			case 3:
				p.applyResult(at, p.machines[at].Broadcast(room, id, json.RawMessage(`"hello"`), false))
			case 4:
				for way, frames := range p.inFlight {
					if len(frames) > 0 && p.rand.IntN(2) == 0 {
						p.deliverNext(way)
					}
				}
			case 5:
				p.setLink(locationNames[p.rand.IntN(2)], locationNames[2], p.rand.IntN(2) == 0)
			}
		}
		p.healAndDrain()
		want := map[string][]any{}
		for _, guests := range localGuests {
			for key, data := range guests {
				want[key] = []any{data}
			}
		}
		for _, name := range locationNames {
			if !reflect.DeepEqual(p.guestViews[name], want) {
				t.Fatalf("seed %d: %s has %v, want %v", seed, name, p.guestViews[name], want)
			}
			if got := len(p.machines[name].Guests("r0")) + len(p.machines[name].Guests("r1")); got != len(want) {
				t.Fatalf("seed %d: %s lists %d guests of %d", seed, name, got, len(want))
			}
		}
	}
}

func TestMessagesGoWhereGuestsAre(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1)
	p.healAndDrain()
	p.applyResult("syd", p.machines["syd"].Enter("a", Guest{ID: "kim"}, false))
	p.healAndDrain()
	r := p.machines["fra"].Broadcast("a", "", json.RawMessage(`1`), false)
	if len(r.Send) != 1 || r.Send[0].To != "syd" {
		t.Errorf("sent to %v, want syd alone", r.Send)
	}
	p.applyResult("fra", r)
	p.healAndDrain()
	if p.messageCounts["syd"] != 1 || p.messageCounts["tok"] != 0 {
		t.Errorf("delivered messages: %v", p.messageCounts)
	}
}

// A location that comes up before its fabric is open misses the first frames.
func TestLocationThatOpensLate(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1)
	p.applyResult("fra", p.machines["fra"].Enter("a", Guest{ID: "kim"}, false))
	p.applyResult("fra", p.machines["fra"].Up("syd"))
	p.inFlight = map[[2]string][][]byte{}
	p.applyResult("syd", p.machines["syd"].Up("fra"))
	for range 10 {
		for way := range p.inFlight {
			for len(p.inFlight[way]) > 0 {
				p.deliverNext(way)
			}
		}
	}
	if got := p.machines["syd"].Guests("a"); len(got) != 1 {
		t.Errorf("the guests at syd are %v", got)
	}
	for way, frames := range p.inFlight {
		if len(frames) > 0 {
			t.Errorf("%v still has frames in flight", way)
		}
	}
}

// Local guests and messages are not sent to other locations.
func TestLocalGuestsAreNotShared(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1)
	p.healAndDrain()
	p.applyResult("fra", p.machines["fra"].Enter("a", Guest{ID: "kim"}, true))
	p.applyResult("fra", p.machines["fra"].Broadcast("a", "kim", json.RawMessage(`1`), true))
	p.setLink("fra", "syd", false)
	p.healAndDrain()
	if got := p.machines["syd"].Guests("a"); len(got) != 0 || p.messageCounts["syd"] != 0 {
		t.Errorf("another location has %v and received %d messages", got, p.messageCounts["syd"])
	}
	if got := p.machines["fra"].Guests("a"); !slices.EqualFunc(got, []Guest{{ID: "kim"}}, func(a, b Guest) bool { return a.ID == b.ID }) {
		t.Errorf("the local guests are %v", got)
	}
}

// FuzzReceive checks that no frame from another location removes a guest of this one.
func FuzzReceive(f *testing.F) {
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
