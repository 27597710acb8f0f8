package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Simulations with many locations are slow: every location applies every commit, and every subscriber polls one stream partition
// per location. Such a run therefore starts its workers (stream consumers and streaming queries) at only a few locations.

const (
	maxSmallRunLocations = 32 // a run with more locations is Large
	largeRunWorkers      = 4  // locations with workers, besides the one that joins
	largeRunPauseFactor  = 4  // workers pause this many times longer in a Large run
)

// Large reports whether the run has so many locations that only a few of them run workers, if Config.Global enables those.
func (c Config) Large() bool { return c.Locations > maxSmallRunLocations }

func (c Config) runsWorkers(s *site) bool {
	return c.Global && (!c.Large() || s.index >= c.Locations-largeRunWorkers)
}

// nextPause returns the microseconds until the subscriber acts again.
func (k *subscriber) nextPause() int64 {
	pause := k.rng.between(50_000, 300_000)
	if k.site.w.cfg.Large() {
		return pause * largeRunPauseFactor
	}
	return pause
}

// demandEscrow provokes a transfer of escrow. The stock of the simulated shop (counters.go) is a bounded counter: a location may sell
// only its own share (escrow), and must ask another for more. A Large run trades too rarely for that to happen by itself. So this
// restocks at one location and buys at another, which most likely has to ask.
func demandEscrow(rng *random, sites []*site) {
	const key, restock = "s0", 10
	if len(sites) == 0 {
		return
	}
	supplier := pick(rng, sites)
	buyers := slices.DeleteFunc(sites, func(s *site) bool {
		v := s.core.NewView(s.wall())
		defer func() { _ = v.Close() }()
		r, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		stock, _ := r.Value.Int64()
		return s == supplier || err != nil || stock <= 0
	})
	supplier.changeStock(key, restock)
	if len(buyers) > 0 {
		pick(rng, buyers).changeStock(key, -1)
	}
}
