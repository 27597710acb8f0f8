package fabric

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// A client writes in Paris, and its next request lands in Tokyo. For causal consistency, Tokyo must first catch up with what the client
// has seen. So the client's session token carries a version vector. Each element (clock.Row) has a replica id (Origin) and the time up
// to which the client has seen that replica's log.
//
// Some writes never arrive: Paris may be evicted before it has replicated them. This file waits for the writes that can still come, and
// reports those that are lost.

// RecallResult says which of the writes that a session has seen still exist, and which were lost.
type RecallResult struct {
	// Seen is the part of the session's version vector that still exists. It goes into the session's next token.
	Seen clock.Vector
	// Lost names the locations whose entries the session has seen, but an eviction or a restore has discarded.
	Lost []string
	// missing is a row of the vector (an origin and a time) that this location has not applied and may still receive, or zero.
	missing clock.Row
}

// Recall compares a session's vector with the durable local state, without waiting.
//
// A row of the vector can be ahead of this location for four reasons:
//   - Its log entry is in transit. The session waits.
//   - Its location has left or was evicted (member.Closed), and that log ends before the entry. The entry is reported as lost.
//   - The row predates the fabric, which was dropped and created again. The row is ignored.
//   - The entries of all locations are applied beyond the row's time (Fabric.Watermark), so the entry cannot arrive. It belongs
//     to an earlier fabric, or to a member that is missing from a restored backup.
func (c *Core) Recall(v clock.Vector) RecallResult {
	watermark := c.state.Load().watermark // read first, so that the vector below covers it
	durable := c.durable.Load()
	if durable.vector.Dominates(v) {
		return RecallResult{Seen: v}
	}
	local := withClosed(durable.vector, durable.members, true) // adds the final log positions of former members
	if local.Dominates(v) {
		return RecallResult{Seen: v}
	}
	out := RecallResult{Seen: make(clock.Vector, 0, len(v))}
	for _, row := range v {
		m, known := durable.members.ByOrigin(row.Origin)
		joinedAt, departed := m.Incarnation, m.State == member.Closed
		switch appliedUpTo := local.At(row.Origin); {
		case appliedUpTo >= row.Time:
			out.Seen = append(out.Seen, row)
		case row.Time < durable.members.Created().Time: // the row predates the fabric
		case known && row.Time < joinedAt, !known && row.Time <= watermark:
			// The row predates the replica's join, or names an unknown replica whose join would have arrived by now.
			out.Lost = append(out.Lost, nameOf(durable.members, row.Origin))
		case departed && !canReportLoss(durable.members, row, watermark):
			// The entry is lost, but the session must still wait. With many replicas, a token saves room by letting an entry
			// stand for its causal dependencies too (see Frontier), and those can still arrive.
			out.Seen, out.missing = append(out.Seen, row), row
		case departed:
			out.Lost = append(out.Lost, nameOf(durable.members, row.Origin))
			if appliedUpTo > 0 {
				out.Seen = append(out.Seen, clock.Row{Origin: row.Origin, Time: appliedUpTo})
			}
		case row.Time > watermark: // in transit
			out.Seen, out.missing = append(out.Seen, row), row
		}
	}
	return out
}

// Recall calls Core.Recall on the fabric's current state machine. Installing a snapshot replaces that Core.
func (f *Fabric) Recall(v clock.Vector) RecallResult { return f.Core().Recall(v) }

// Watermark returns the time up to which every entry of every location is applied here.
func (f *Fabric) Watermark() clock.Time { return f.Core().state.Load().watermark }

// Membership returns this location's replica id and the table of the fabric's replicas, as far as they are durable.
func (f *Fabric) Membership() (self clock.Origin, members member.Table) {
	durable := f.Core().durable.Load()
	return durable.self, durable.members
}

func nameOf(members member.Table, o clock.Origin) string {
	if m, ok := members.ByOrigin(o); ok {
		return m.Name
	}
	return o.String()
}

// Await waits until this location has everything that a session has seen and that still exists.
func (f *Fabric) Await(ctx context.Context, v clock.Vector) error {
	_, err := f.Resume(ctx, v)
	return err
}

// Resume is Await for callers that need the result for the session's next token. After a timeout the error names the location whose
// entries are missing, and the result describes that moment.
func (f *Fabric) Resume(ctx context.Context, v clock.Vector) (RecallResult, error) {
	var r RecallResult
	for {
		stateChanged := f.pipeline.changed.wait()
		core := f.Core()
		if !isInTransit(r.missing, core) {
			r = core.Recall(v)
		}
		if r.missing.Origin == 0 {
			return r, nil
		}
		if err := f.Failure(); err != nil {
			return r, err
		}
		f.pipeline.markActive() // the watermark does not advance while the fabric is idle
		select {
		case <-stateChanged:
		case <-core.retired.done: // the core was replaced, or the fabric was closed
			if err := f.pipeline.gate.closed(); err != nil {
				return r, err
			}
		case <-ctx.Done():
			if r = f.Recall(v); r.missing.Origin == 0 {
				return r, nil
			}
			return r, timedOut(ctx, f.Core().durable.Load().describeLag(r.missing))
		}
	}
}

// isInTransit reports whether Recall would certainly find a row missing. Every group commit wakes all waiting sessions, and this saves them the
// comparison of whole vectors.
func isInTransit(row clock.Row, c *Core) bool {
	if row.Time <= c.state.Load().watermark {
		return false
	}
	durable := c.durable.Load()
	m, known := durable.members.ByOrigin(row.Origin)
	return known && m.State == member.Joined && row.Time >= max(m.Incarnation, durable.members.Created().Time) && row.Time > durable.vector.At(row.Origin)
}

func (d *durableState) describeLag(missing clock.Row) string {
	text := fmt.Sprintf("the session has seen location %s up to %s, but this location has its writes only up to %s", nameOf(d.members, missing.Origin), missing.Time,
		d.vector.At(missing.Origin))
	if d.members.StateOf(missing.Origin) == member.Evicting {
		text += "; that location is being evicted, and it is not yet known whether another location has the missing writes"
	}
	return text
}
