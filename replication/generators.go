package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// Each log entry carries its causal dependencies as a version vector. In a fabric that is too large for a full mesh, new
// entries instead name only their generators: the few entries whose dependencies imply the rest (see codec.CompactBatch). The
// author of a log produces that form and relays forward it unchanged. Entries read from disk, for backlogs and repairs, are
// sent in full. A receiver expands an entry once it has applied the generators, from memory or else from its logs. If that
// fails, or needs the logs too often, it requests (pulls) the entry in full.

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
	from clock.Time
	past codec.Past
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

// remember caches the dependencies of the next entry of o, the local state of one location's log. While the size of the cache
// (m.remembered) exceeds half of Config.InboxBytes, each new run evicts up to two old ones.
func remember(m *Machine, o *origin, e *codec.Entry) {
	r := &o.recent
	if e.Prev != r.upTo && len(r.runs) > 0 {
		forgetRuns(m, r, len(r.runs)-1)
		r.runs = r.runs[:0]
	}
	r.upTo = e.Stamp.Time
	if n := len(r.runs); n > 0 {
		last := &r.runs[n-1].past
		if same(last.Deps, e.Deps) && last.System == e.System {
			return
		}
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

// forgetDeps evicts the dependencies of entries that precede a stable entry (one that all members have), because no
// future entry names them. If a member holds back stability and memory runs short, it evicts
// by age as well.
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

// readsGenerators reports whether a peer accepts compact entries. A peer that has never sent
// a Follow message assumes a full mesh.
func readsGenerators(m *Machine, p *peer) bool {
	return usesGenerators(m) && p.feature >= feature.Generators && p.out.version != 0
}

// compactOwn returns the compact form of the newest local batch, or the batch itself.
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
		return data // the receiver raises the alarm
	}
	for i := range b.Entries {
		if e := &b.Entries[i]; e.Stamp.Time > o.recent.upTo {
			remember(m, o, e)
		}
	}
	return codec.CompactBatch(&b, past, func(entry clock.Row) (clock.Vector, bool) { return cachedDeps(m, entry) })
}

// decodeAhead decodes the dependencies of the received entries that wait in a log's queue of batches. The last o.coded batches
// are not fully decoded. Each entry is encoded relative to the previous one (o.past), so decoding stops at the first entry that
// names only generators, and o.partial is set until that entry is expanded. It returns false if an entry is malformed.
func decodeAhead(m *Machine, o *origin) bool {
	for o.coded > 0 && !o.partial {
		l := o.queue[len(o.queue)-o.coded]
		e, coded := &l.entries[l.decoded], &l.coded[l.decoded]
		if err := m.cfg.Decoded.decode(m.cfg.Fabric, coded, e, o.past); err != nil {
			m.alarm(AlarmMalformed, l.from, o.id, "batch: "+err.Error())
			refetch(m, o, l)
			return false
		}
		if o.state == member.Joined {
			m.needs(e.Deps) // records which entries of evicted members this one depends on
		}
		if o.partial = coded.Generators(); !o.partial {
			o.markDecoded(l)
		}
	}
	return true
}

// refetch drops the queued entries of a log because the received batch l cannot be decoded. It marks the log as having a gap
// and records the batch's sender, so that the entries are pulled again.
func refetch(m *Machine, o *origin, l *lot) {
	o.gap, o.beyond, m.restless = true, pastGap{o.tail, m.peer(l.from)}, true
	m.count.Dropped++
	m.drop(o)
}

// markDecoded records that the next entry of the received batch l has all its dependencies.
func (o *origin) markDecoded(l *lot) {
	o.past, o.partial = l.entries[l.decoded].Past(), false
	if l.decoded++; l.decoded == len(l.entries) {
		o.coded, l.coded = o.coded-1, nil
	}
}

// expand completes the dependencies of the first queued entry, whose generators are applied.
// If it cannot, it refetches the log.
func expand(m *Machine, o *origin) bool {
	l := o.queue[0]
	if l.next < l.decoded {
		return true
	}
	if !codec.Expand(o.past.Deps, l.head().Deps, func(entry clock.Row) (clock.Vector, bool) { return lookupDeps(m, entry) }) {
		refetch(m, o, l)
		return false
	}
	o.markDecoded(l)
	m.count.Expanded++
	return true
}
