package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// InsertPoints writes points of a time series, with one transaction per region.
type InsertPoints struct {
	Collection string
	Series     []value.Value // each has the fields that name a series, and its times and values as arrays
	Sync       api.Sync
}

// Name implements Command.
func (InsertPoints) Name() string { return "insert-points" }

// Address implements Command.
func (p InsertPoints) Address() Address {
	return Address{Operation: "insertPoints", Target: api.Target{Collection: p.Collection}}
}

// Run implements Command.
func (p InsertPoints) Run(ctx context.Context, s *api.Service, c *api.Call) (api.PointsReply, error) {
	return s.WriteColumnDocuments(ctx, c, p.Collection, p.Series, p.Sync)
}

// Split implements Splitter.
func (p InsertPoints) Split(rows *api.PlacedRows) ([]Part[InsertPoints, api.PointsReply], error) {
	parts := byRegion[InsertPoints, api.PointsReply](p.Series, itemLocator(rows, Insert), func(series []value.Value) InsertPoints {
		part := p
		part.Series = series
		return part
	})
	return parts, admitParts(rows, parts)
}

// Merge implements Splitter. The revision is the highest of the regions.
func (InsertPoints) Merge(_ *api.PlacedRows, parts []Part[InsertPoints, api.PointsReply]) (total api.PointsReply, _ error) {
	for i := range parts {
		total.Points += parts[i].Result.Points
		total.Rev = max(total.Rev, parts[i].Result.Rev)
	}
	return total, combinedError(parts)
}

// Code implements Command.
func (p InsertPoints) Code(c *Coder) InsertPoints {
	c.String(&p.Collection)
	Slice(c, &p.Series, (*Coder).Value)
	Int(c, &p.Sync)
	return p
}

// CodeResult implements Command.
func (InsertPoints) CodeResult(c *Coder, r *api.PointsReply) {
	Int(c, &r.Points)
	c.String(&r.Rev)
}
