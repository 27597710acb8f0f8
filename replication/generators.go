package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// With planned links new entries name their generators in place of all their dependencies (see codec.CompactBatch). The origin makes that form,
// and relays pass it on as it came. What is read from a disk, as backlogs and answers to pulls are, goes whole. A receiver completes an entry when
// it has applied the generators: from memory, else from its logs. If that fails or happens too often, it pulls the entry.

// GeneratorsLevel is the feature level since which a location reads entries that name their generators.
const GeneratorsLevel = 15

const (
	rememberFor = 3000 // milliseconds for which entries are likely to be named as generators
	mostCompact = 256  // entries of a batch that is made compact; in a longer one they share their dependencies anyway
	mostLookups = 200  // of dependencies in the logs, in a second. Each decodes up to 64 records, and a location that is behind would fall further behind
	rowBytes    = 16   // of a row of a vector in memory
)

// recentDeps are the dependencies of the last entries of a log, without gaps.
type recentDeps struct {
	runs []depsRun
	upTo clock.Time // the last entry
}

// depsRun is entries with the same dependencies, up to the next run.
type depsRun struct {
	from clock.Time
	past codec.Past
}

// at gives what an entry had seen.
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

// remember notes the dependencies of the next entry of a log. When half as much is remembered as may wait, the log gives up more than it adds.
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

// forgetRuns forgets the oldest runs, never the newest.
func forgetRuns(m *Machine, r *recentDeps, n int) {
	for i := range n {
		m.remembered -= rowBytes * len(r.runs[i].past.Deps)
	}
	clear(r.runs[:n])
	r.runs = r.runs[n:]
}

// forgetDeps forgets the dependencies of entries after which a later one is stable: nothing that is yet to come names them. While a member holds
// that up and memory runs short, old ones go, too.
func forgetDeps(m *Machine) {
	var old clock.Time
	if m.remembered > m.cfg.InboxBytes/4 {
		old = clock.TimeOf(m.now.Wall - rememberFor)
	}
	for i := 0; i < len(m.origins) && m.remembered > 0; i++ {
		r, n := &m.origins[i].recent, 0
		for n+1 < len(r.runs) && r.runs[n+1].from <= max(old, m.assess.stable.At(m.ids[i])) {
			n++
		}
		forgetRuns(m, r, n)
	}
}

// recalled gives the dependencies of an entry, if they are in memory.
func recalled(m *Machine, entry clock.Row) (clock.Vector, bool) {
	o := m.known(entry.Origin)
	if o == nil {
		return nil, false
	}
	past, ok := o.recent.at(entry.Time)
	return past.Deps, ok
}

// seenBy gives the dependencies of an entry that is applied here.
func seenBy(m *Machine, entry clock.Row) (clock.Vector, bool) {
	if deps, ok := recalled(m, entry); ok {
		return deps, true
	}
	if m.now.Mono-m.lookupsAt >= 1000 {
		m.lookups, m.lookupsAt = 0, m.now.Mono
	}
	if m.lookups++; m.lookups > mostLookups {
		return nil, false
	}
	past, err := m.store.Past(entry.Origin, entry.Time)
	return past.Deps, err == nil
}

// usesGenerators tells whether entries are made compact. Within one process that would save bytes, which cost nothing there, for processor time.
func usesGenerators(m *Machine) bool { return sparse(m) && !m.cfg.OneProcess }

// readsGenerators tells whether a peer may get compact entries. One that has never asked for logs takes the fabric for a full mesh.
func readsGenerators(m *Machine, p *peer) bool {
	return usesGenerators(m) && p.feature >= GeneratorsLevel && p.out.version != 0
}

// compactOwn gives the compact form of the newest batch of the own log, or the batch itself.
func compactOwn(m *Machine, after clock.Time, data []byte) []byte {
	if _, _, entries, err := codec.BatchHead(data); err != nil || entries > mostCompact {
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
	return codec.CompactBatch(&b, past, func(entry clock.Row) (clock.Vector, bool) { return recalled(m, entry) })
}

// decodeAhead gives waiting entries their dependencies, up to the first one that names generators. False when they cannot be read.
func decodeAhead(m *Machine, o *origin) bool {
	for o.coded > 0 && !o.partial {
		l := o.queue[len(o.queue)-o.coded]
		e, coded := &l.entries[l.decoded], &l.coded[l.decoded]
		if err := m.cfg.Decoded.decode(m.cfg.Fabric, coded, e, o.past); err != nil {
			m.alarm(AlarmMalformed, l.from, o.id, "batch: "+err.Error())
			askAgain(m, o, l)
			return false
		}
		if o.state == member.Joined {
			m.needs(e.Deps)
		}
		if o.partial = coded.Generators(); !o.partial {
			o.markDecoded(l)
		}
	}
	return true
}

// askAgain drops what waits of a log, of which a lot cannot be read, and has it pulled.
func askAgain(m *Machine, o *origin, l *lot) {
	o.gap, o.beyond, m.restless = true, beyond{o.tail, m.peer(l.from)}, true
	m.count.Dropped++
	m.drop(o)
}

// markDecoded notes that the next entry of a lot has all its dependencies.
func (o *origin) markDecoded(l *lot) {
	o.past, o.partial = l.entries[l.decoded].Past(), false
	if l.decoded++; l.decoded == len(l.entries) {
		o.coded, l.coded = o.coded-1, nil
	}
}

// expand completes the dependencies of the first waiting entry, whose generators are applied. When it cannot, the log is asked for again.
func expand(m *Machine, o *origin) bool {
	l := o.queue[0]
	if l.next < l.decoded {
		return true
	}
	if !codec.Expand(o.past.Deps, l.head().Deps, func(entry clock.Row) (clock.Vector, bool) { return seenBy(m, entry) }) {
		askAgain(m, o, l)
		return false
	}
	o.markDecoded(l)
	m.count.Expanded++
	return true
}
