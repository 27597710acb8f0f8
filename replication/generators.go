package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// This file compresses causal dependencies on the wire. Each location writes its own log, and each entry carries a version vector,
// which grows with the number of locations. Most of it is often redundant: if entry c depends on b, and b on a hundred others, c
// need only name b. The few entries whose dependencies imply the rest are c's generators, and an entry that names only those is
// compact (codec.CompactBatch). A receiver waits until it has applied the generators, and then expands c by merging their vectors.
// It finds those in a cache, or else in the logs on disk. If that fails, or needs the disk too often, it requests c again in full.
//
// Entries are compacted only in a fabric that is too large for a full mesh, where locations relay each other's logs. The writer
// compacts its new entries, and relays forward them unchanged. Entries read from disk, for backlogs and repairs, are sent in full.
//
// Below, m is this location's replication state machine, and o is its state for one location's log. A clock.Row, one element of a
// version vector, identifies an entry by its log and timestamp.

const (
	generatorWindow     = 3000 // milliseconds for which entries are likely to be named as generators
	maxCompactEntries   = 256  // entries in a compact batch; in a longer one they share dependencies anyway
	maxLookupsPerSecond = 200  // log lookups per second; each decodes up to 64 records and slows a lagging location further
	rowBytes            = 16   // memory per vector row
)

// recentDeps holds the dependencies of the last entries of a log, without gaps.
type recentDeps struct {
	runs []depsRun
	upTo clock.Time // the last entry
}

// depsRun is a run of consecutive entries with the same dependencies.
type depsRun struct {
	from clock.Time // the first entry
	past codec.Past // the dependencies
}

// at returns the dependencies of the entry at t.
func (r *recentDeps) at(t clock.Time) (codec.Past, bool) {
	if len(r.runs) == 0 || t < r.runs[0].from || t > r.upTo {
		return codec.Past{}, false
	}
	i, exact := slices.BinarySearchFunc(r.runs, t, func(run depsRun, t clock.Time) int { return cmp.Compare(run.from, t) })
	if !exact {
		i--
	}
	return r.runs[i].past, true
}

// remember caches the dependencies of the next entry of a log. While the size of the cache
// (m.remembered) exceeds half of Config.InboxBytes, each new run evicts up to two old ones.
func remember(m *Machine, o *origin, e *codec.Entry) {
	r := &o.recent
	followsGap := e.Prev != r.upTo
	if followsGap && len(r.runs) > 0 {
		forgetRuns(m, r, len(r.runs)-1)
		r.runs = r.runs[:0]
	}
	r.upTo = e.Stamp.Time
	if n := len(r.runs); n > 0 {
		last := &r.runs[n-1].past
		if same(last.Deps, e.Deps) && last.System == e.System {
			return
		}
		// The newest run of each log is not counted, so count the one that is being succeeded.
		m.remembered += rowBytes * len(last.Deps)
	}
	r.runs = append(r.runs, depsRun{e.Stamp.Time, e.Past()})
	if m.remembered > m.cfg.InboxBytes/2 {
		forgetRuns(m, r, min(2, len(r.runs)-1))
	}
}

// forgetRuns evicts the n oldest runs. Callers always keep the newest.
func forgetRuns(m *Machine, r *recentDeps, n int) {
	for i := range n {
		m.remembered -= rowBytes * len(r.runs[i].past.Deps)
	}
	clear(r.runs[:n])
	r.runs = r.runs[n:]
}

// forgetDeps trims the cache. Once all locations have an entry (it is stable), no future entry names an earlier one of that log,
// so those are evicted. A lagging location can delay that, so if memory runs short, entries are evicted by age as well.
func forgetDeps(m *Machine) {
	var cutoff clock.Time
	if m.remembered > m.cfg.InboxBytes/4 {
		cutoff = clock.TimeOf(m.now.Wall - generatorWindow)
	}
	for i := 0; i < len(m.origins) && m.remembered > 0; i++ {
		r, n := &m.origins[i].recent, 0
		for n+1 < len(r.runs) && r.runs[n+1].from <= max(cutoff, m.assess.stable.At(m.ids[i])) {
			n++
		}
		forgetRuns(m, r, n)
	}
}

// cachedDeps returns the dependencies of an entry if they are in memory.
func cachedDeps(m *Machine, entry clock.Row) (clock.Vector, bool) {
	o := m.known(entry.Origin)
	if o == nil {
		return nil, false
	}
	past, ok := o.recent.at(entry.Time)
	return past.Deps, ok
}

// lookupDeps returns the dependencies of an applied entry, from memory or from the log.
func lookupDeps(m *Machine, entry clock.Row) (clock.Vector, bool) {
	if deps, ok := cachedDeps(m, entry); ok {
		return deps, true
	}
	if m.now.Mono-m.lookupsAt >= 1000 {
		m.lookups, m.lookupsAt = 0, m.now.Mono
	}
	if m.lookups++; m.lookups > maxLookupsPerSecond {
		return nil, false
	}
	past, err := m.store.Past(entry.Origin, entry.Time)
	return past.Deps, err == nil
}

// usesGenerators reports whether entries are compacted. Locations in one process use no network,
// so compaction would only cost processor time.
func usesGenerators(m *Machine) bool { return sparse(m) && !m.cfg.OneProcess }

// readsGenerators reports whether a peer accepts compact entries. It must have sent the list
// of logs that it wants from here (p.out.version numbers those lists). A peer that has sent none assumes a full mesh.
func readsGenerators(m *Machine, p *peer) bool {
	return usesGenerators(m) && p.out.version != 0
}

// compactOwn returns the compact form of data, the newest batch of this location's log, or data itself if it is too long or cannot
// be decoded. after is the timestamp of the entry before the batch.
func compactOwn(m *Machine, after clock.Time, data []byte) []byte {
	if _, _, entries, err := codec.BatchHead(data); err != nil || entries > maxCompactEntries {
		return data
	}
	o := m.origin(m.cfg.Self)
	past, ok := o.recent.at(after)
	if !ok {
		var err error
		if past, err = m.store.Past(o.id, after); err != nil {
			return data
		}
	}
	b, err := codec.DecodeBatch(data, past)
	if err != nil {
		return data // the receiver reports the malformed batch
	}
	for i := range b.Entries {
		if e := &b.Entries[i]; e.Stamp.Time > o.recent.upTo {
			remember(m, o, e)
		}
	}
	return codec.CompactBatch(&b, past, func(entry clock.Row) (clock.Vector, bool) { return cachedDeps(m, entry) })
}

// decodeAhead decodes the dependencies of received entries that wait to be applied, which are in the last o.coded batches of
// o.queue. It returns false if an entry is malformed.
//
// Each vector is delta-encoded against that of the previous entry (o.past). So decoding pauses at a compact entry, whose vector is
// incomplete, and o.partial is set until expand completes it.
func decodeAhead(m *Machine, o *origin) bool {
	for o.coded > 0 && !o.partial {
		batch := o.queue[len(o.queue)-o.coded]
		e, coded := &batch.entries[batch.decoded], &batch.coded[batch.decoded]
		if err := m.cfg.Decoded.decode(m.cfg.Fabric, coded, e, o.past); err != nil {
			m.alarm(AlarmMalformed, batch.from, o.id, "batch: "+err.Error())
			refetch(m, o, batch)
			return false
		}
		if o.state == member.Joined {
			// The writer is an active member, so e will be applied. Record what it needs from the logs of departing members.
			m.needs(e.Deps)
		}
		if o.partial = coded.Generators(); !o.partial {
			o.markDecoded(batch)
		}
	}
	return true
}

// refetch drops the queued entries of a log because the received batch cannot be decoded. It marks the log as having a gap
// and records the batch's sender, so that the entries are requested again.
func refetch(m *Machine, o *origin, batch *lot) {
	o.gap, o.beyond = true, pastGap{last: o.tail, from: m.peer(batch.from)}
	m.restless = true // makes m look for missing entries
	m.count.Dropped++
	m.drop(o)
}

// markDecoded records that the next entry of the received batch has all its dependencies.
func (o *origin) markDecoded(batch *lot) {
	o.past, o.partial = batch.entries[batch.decoded].Past(), false
	if batch.decoded++; batch.decoded == len(batch.entries) {
		o.coded, batch.coded = o.coded-1, nil
	}
}

// expand completes the dependencies of the first queued entry, whose generators are applied.
// If it cannot, it refetches the log.
func expand(m *Machine, o *origin) bool {
	batch := o.queue[0]
	alreadyComplete := batch.next < batch.decoded
	if alreadyComplete {
		return true
	}
	if !codec.Expand(o.past.Deps, batch.head().Deps, func(entry clock.Row) (clock.Vector, bool) { return lookupDeps(m, entry) }) {
		refetch(m, o, batch)
		return false
	}
	o.markDecoded(batch)
	m.count.Expanded++
	return true
}
