package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// This file injects faults into the simulation (planet) of a geo-partitioned database: a parent fabric and its regions, child
// fabrics that only some locations replicate. Each fabric is simulated separately, as a world in p.scopes, and each of its replicas
// is a site. A real location hosts several of these replicas, so a partition, crash or eviction must hit all of them.
// Times are microseconds of virtual time.

// regionalFaults lists the available faults. "repeat" duplicates messages, "cut" is a network partition,
// "slow" delays one direction of a link, and "anchor" moves the role of membership coordinator to another location.
func regionalFaults() []string {
	return []string{"loss", "repeat", "reorder", "cut", "slow", "crash", "evict", "anchor"}
}

// hasFault reports whether a fault is configured and fault injection has not ended.
func (p *planet) hasFault(name string) bool {
	return !p.healed && slices.Contains(p.cfg.faults(), name)
}

// planFaults sets the error rates of the network, and schedules each other configured fault to recur at random intervals.
func (p *planet) planFaults() {
	percent := func(fault string, rate float64) float64 {
		if p.hasFault(fault) {
			return rate
		}
		return 0
	}
	for _, w := range p.scopes {
		w.net.loss, w.net.repeat, w.net.reorder = percent("loss", 1), percent("repeat", 1), percent("reorder", 2)
	}
	plan := func(fault string, meanInterval int64, run func(location string)) {
		if p.hasFault(fault) {
			p.repeatUntilHealed(meanInterval, func() { run(pick(&p.rng, p.parent.sites).name) })
		}
	}
	plan("cut", 5_000_000, func(location string) { p.isolate(location, p.rng.between(100_000, 2_000_000)) })
	plan("slow", 5_000_000, func(string) { pick(&p.rng, p.scopes).slowSome(&p.rng) })
	plan("crash", 6_000_000, p.crash)
	plan("evict", 8_000_000, func(location string) { p.evict(location, p.rng.between(0, 1_000_000)) })
	plan("anchor", 15_000_000, func(string) { pick(&p.rng, p.scopes).moveAnchor(&p.rng) })
}

// sitesAt lists a location's replicas, one for each fabric that it holds.
func (p *planet) sitesAt(location string) (sites []*site) {
	for _, w := range p.scopes {
		if s := w.siteNamed(location); s != nil {
			sites = append(sites, s)
		}
	}
	return sites
}

func (p *planet) isolate(location string, durationMicros int64) {
	for _, s := range p.sitesAt(location) {
		s.w.isolate(s, durationMicros)
	}
}

func (p *planet) crash(location string) {
	down := p.rng.between(100_000, 1_500_000)
	for _, s := range p.sitesAt(location) {
		if s.up {
			s.w.crash(s, down)
		}
	}
}

// evict partitions a location from the network and evicts it from all its fabrics. The location keeps writing, and rejoins when
// the partition heals. Its regions are isolated lag microseconds after the parent, so they can keep changes that the parent
// loses. evict reports whether the eviction has begun.
func (p *planet) evict(location string, lag int64) bool {
	sites := p.sitesAt(location)
	// Do not evict a membership coordinator, or while a replica of the fabric is unavailable, or the same replica twice.
	blocksEviction := func(s *site) bool {
		return s == s.w.anchor() || len(s.w.serving()) < len(s.w.sites) || s.w.evicted(s.self)
	}
	if !p.hasFault("evict") || p.pendingEvictions > 0 || slices.ContainsFunc(sites, blocksEviction) {
		return false
	}
	isolationTime := p.rng.between(2_500_000, 6_000_000)
	for _, s := range sites {
		p.pendingEvictions++
		if s.w == p.parent || lag == 0 {
			s.w.isolate(s, lag+isolationTime)
		} else {
			p.after(lag, func() { s.w.isolate(s, isolationTime) })
		}
		replicaID := s.self
		done := func() {
			p.pendingEvictions--
			p.reconnect(s, replicaID)
		}
		p.after(lag+300_000, func() { s.w.evict(s, replicaID, done) })
	}
	return true
}

// reconnect keeps resetting a connection of an evicted location until the location learns of its eviction. Peers send that notice
// once per connection. The simulated network can drop it silently, whereas a real connection would break and be opened again.
func (p *planet) reconnect(s *site, evicted clock.Origin) {
	p.after(5_000_000, func() {
		if s.self != evicted || s.state.dead { // it has given up the evicted replica ID, or is gone for good
			return
		}
		if anchor := s.w.anchor(); !s.w.net.link(anchor.index, s.index).cut {
			s.w.net.renew(anchor, s)
		}
		p.reconnect(s, evicted)
	})
}

// send carries an RPC or its reply between replicas of different fabrics. It may be lost, or arrive again much later.
func (p *planet) send(from, to *site, arrive func()) {
	deliver := func() {
		// Production acts only on durable state, so drop the message if the receiver is unavailable or has unsynced commits.
		if p.isIdle(to) {
			arrive()
		}
	}
	p.parent.net.transmit(p.parent.siteNamed(from.name), p.parent.siteNamed(to.name), func() {
		deliver()
		if p.hasFault("repeat") && p.rng.chance(20) {
			p.after(p.rng.between(0, 4_000_000), deliver)
		}
	})
}
