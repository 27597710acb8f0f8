package session

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// A session token records which writes a client has seen, so that another location can wait for them before it serves a read. The
// token must stay small however many fabrics the client uses, so it loses precision in steps:
//
//   - Up to eight fabrics have a section each. A section is a version vector: each row holds a time for one origin (replica id).
//   - The rows of older fabrics move to a ninth section, the overflow. To tell fabrics apart there, the origin of a row is 24 bits
//     of its fabric's hash followed by 8 bits of the real origin.
//   - When the overflow is full, its oldest rows collapse into one time, the floor, stored under floorOrigin. A location then needs
//     all writes up to that time, whichever fabric the request uses.
//
// Older releases treat the overflow as the section of an unrelated fabric.
const (
	overflowFabric  = math.MaxUint64
	maxOverflowRows = 64
	originBits      = 8
	floorOrigin     = clock.Origin(1)
)

// overflowBase is the first origin of a fabric's rows in the overflow.
func overflowBase(fabric uint64) clock.Origin {
	return max(clock.Origin(fabric^fabric>>32)<<originBits, 1<<originBits)
}

// split separates the rows of one fabric from the sections of the others, and leaves room for a section of that fabric.
func split(all []section, fabric uint64) (own clock.Vector, others []section) {
	var overflow clock.Vector
	base := overflowBase(fabric)
	for _, t := range all {
		switch t.fabric {
		case fabric:
			own = own.Max(t.rows)
		case overflowFabric:
			for _, r := range t.rows {
				if r.Origin > base && r.Origin-base < 1<<originBits {
					own = own.Max(clock.VectorOf(clock.Row{Origin: r.Origin - base, Time: r.Time}))
				} else {
					overflow.Raise(r.Origin, r.Time)
				}
			}
		default:
			others = append(others, t)
		}
	}
	for ; len(others) >= maxFabrics; others = others[1:] {
		for _, r := range others[0].rows {
			if r.Origin < 1<<originBits {
				overflow.Raise(overflowBase(others[0].fabric)+r.Origin, r.Time)
			} else {
				overflow.Raise(floorOrigin, r.Time)
			}
		}
	}
	if len(overflow) > 0 {
		others = append(others, section{overflowFabric, collapse(overflow)})
	}
	return own, others
}

// collapse replaces the oldest rows with the floor if the overflow is too long.
func collapse(overflow clock.Vector) clock.Vector {
	if len(overflow) <= maxOverflowRows {
		return overflow
	}
	overflow, floor := newestRows(overflow, maxOverflowRows-1)
	overflow.Raise(floorOrigin, floor)
	return overflow
}

// newestRows keeps at most the n newest rows; there must be more than n. The
// floor is the newest time among the dropped rows.
func newestRows(rows clock.Vector, n int) (kept clock.Vector, floor clock.Time) {
	times := make([]clock.Time, len(rows))
	for i, r := range rows {
		times[i] = r.Time
	}
	slices.Sort(times)
	floor = times[len(times)-n-1]
	for _, r := range rows {
		if r.Time > floor {
			kept = append(kept, r)
		}
	}
	return kept, floor
}

// limitRows replaces the oldest rows of sections that are too long for a token by the floor.
func limitRows(all []section, limit int) []section {
	var floor clock.Time
	for i := range all {
		if len(all[i].rows) > limit {
			kept, dropped := newestRows(all[i].rows, limit)
			all[i].rows, floor = kept, max(floor, dropped)
		}
	}
	if floor == 0 {
		return all
	}
	return mergeSection(all, section{overflowFabric, clock.VectorOf(clock.Row{Origin: floorOrigin, Time: floor})})
}
