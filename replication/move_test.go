package replication_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
)

// move simulates moving a fabric to another server of the same location. It replaces the site's replication state machine with
// a successor whose monotonic clock reads mono. The links stay up.
func (w *world) move(s *site, mono int64) {
	s.machine.Close()
	s.fake.crash()
	s.config.Generation++
	s.watermark, s.stable, s.rejected, s.monoShift = 0, nil, 0, mono-w.now
	s.machine = replication.New(s.config, s.fake, w.instant(s))
	for _, p := range w.sites {
		if p != s && !p.gone && !w.cut[[2]string{s.name, p.name}] && w.linked(s.name, p.name) {
			s.machine.PeerUp(w.instant(s), p.name)
		}
	}
	w.effects(s)
}

// expectExchange commits at every site, and checks that all sites have all entries after ms milliseconds. It compares them with
// the anchor, the member that coordinates membership.
func (w *world) expectExchange(ms int64) {
	w.t.Helper()
	w.writeAll(1)
	w.run(ms)
	for _, s := range w.live() {
		if got, want := s.fake.visible.vector, w.anchor().fake.visible.vector; !got.Equal(want) {
			w.t.Fatalf("after %d ms %s has %s, and the anchor has %s", ms, s.name, got, want)
		}
	}
}

// eagerPair simulates two locations that send heartbeats on request.
func eagerPair(t *testing.T) (w *world, a, b *site) {
	w = newWorld(t, 1, network{delay: 20}, "a", "b")
	w.quiesce()
	return w, w.site("a"), w.site("b")
}

func TestMoveResumesInTwoRoundTrips(t *testing.T) {
	t.Parallel()
	w, a, _ := eagerPair(t)
	for _, mono := range []int64{1, 1e10, 5} {
		w.writeAll(20)
		w.move(a, mono)
		w.expectExchange(90)
		w.quiesce()
	}
}

func TestMoveOfEachRelay(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	for _, s := range w.sites {
		w.writeAll(10)
		w.move(s, 1)
		w.expectExchange(400)
	}
	w.quiesce()
}

// Replication resumes after a move even if the peer has used up its flow-control window and the credit for it was lost.
func TestMoveWithCreditOwed(t *testing.T) {
	t.Parallel()
	w, a, b := eagerPair(t)
	w.commit(b, 2*b.config.Window)
	w.sync(b)
	w.net.loss = 1
	w.run(100)
	w.net.loss = 0
	w.move(a, 1)
	w.run(100)
	w.expectExchange(400)
}

// A wait for fresh data (a Want) must not be satisfied by a heartbeat that answers the state machine from before the move.
func TestMoveIgnoresAnswersToThePredecessor(t *testing.T) {
	t.Parallel()
	w, a, b := eagerPair(t)
	w.move(a, w.now)
	w.run(100)
	id := w.registerWant(a, replication.Want{Fresh: true, Now: true})
	w.run(5)
	a.machine.Receive(w.instant(a), b.name, replication.Heartbeat{Mono: w.now, Wall: b.fake.wall(), Echo: w.now})
	w.effects(a)
	if _, waits := w.wants[id]; !waits {
		t.Fatal("an echo of the predecessor's clock satisfied the want")
	}
	w.run(50)
	if _, waits := w.wants[id]; waits {
		t.Fatal("the want is not met after a round trip")
	}
}

// Each successor takes its session counters from a range above that of its predecessor, because peers drop messages with lower
// ones. Replication must also resume if the predecessor has counted past its range.
func TestMoveAfterCountersOutgrewTheirRange(t *testing.T) {
	t.Parallel()
	w, a, b := eagerPair(t)
	w.move(a, 1)
	replication.OutgrowCounters(a.machine)
	w.link(a, b, true)
	w.expectExchange(100)
	w.move(a, 1)
	w.expectExchange(20_000)
	w.expectExchange(60)
}

// If the notice of an eviction is lost before a move, the peer sends it to the successor again.
func TestEvictionNoticeIsResentAfterMove(t *testing.T) {
	t.Parallel()
	w, _, b := eagerPair(t)
	w.net.loss = 1
	w.evictSite(b)
	w.run(100)
	w.net.loss = 0
	w.move(b, 1)
	if w.run(100); b.rejected != replication.Evicted {
		t.Errorf("the successor was told %s", b.rejected)
	}
}

func TestMovesAtRandom(t *testing.T) {
	t.Parallel()
	for seed := range 9 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			plans := []*replication.Plans{nil, sparsePlans(0), sparsePlans(4)}[seed%3]
			w := newWorldOf(t, int64(seed), network{delay: 5, jitter: 60, loss: 0.1, twice: 0.1}, plans, "a", "b", "c", "d", "e")
			for step := range 800 {
				s := w.sites[w.rng.Intn(len(w.sites))]
				switch r := w.rng.Intn(100); {
				case step == 400:
					w.evictSite(w.site("e"))
				case r < 2:
					w.move(s, max(1, w.instant(s).Mono-w.rng.Int63n(200)))
				case r < 15:
					w.want(s)
				case r < 50:
					w.commit(s, 1+w.rng.Intn(3000))
				}
				w.step(5)
			}
			w.quiesce()
		})
	}
}

// Status must survive a JSON round trip: a server that runs a fabric on behalf of the location's leader sends it that way.
func TestStatusSurvivesJSON(t *testing.T) {
	t.Parallel()
	want := newSparseWorld(t).site("a").machine.Status()
	want.Rejected, want.Outage.Silent = replication.Forked, []clock.Origin{2}
	want.Waits = []replication.Wait{{Origin: 2, Needs: clock.Row{Origin: 3, Time: clock.MaxTime}}}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got replication.Status
	if err := json.Unmarshal(text, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

// Relays keep a member's last progress report (claim), including its answers to freshness requests. After the requester
// restarts, those old answers must not satisfy its new requests.
func TestTakeoverIgnoresAnswersToThePredecessor(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	a, g := w.site("a"), w.site("g")
	answered := func() bool {
		a.monoShift = 5000 - w.now
		w.crash(a)
		id := w.registerWant(a, replication.Want{Fresh: true, Now: true, Of: []clock.Origin{g.fake.self}})
		w.run(3000)
		_, waits := w.wants[id]
		return !waits
	}
	if !answered() {
		t.Fatal("a live member did not answer")
	}
	if w.stop(g); answered() {
		t.Error("the want was met although the member is down")
	}
}
