package sim

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// This workload of the deterministic simulator checks that strong reads are linearizable while faults are injected. Each simulated
// location (site) writes increasing numbers to a document of its own, and reads those of all locations. The world is the whole
// simulation.

// strongName is the workload's collection. A document's key is the replica id of its only writer (site.self, a clock.Origin).
const strongName = "sessions"

// planStrong schedules random writes and reads until fault injection ends (w.healed). w.strong records their history for the
// linearizability check.
func (w *world) planStrong() {
	rng := w.rng.split()
	var last int64
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if s := pick(&rng, w.sites); !s.serves() {
			// it takes no requests
		} else if rng.chance(40) {
			last++
			s.writeStrong(last)
		} else if writer := pick(&rng, w.sites); writer.self != 0 {
			s.readStrong(writer.self)
		}
		w.after(w.shared(&rng, 20_000, 200_000), tick) // a random pause in microseconds, which is longer in large clusters
	}
	w.after(1_000_000, tick)
}

func (s *site) writeStrong(n int64) {
	key := s.self.String()
	op := s.w.strong.Write(s.name, key, n)
	t := &commit{}
	t.prepare = func() (*fabric.Prepared, error) {
		t.writes = []fabric.Write{fabric.NewWrite(fabric.Upsert, strongName, key, value.Object(value.Member{Name: "n", Value: value.Int(n)}))}
		return s.core.Prepare(fabric.Transaction{Writes: t.writes}, s.wall())
	}
	t.done = func(ok bool, _ clock.Stamp) {
		if ok {
			op.Complete()
		} else {
			op.MarkRefused()
		}
	}
	s.submit(t)
}

// readStrong waits until this location has caught up with the only writer of a document, and then reads that document.
func (s *site) readStrong(writer clock.Origin) {
	op := s.w.strong.Read(s.name, writer.String())
	s.waitFor(replication.Want{Fresh: true, Now: true, Of: []clock.Origin{writer}}, func() {
		n := int64(0)
		v := s.core.NewView(s.wall())
		if d, found, err := v.Get(strongName, writer.String()); err == nil && found {
			if doc, err := d.Value(); err == nil {
				got, _ := doc.Get("n")
				n, _ = got.Int64()
			}
		}
		_ = v.Close()
		s.whenDurable(func() {
			s.w.count.Strong++
			op.CompleteRead(n)
		})
	})
}
