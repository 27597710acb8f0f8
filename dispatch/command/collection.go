package command

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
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

// Truncate removes all rows of a collection. For KeyValue or Group its result has only the warnings, if any.
type Truncate struct {
	Collection string
	KeyValue   bool   // the collection must hold key-values
	Group      string // removes only the key-values of this group
	InSteps    bool   // it may take several transactions in any edition; versions without editions ignore that
}

// Name implements Command.
func (Truncate) Name() string { return "truncate" }

// Address implements Command.
func (t Truncate) Address() Address {
	if t.ofKeyValues() {
		return collectionAddress("truncateKeyValues", t.Collection)
	}
	return collectionAddress("truncateCollection", t.Collection)
}

// Run implements Command.
func (t Truncate) Run(ctx context.Context, s *api.Service, c *api.Call) (Properties, error) {
	return t.run(ctx, s, c, !t.InSteps && c.Has(edition.AtomicTruncation))
}

func (t Truncate) run(ctx context.Context, s *api.Service, c *api.Call, atomic bool) (Properties, error) {
	info, warning, err := api.TruncateAndWarn(ctx, s, c, t.Collection, api.TruncateOptions{KeyValue: t.KeyValue, Group: t.Group, Atomic: atomic})
	if t.ofKeyValues() {
		return warningsOf(warning), err
	}
	return append(PropertiesOf(&info), warningsOf(warning)...), err
}

func (t Truncate) ofKeyValues() bool { return t.KeyValue || t.Group != "" }

const warningsName = "warnings"

func warningsOf(warning string) Properties {
	if warning == "" {
		return nil
	}
	return Properties{member(warningsName, value.Array(value.String(warning)))}
}

// warningsOfParts returns the warnings of a truncation that has succeeded in all regions.
func warningsOfParts(parts []Part[Truncate, Properties]) Properties {
	if len(parts) > 1 {
		return warningsOf("each shard or region was emptied by itself, so readers could see only a part of the rows; an atomic truncation is refused instead")
	}
	if len(parts) == 0 {
		return nil
	}
	return slices.DeleteFunc(parts[0].Result, func(m value.Member) bool { return m.Name != warningsName })
}

// Warnings returns the warnings in the result of a truncation.
func (Truncate) Warnings(result Properties) (warnings []string) {
	list, _ := value.Object(result...).Get(warningsName)
	for _, warning := range list.Items() {
		warnings = append(warnings, warning.Str())
	}
	return warnings
}

// Coordinate implements Coordinator.
func (t Truncate) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[Truncate, Properties]) (Properties, error) {
	if !t.InSteps && rows.Has(edition.AtomicTruncation) {
		return t.atOnce(ctx, rows, func() error { return writeEverywhere(ctx, rows, run, t) })
	}
	if err := admitAll(rows); err != nil {
		return nil, err
	}
	var parts []Part[Truncate, Properties]
	truncateAll := func() (err error) {
		if parts, err = broadcast(ctx, rows, run, t); err != nil {
			return err
		}
		return combinedError(parts)
	}
	var err error
	if t.Group != "" {
		err = truncateAll()
	} else {
		err = rows.Truncate(ctx, truncateAll)
	}
	if err != nil {
		return nil, err
	}
	if t.ofKeyValues() {
		return warningsOfParts(parts), nil
	}
	info, err := rows.Describe(ctx)
	return append(PropertiesOf(&info), warningsOfParts(parts)...), err
}

// Code implements Command.
func (t Truncate) Code(c *Coder) Truncate {
	c.Strings(&t.Collection, &t.Group)
	c.Bools(&t.KeyValue, &t.InSteps)
	return t
}

// CodeResult implements Command.
func (Truncate) CodeResult(c *Coder, p *Properties) { codeProperties(c, p) }

// TruncateAtomically is Truncate that removes the rows at once, or none. It is no flag of Truncate, which older peers would ignore.
type TruncateAtomically Truncate

// Name implements Command.
func (TruncateAtomically) Name() string { return "truncate-atomically" }

// Address implements Command.
func (t TruncateAtomically) Address() Address {
	a := Truncate(t).Address()
	a.Level = feature.Repairs
	return a
}

// Run implements Command.
func (t TruncateAtomically) Run(ctx context.Context, s *api.Service, c *api.Call) (Properties, error) {
	return Truncate(t).run(ctx, s, c, true)
}

// Coordinate implements Coordinator.
func (t TruncateAtomically) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[TruncateAtomically, Properties]) (Properties, error) {
	return Truncate(t).atOnce(ctx, rows, func() error { return writeEverywhere(ctx, rows, run, t) })
}

// atOnce coordinates an atomic truncation, which write sends to the only region.
func (t Truncate) atOnce(ctx context.Context, rows *api.PlacedRows, write func() error) (Properties, error) {
	if regions, err := rows.Regions(); err == nil && len(regions) > 1 {
		return nil, errcode.Fail(errcode.WrongScope, "nothing was removed: the shards or regions of %s cannot be emptied at once; atomic=false empties them one by one", errcode.Quote(t.Collection)).
			WithHelp("Drop the collection and create it again, or truncate it with `atomic=false`.")
	}
	if err := write(); err != nil || t.ofKeyValues() {
		return nil, err
	}
	info, err := rows.Describe(ctx)
	return PropertiesOf(&info), err
}

// Code implements Command.
func (t TruncateAtomically) Code(c *Coder) TruncateAtomically {
	return TruncateAtomically(Truncate(t).Code(c))
}

// CodeResult implements Command.
func (TruncateAtomically) CodeResult(c *Coder, p *Properties) { codeProperties(c, p) }
