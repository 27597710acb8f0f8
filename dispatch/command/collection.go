package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// Count counts the rows of a collection that the caller may read.
type Count struct {
	Collection string
	KeyValue   bool   // the collection must hold key-values
	Group      string // counts only the key-values of this group
	Figures    bool   // adds statistics; not for KeyValue or Group
}

// CountResult is the result of Count.
type CountResult struct {
	Count      int64
	Properties Properties        // nil for KeyValue or Group
	Indexes    int               // with Figures
	Points     *api.PointFigures // with Figures, of a time series
}

// Name implements Command.
func (Count) Name() string { return "count" }

// Address implements Command.
func (n Count) Address() Address {
	switch {
	case n.Group != "":
		return collectionAddress("countKeyValueGroup", n.Collection)
	case n.KeyValue:
		return collectionAddress("countKeyValues", n.Collection)
	case n.Figures:
		return collectionAddress("getCollectionFigures", n.Collection)
	}
	return collectionAddress("countDocuments", n.Collection)
}

func collectionAddress(operation, collection string) Address {
	return Address{Operation: operation, Target: api.Target{Collection: collection}}
}

// Run implements Command.
func (n Count) Run(ctx context.Context, s *api.Service, c *api.Call) (r CountResult, err error) {
	if n.Group != "" {
		r.Count, err = s.KVCountGroup(ctx, c, n.Collection, n.Group)
		return r, err
	}
	if n.KeyValue {
		r.Count, err = s.KVCount(ctx, c, n.Collection)
		return r, err
	}
	info, count, err := s.Count(ctx, c, n.Collection)
	if err != nil {
		return r, err
	}
	r.Count, r.Properties = count, PropertiesOf(&info)
	if n.Figures {
		r.Indexes = len(info.Indexes)
		r.Points, err = s.PointFigures(ctx, c, n.Collection)
	}
	return r, err
}

// Coordinate implements Coordinator.
func (n Count) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[Count, CountResult]) (total CountResult, _ error) {
	if err := checkGroup(ctx, rows, n.Group); err != nil {
		return total, err
	}
	parts, err := readEverywhere(ctx, rows, run, n)
	if err != nil {
		return total, err
	}
	for i := range parts {
		total.add(&parts[i].Result)
	}
	if total.Count, err = rows.ConfirmCount(ctx, total.Count, n.Group); err != nil || n.KeyValue || n.Group != "" {
		return total, err
	}
	info, err := rows.Describe(ctx)
	total.Properties = PropertiesOf(&info)
	if n.Figures {
		total.Indexes = len(info.Indexes) // all regions have the same
	}
	return total, err
}

func (r *CountResult) add(part *CountResult) {
	r.Count += part.Count
	if r.Points == nil {
		r.Points = part.Points
	} else if sum, p := r.Points, part.Points; p != nil {
		sum.Series += p.Series
		sum.Chunks += p.Chunks
		sum.Batches += p.Batches
		sum.Points += p.Points
		sum.ChunkBytes += p.ChunkBytes
		sum.RollupBytes += p.RollupBytes
		sum.ArrivedBytes += p.ArrivedBytes
		sum.OtherBytes += p.OtherBytes
	}
}

// Code implements Command.
func (n Count) Code(c *Coder) Count {
	c.Strings(&n.Collection, &n.Group)
	c.Bools(&n.KeyValue, &n.Figures)
	return n
}

// CodeResult implements Command.
func (Count) CodeResult(c *Coder, r *CountResult) {
	Int(c, &r.Count)
	codeProperties(c, &r.Properties)
	Int(c, &r.Indexes)
	Pointer(c, &r.Points, func(c *Coder, p *api.PointFigures) {
		for _, n := range []*int{&p.Series, &p.Chunks, &p.Batches} {
			Int(c, n)
		}
		for _, n := range []*int64{&p.Points, &p.ChunkBytes, &p.RollupBytes, &p.ArrivedBytes, &p.OtherBytes} {
			Int(c, n)
		}
	})
}

// Truncate removes all rows of a collection. Its result is nil for KeyValue or Group.
type Truncate struct {
	Collection string
	KeyValue   bool   // the collection must hold key-values
	Group      string // removes only the key-values of this group
}

// Name implements Command.
func (Truncate) Name() string { return "truncate" }

// Address implements Command.
func (t Truncate) Address() Address {
	if t.KeyValue || t.Group != "" {
		return collectionAddress("truncateKeyValues", t.Collection)
	}
	return collectionAddress("truncateCollection", t.Collection)
}

// Run implements Command.
func (t Truncate) Run(ctx context.Context, s *api.Service, c *api.Call) (Properties, error) {
	switch {
	case t.Group != "":
		return nil, s.KVTruncateGroup(ctx, c, t.Collection, t.Group)
	case t.KeyValue:
		return nil, s.KVTruncate(ctx, c, t.Collection)
	}
	info, err := s.Truncate(ctx, c, t.Collection)
	return PropertiesOf(&info), err
}

// Coordinate implements Coordinator.
func (t Truncate) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[Truncate, Properties]) (Properties, error) {
	if err := checkGroup(ctx, rows, t.Group); err != nil {
		return nil, err
	}
	truncateAll := func() error { return writeEverywhere(ctx, rows, run, t) }
	if t.Group != "" || admitAll(rows) != nil {
		return nil, truncateAll()
	}
	if err := rows.Truncate(ctx, truncateAll); err != nil || t.KeyValue {
		return nil, err
	}
	info, err := rows.Describe(ctx)
	return PropertiesOf(&info), err
}

// Code implements Command.
func (t Truncate) Code(c *Coder) Truncate {
	c.Strings(&t.Collection, &t.Group)
	c.Bools(&t.KeyValue)
	return t
}

// CodeResult implements Command.
func (Truncate) CodeResult(c *Coder, p *Properties) { codeProperties(c, p) }
