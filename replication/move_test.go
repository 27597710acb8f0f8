package replication_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
)

// move replaces the machine of a site by one whose monotonic clock shows mono. The links stay up.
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

// expectExchange has every site commit, and requires that all have all entries after ms.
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

func eagerPair(t *testing.T) (w *world, a, b *site) {
	w = newWorld(t, 1, network{delay: 20}, "a", "b")
	w.eager()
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
	w := sevenOverFewLinks(t)
	for _, s := range w.sites {
		w.writeAll(10)
		w.move(s, 1)
		w.expectExchange(400)
	}
	w.quiesce()
}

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

func TestMoveIgnoresAnswersToThePredecessor(t *testing.T) {
	t.Parallel()
	w, a, b := eagerPair(t)
	w.move(a, w.now)
	w.run(100)
	id := w.ask(a, replication.Want{Fresh: true, Now: true})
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

func TestMoveLosesTheNewsOfAnEviction(t *testing.T) {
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
			plans := []*replication.Plans{nil, fewLinks(0), fewLinks(4)}[seed%3]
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

// A delegate sends its status to the owner as JSON.
func TestStatusSurvivesJSON(t *testing.T) {
	t.Parallel()
	want := sevenOverFewLinks(t).site("a").machine.Status()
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

// Relays keep the last claim of a member, with its answers, while the member that asked restarts.
func TestTakeoverIgnoresAnswersToThePredecessor(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
	a, g := w.site("a"), w.site("g")
	answered := func() bool {
		a.monoShift = 5000 - w.now
		w.crash(a)
		id := w.ask(a, replication.Want{Fresh: true, Now: true, Of: []clock.Origin{g.fake.self}})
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
