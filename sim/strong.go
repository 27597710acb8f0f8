package sim

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// strongName is the collection of single-writer documents. Each location writes one, with its origin number as the key.
const strongName = "sessions"

// planStrong schedules writes of each location's own document, and linearizable (strong) reads of any location's document,
// until fault injection ends (w.healed). w.strong records their history for the linearizability check.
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
		} else if owner := pick(&rng, w.sites); owner.self != 0 {
			s.readStrong(owner.self)
		}
		w.after(w.shared(&rng, 20_000, 200_000), tick)
	}
	w.after(1_000_000, tick)
}

func (s *site) writeStrong(n int64) {
	key := s.self.String()
	access := s.w.strong.Write(s.name, key, n)
	t := &commit{}
	t.prepare = func() (*fabric.Prepared, error) {
		t.writes = []fabric.Write{fabric.NewWrite(fabric.Upsert, strongName, key, value.Object(value.Member{Name: "n", Value: value.Int(n)}))}
		return s.core.Prepare(fabric.Transaction{Writes: t.writes}, s.wall())
	}
	t.done = func(ok bool, _ clock.Stamp) {
		if ok {
			access.Complete()
		} else {
			access.Refused()
		}
	}
	s.submit(t)
}

// readStrong waits until this location has caught up with owner, the only writer of a document, and then reads that document.
func (s *site) readStrong(owner clock.Origin) {
	access := s.w.strong.Read(s.name, owner.String())
	s.waitFor(replication.Want{Fresh: true, Now: true, Of: []clock.Origin{owner}}, func() {
		n := int64(0)
		v := s.core.NewView(s.wall())
		if d, found, err := v.Get(strongName, owner.String()); err == nil && found {
			if doc, err := d.Value(); err == nil {
				got, _ := doc.Get("n")
				n, _ = got.Int64()
			}
		}
		_ = v.Close()
		s.whenDurable(func() {
			s.w.count.Strong++
			access.CompleteRead(n)
		})
	})
}
