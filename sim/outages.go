package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// The outages of a run with failover, and what they cost.

// loseSome takes locations away, often for longer than the duration: one, one with a deputy, or a third of all. In a large
// run they fail independently, so that some are always away.
func (w *world) loseSome(rng *random) {
	first := pick(rng, w.sites)
	if !w.cfg.Large() && rng.chance(30) {
		first = w.anchor()
	}
	lost := []*site{first}
	switch deputies, kind := w.table().DeputiesOf(first.self).All(), rng.below(6); {
	case w.cfg.Large():
	case kind < 2:
		if len(deputies) > 0 {
			deputy := pick(rng, deputies)
			lost = append(lost, slices.DeleteFunc(slices.Clone(w.sites), func(s *site) bool { return s.self != deputy })...)
		}
	case kind == 2:
		lost = append(lost, pick(rng, w.sites))
	case kind == 3:
		if len(w.sites) < 10 {
			lost = slices.DeleteFunc(slices.Clone(w.sites), func(s *site) bool { return s.index%3 != first.index%3 })
		}
	}
	long := rng.between(w.cfg.evictAfter()*800, w.cfg.evictAfter()*2500)
	w.count.Outages++
	if len(lost) == 1 && first.up && rng.chance(30) {
		w.crash(first, long)
		return
	}
	w.separate(lost, rng.chance(20), long)
}

// separate cuts the links between a group and all other locations for a while.
func (w *world) separate(group []*site, oneWay bool, long int64) {
	for _, a := range group {
		a.leaseEnd += long
		for _, b := range w.sites {
			if !slices.Contains(group, b) {
				l := w.net.link(a.index, b.index)
				l.lostUntil = max(l.lostUntil, w.now+long)
				w.net.cut(a, b, oneWay)
				w.after(long, func() { w.net.heal(a, b) })
			}
		}
	}
}

// strike often loses a location just after it has decided on members, when the fewest others know of that.
func (w *world) strike(s *site) {
	rng := &w.answers.rng
	if w.healed || w.cfg.Large() || !w.answers.strikes || !rng.chance(30) {
		return
	}
	long := rng.between(failoverAfter*200, failoverAfter*2000)
	w.after(rng.between(0, 50_000), func() {
		switch {
		case w.healed || !s.up:
		case rng.chance(30):
			w.crash(s, long)
		default:
			w.separate([]*site{s}, rng.chance(30), long)
		}
	})
}

// sample is what the anchor had applied at one time.
type sample struct {
	at     int64
	vector clock.Vector
}

// measureBacklog notes at the anchor how far stability lags, and how long the logs are.
func (s *site) measureBacklog() {
	w, stable, members := s.w, s.core.Stable(), s.core.Members()
	isPending := func(row clock.Row) bool {
		m, _ := members.ByOrigin(row.Origin)
		return m.Closed.IsZero() && stable.At(row.Origin) < row.Time
	}
	a := &w.answers
	a.unstable = append(a.unstable, sample{w.now, store{s}.Progress().Vector.Clone()})
	for len(a.unstable) > 0 && !slices.ContainsFunc(a.unstable[0].vector, isPending) {
		a.unstable = a.unstable[1:]
	}
	if len(a.unstable) > 0 {
		w.count.StableLagMs = max(w.count.StableLagMs, uint64(w.now-a.unstable[0].at)/1000)
	}
	if w.count.FailoverChecks%10 == 0 {
		w.count.LogRecords = max(w.count.LogRecords, uint64(s.count(layout.NewKeys(fabricNumber).Space(nil, layout.Log), nil)))
	}
}
