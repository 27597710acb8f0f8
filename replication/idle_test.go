package replication_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/replication"
)

// idleWorld simulates three locations whose fabric is idle. A
// location sends each peer a heartbeat every 500 ms, or only a progress report every 5 s while heartbeats are suspended. Those
// reports are sent when w.now%5000 is 1500.
func idleWorld(t *testing.T, seed int64) *world {
	w := newWorld(t, seed, network{delay: 20}, "a", "b", "c")
	for _, s := range w.sites {
		s.config.SuspendIdle = true
		w.crash(s) // restarts the location with the new configuration
	}
	w.quiesce()
	w.run(10_000)
	return w
}

// expectHeartbeats checks how many heartbeats a location gets in ten seconds.
func (w *world) expectHeartbeats(name string, want uint64) {
	w.t.Helper()
	before := w.site(name).machine.Status().Counters.Heartbeats
	w.run(10_000)
	if got := w.site(name).machine.Status().Counters.Heartbeats - before; got != want {
		w.t.Errorf("%s got %d heartbeats in ten seconds, want %d", name, got, want)
	}
}

func TestIdleFabricSuspendsHeartbeats(t *testing.T) {
	t.Parallel()
	w := idleWorld(t, 1)
	a := w.site("a")
	before := a.watermark.Millis()
	w.expectHeartbeats("a", 4)
	if moved := a.watermark.Millis() - before; moved != 10_000 {
		t.Errorf("the watermark moved by %d ms in ten seconds", moved)
	}
	w.run(2000 - w.now%5000 + 5000)
	if sleep := a.machine.NextWake() - w.now; sleep < 4000 {
		t.Errorf("soon after its report the machine sleeps for only %d ms", sleep)
	}
}

func TestBoundedStalenessKeepsHeartbeats(t *testing.T) {
	t.Parallel()
	w := idleWorld(t, 1)
	// The read tolerates data that is at most 1.5 s stale. It stays in w.wants for as long as it has to wait.
	read := replication.Want{Fresh: true, AgeMs: 1500}
	w.registerWant(w.site("a"), read)
	if w.run(60); len(w.wants) > 0 {
		t.Fatal("the first read waits for more than a round trip")
	}
	w.run(30_000)
	w.expectHeartbeats("a", 40)
	if w.registerWant(w.site("a"), read); len(w.wants) > 0 {
		t.Error("the second read waits")
	}
}

// Totally ordered change feeds report a location as silent when its last progress report is older than MaxIdleAgeMs. A healthy
// idle member must stay below that, even just before its next report arrives.
func TestIdleMemberIsNotSilent(t *testing.T) {
	t.Parallel()
	w := idleWorld(t, 1)
	w.run(1510 - w.now%5000 + 10_000)
	if w.registerWant(w.site("a"), replication.Want{Fresh: true, AgeMs: replication.MaxIdleAgeMs}); len(w.wants) > 0 {
		t.Error("a healthy member counts as silent")
	}
}

// A commit in an idle fabric replicates promptly despite a partition, a restart or message loss, and the fabric then becomes idle again.
func TestIdleFabricWakes(t *testing.T) {
	t.Parallel()
	for seed := range int64(24) {
		w := idleWorld(t, seed)
		w.run(w.rng.Int63n(5000))
		a := w.site("a")
		switch seed % 4 {
		case 1:
			w.setCut("a", "b", true)
		case 2:
			w.crash(w.site("b"))
		case 3:
			w.net.loss = 1
		}
		w.commit(a, 100)
		w.sync(a)
		w.run(100)
		w.net.loss = 0
		if w.run(2500); w.settled() != "" { // settled returns "" once all locations have converged
			t.Errorf("seed %d: %s", seed, w.settled())
		}
		w.quiesce()
		w.run(10_000)
		w.expectHeartbeats("b", 4)
	}
}

// Losing the connection to one location makes the others resume their heartbeats.
func TestLostConnectionResumesHeartbeats(t *testing.T) {
	t.Parallel()
	w := idleWorld(t, 1)
	w.run(2000 - w.now%5000 + 5000)
	w.stop(w.site("c"))
	if w.run(100); len(w.site("a").machine.Status().Outage.Unreachable) != 1 {
		t.Error("a does not know that b has lost c too")
	}
	w.expectHeartbeats("a", 20)
}
