package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Every location applies every commit, and every subscriber polls a partition for each location. A large planet therefore runs its
// workers at a few locations, and plans the transfer of escrow that its few random trades would not reach.

const (
	maxSmallPlanet = 32 // locations
	largeWorkers   = 4  // locations with workers, besides the one that joins
	largeSlowdown  = 4  // factor on the pauses of workers
)

// Large reports whether the planet has so many locations that only a few of them run the workers of Global.
func (c Config) Large() bool { return c.Locations > maxSmallPlanet }

func (c Config) runsWorkers(s *site) bool {
	return c.Global && (!c.Large() || s.index >= c.Locations-largeWorkers)
}

// nextPause returns the microseconds until the subscriber's next turn.
func (k *subscriber) nextPause() int64 {
	pause := k.rng.between(50_000, 300_000)
	if k.s.w.cfg.Large() {
		return pause * largeSlowdown
	}
	return pause
}

// demandEscrow buys at a location that sees a stock, whose rights are most likely elsewhere, and restocks at another.
func demandEscrow(rng *random, list []*site) {
	const key, restock = "s0", 10
	if len(list) == 0 {
		return
	}
	supplier := pick(rng, list)
	buyers := slices.DeleteFunc(list, func(s *site) bool {
		v := s.core.NewView(s.wall())
		defer func() { _ = v.Close() }()
		r, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		stock, _ := r.Value.Int64()
		return s == supplier || err != nil || stock <= 0
	})
	supplier.trade(key, restock)
	if len(buyers) > 0 {
		pick(rng, buyers).trade(key, -1)
	}
}
