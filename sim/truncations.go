package sim

import "github.com/selvedge-db/selvedge/fabric"

// limitTruncations makes two locations in three defer truncations. One of those has feeds deliver the removals in parts.
func (s *site) limitTruncations(limits *fabric.Limits) {
	if !s.w.cfg.truncations || s.index%3 == 2 {
		return
	}
	limits.TruncateDocs = 1
	if s.index%3 == 1 {
		limits.TruncateBytes = 1
	}
}

// truncateOften truncates collections with indexes, CRDT fields and expiry, sometimes at two locations at once.
func (w *world) truncateOften(rng random) {
	w.after(rng.between(200_000, 3_000_000), func() {
		if w.healed {
			return
		}
		name := pick(&rng, []string{"plain", "docs", "late"})
		for range 1 + rng.below(2) {
			if list := w.serving(); len(list) > 0 {
				pick(&rng, list).truncate(name)
			}
		}
		w.truncateOften(rng)
	})
}
