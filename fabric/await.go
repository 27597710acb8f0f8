package fabric

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Recalled is what a location makes of a session's vector.
type Recalled struct {
	// Seen is the part of the vector that still exists, for the next token of the session.
	Seen clock.Vector
	// Lost names the locations of whose log the session has seen more than was left when their incarnation was closed, or
	// when the fabric was restored from a backup.
	Lost []string
	// missing is a row that this location has not applied and may still receive; zero when there is none.
	missing clock.Row
}

// Recall compares a session's vector with what is durable here, without waiting.
//
// A row that is not applied here can have four reasons. Its entry is on its way: then the session waits. Its incarnation
// was closed with an earlier end: the entry is gone for good, and is reported as lost. The row is older than the fabric,
// which was dropped and created again: it means nothing here. Or the watermark has passed it, so that no such entry can
// arrive any more: then it is of an earlier fabric too, or of an incarnation that a backup does not know.
func (c *Core) Recall(v clock.Vector) Recalled {
	watermark := c.state.Load().watermark // first: what was durable then is in the vector that is read next
	durable := c.durable.Load()
	if durable.vector.Dominates(v) {
		return Recalled{Seen: v}
	}
	here := withClosed(durable.vector, durable.members, true)
	if here.Dominates(v) {
		return Recalled{Seen: v}
	}
	out := Recalled{Seen: make(clock.Vector, 0, len(v))}
	for _, row := range v {
		m, known := durable.members.ByOrigin(row.Origin)
		switch left := here.At(row.Origin); {
		case left >= row.Time:
			out.Seen = append(out.Seen, row)
		case row.Time < durable.members.Created().Time:
		case known && row.Time < m.Incarnation, !known && row.Time <= watermark:
			out.Lost = append(out.Lost, nameOf(durable.members, row.Origin))
		case m.State == member.Closed && !mayBeLost(durable.members, row, watermark):
			out.Seen, out.missing = append(out.Seen, row), row
		case m.State == member.Closed:
			out.Lost = append(out.Lost, nameOf(durable.members, row.Origin))
			if left > 0 {
				out.Seen = append(out.Seen, clock.Row{Origin: row.Origin, Time: left})
			}
		case row.Time > watermark:
			out.Seen, out.missing = append(out.Seen, row), row
		}
	}
	return out
}

// Recall is that of the core.
func (f *Fabric) Recall(v clock.Vector) Recalled { return f.Core().Recall(v) }

// WatermarkOf is the time up to which every entry of every location is applied here.
func WatermarkOf(f *Fabric) clock.Time { return f.Core().state.Load().watermark }

// Standing tells who this location is and who takes part in the fabric, as is on disk.
func Standing(f *Fabric) (self clock.Origin, members member.Table) {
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

// Resume is Await for callers that go on with the session. A timeout names the location whose entries are missing; what is
// returned with it is as of then.
func (f *Fabric) Resume(ctx context.Context, v clock.Vector) (Recalled, error) {
	for {
		wake := f.pipeline.changed.wait()
		core := f.Core()
		r := core.Recall(v)
		if r.missing.Origin == 0 {
			return r, nil
		}
		if err := f.Failure(); err != nil {
			return r, err
		}
		f.pipeline.stir() // or no time might be vouched for
		select {
		case <-wake:
		case <-core.retired.done:
			if err := f.pipeline.gate.closed(); err != nil {
				return r, err
			}
		case <-ctx.Done():
			return r, timedOut(ctx, f.behind(r.missing))
		}
	}
}

func (f *Fabric) behind(missing clock.Row) string {
	durable := f.Core().durable.Load()
	text := fmt.Sprintf("the session has seen location %s up to %s, here it is known up to %s", nameOf(durable.members, missing.Origin), missing.Time,
		durable.vector.At(missing.Origin))
	if durable.members.StateOf(missing.Origin) == member.Evicting {
		text += "; that location is being evicted, and whether any other has the rest is not decided yet"
	}
	return text
}
