package codec

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Each log entry carries a version vector of its dependencies. A row of the vector is an origin (replica ID) and a time, which together
// name a log entry. Only the rows that changed since the previous entry are sent, but with hundreds of locations that is most of them.
//
// Dependencies are transitive: if an entry depends on A, and A on B and C, then A's row implies the other two. The few entries whose rows
// imply the other changes are called the entry's generators. A compact entry encodes only their rows. The receiver applies the generators
// before the entry, so it can add their dependencies. Rows that are added or removed are always encoded.

// maxGenerators bounds the work of a receiver, which reads one vector per generator. An entry exceeds it when locations lag far behind
// each other.
const maxGenerators = 48

// DepsLookup looks up the dependency vector of the log entry with a given origin and time. It returns false if that is unknown.
type DepsLookup func(entry clock.Row) (clock.Vector, bool)

// CompactBatch encodes a batch for the wire, with each entry's dependencies reduced to its generators. past has the dependencies of the
// preceding entry, b.After. An entry keeps its full dependencies if it has too many generators, if they save nothing, or if depsOf does not know one of
// them.
func CompactBatch(b *Batch, past Past, depsOf DepsLookup) []byte {
	dst := appendBatchHead(nil, b.Origin, b.After, len(b.Entries))
	dst = AppendUint32(dst, b.Entries[0].Chain) // the running hash of the log
	for i := range b.Entries {
		e := &b.Entries[i]
		flags, rows := byte(0), e.Deps
		if e.Strippable { // its payloads can be deleted from the log without breaking the running hash
			flags |= entryStrippable
		}
		// System is the writer's position in another log: its own in _system, the fabric that holds the cluster's metadata.
		if e.System != past.System {
			flags |= flagSystem
		}
		if !e.Deps.Equal(past.Deps) {
			flags |= flagDeps
			if reduced, ok := reduceToGenerators(past.Deps, e.Deps, depsOf); ok {
				flags, rows = flags|entryGenerators, reduced
			}
		}
		dst = appendApart(append(dst, flags), e.Prev, e.Stamp.Time, false) // delta-encodes the time
		if flags&flagSystem != 0 {
			dst = appendApart(dst, e.Stamp.Time, e.System, true)
		}
		if flags&flagDeps != 0 {
			dst = appendRows(dst, past.Deps, rows, e.Prev, e.Stamp.Time)
		}
		dst, past = AppendBytes(dst, e.Body), e.Past()
	}
	if len(b.Entries) > 1 {
		dst = AppendUint32(dst, b.Entries[len(b.Entries)-1].Chain)
	}
	return dst
}

// reduceToGenerators takes the previous vector and the current one. It returns a copy of the current one in which every row
// that other rows imply is reset to its previous value. It returns false if no row can be reset, or if Expand would not restore
// the current vector.
func reduceToGenerators(previous, current clock.Vector, depsOf DepsLookup) (clock.Vector, bool) {
	reduced := current.Clone()
	var advanced []int
	forEachAdvanced(previous, current, func(i int, old clock.Time) { advanced, reduced[i].Time = append(advanced, i), old })
	if len(advanced) < 2 {
		return nil, false
	}
	// An entry depends only on earlier entries, so the newest remaining one is a generator.
	slices.SortFunc(advanced, func(a, b int) int { return -cmp.Compare(current[a].Time, current[b].Time) })
	rebuilt, count := reduced.Clone(), 0
	for _, i := range advanced {
		if rebuilt[i].Time >= current[i].Time {
			continue
		}
		deps, ok := depsOf(current[i])
		if !ok || count == maxGenerators {
			return nil, false
		}
		reduced[i], rebuilt[i] = current[i], current[i]
		mergeMax(rebuilt, deps)
		count++
	}
	return reduced, count < len(advanced) && rebuilt.Equal(current)
}

// Expand completes the dependencies of a compact entry in place. reduced is the vector as decoded, and previous holds the
// dependencies of the previous entry. If depsOf does not know a generator, Expand returns false and leaves reduced invalid.
func Expand(previous, reduced clock.Vector, depsOf DepsLookup) bool {
	generatorRows := make([]clock.Row, 0, maxGenerators)
	forEachAdvanced(previous, reduced, func(i int, _ clock.Time) { generatorRows = append(generatorRows, reduced[i]) })
	for _, entry := range generatorRows {
		deps, ok := depsOf(entry)
		if !ok {
			return false
		}
		mergeMax(reduced, deps)
	}
	return true
}

// forEachAdvanced visits the rows whose time has risen between the previous vector and the current one.
func forEachAdvanced(previous, current clock.Vector, visit func(i int, old clock.Time)) {
	j := 0
	for i, row := range current {
		for j < len(previous) && previous[j].Origin < row.Origin {
			j++
		}
		if j < len(previous) && previous[j].Origin == row.Origin && previous[j].Time < row.Time {
			visit(i, previous[j].Time)
		}
	}
}

// mergeMax sets each row of v to the maximum of its times in v and w. It ignores origins that v lacks.
func mergeMax(v, w clock.Vector) {
	for i, j := 0, 0; i < len(v) && j < len(w); {
		switch a, b := &v[i], &w[j]; {
		case a.Origin == b.Origin:
			a.Time = max(a.Time, b.Time)
			i, j = i+1, j+1
		case a.Origin < b.Origin:
			i++
		default:
			j++
		}
	}
}
