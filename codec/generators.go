package codec

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Among hundreds of locations most rows of the dependencies move from one entry of a log to the next. Nearly all of them follow from a few:
// an entry that had seen another one had seen all that the other had. These few are its generators. A compact entry moves only their rows, and
// the receiver, which has applied the generators by then, adds what they had seen. Rows that come or go are always named.

// mostGenerators bounds the work of a receiver, which reads a vector for each. An entry has more when locations are far behind each other.
const mostGenerators = 48

// SeenBy gives the dependencies of an entry, false when they are not known.
type SeenBy func(entry clock.Row) (clock.Vector, bool)

// CompactBatch is the wire form of a decoded batch in which entries name their generators; past is that of the entry at After. An entry
// stays as it is when its generators are many or all that moved, or when seenBy does not know one of them.
func CompactBatch(b *Batch, past Past, seenBy SeenBy) []byte {
	dst := appendBatchHead(nil, b.Origin, b.After, len(b.Entries))
	dst = AppendUint32(dst, b.Entries[0].Chain)
	for i := range b.Entries {
		e := &b.Entries[i]
		flags, rows := byte(0), e.Deps
		if e.Strippable {
			flags |= entryStrippable
		}
		if e.System != past.System {
			flags |= flagSystem
		}
		if !e.Deps.Equal(past.Deps) {
			flags |= flagDeps
			if few, ok := generators(past.Deps, e.Deps, seenBy); ok {
				flags, rows = flags|entryGenerators, few
			}
		}
		dst = appendApart(append(dst, flags), e.Prev, e.Stamp.Time, false)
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

// generators gives now with the rows set back to was that follow from the others. False when there are none, or when Expand would not give now.
func generators(was, now clock.Vector, seenBy SeenBy) (clock.Vector, bool) {
	few := now.Clone()
	var risen []int
	eachRisen(was, now, func(i int, old clock.Time) { risen, few[i].Time = append(risen, i), old })
	if len(risen) < 2 {
		return nil, false
	}
	// An entry has seen earlier ones only, so the newest of those that are left is a generator.
	slices.SortFunc(risen, func(a, b int) int { return -cmp.Compare(now[a].Time, now[b].Time) })
	rebuilt, named := few.Clone(), 0
	for _, i := range risen {
		if rebuilt[i].Time >= now[i].Time {
			continue
		}
		seen, ok := seenBy(now[i])
		if !ok || named == mostGenerators {
			return nil, false
		}
		few[i], rebuilt[i] = now[i], now[i]
		raiseRows(rebuilt, seen)
		named++
	}
	return few, named < len(risen) && rebuilt.Equal(now)
}

// Expand completes the dependencies of a compact entry in place: few is what Coded.Decode gave, was those of the entry before it. False when
// seenBy does not know a generator; few is of no use then.
func Expand(was, few clock.Vector, seenBy SeenBy) bool {
	named := make([]clock.Row, 0, mostGenerators)
	eachRisen(was, few, func(i int, _ clock.Time) { named = append(named, few[i]) })
	for _, entry := range named {
		seen, ok := seenBy(entry)
		if !ok {
			return false
		}
		raiseRows(few, seen)
	}
	return true
}

// eachRisen visits the rows of now that was has, too, with an earlier time.
func eachRisen(was, now clock.Vector, visit func(i int, old clock.Time)) {
	j := 0
	for i, row := range now {
		for j < len(was) && was[j].Origin < row.Origin {
			j++
		}
		if j < len(was) && was[j].Origin == row.Origin && was[j].Time < row.Time {
			visit(i, was[j].Time)
		}
	}
}

// raiseRows raises the rows of v to those of w in place. It adds none.
func raiseRows(v, w clock.Vector) {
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
