package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// The parts of a request run in their regions at the same time. This file orders them where references join their rows.

// selfReferences returns the foreign keys by which a row can refer to a row of the same collection in another region.
func (p *PlacedRows) selfReferences() []*schema.ForeignKey {
	coll, ok := p.call.Fabric.Collection(p.Name)
	if !ok {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(coll.References), func(fk *schema.ForeignKey) bool { return fk.To != fk.From || !fk.MayCross() })
}

// RefersToItself reports whether the order of a bulk write's items can matter between regions.
func (p *PlacedRows) RefersToItself() bool { return len(p.selfReferences()) > 0 }

// Waves cuts the items of a bulk insert into runs whose regions can write at once, and returns the run of each. It reads no row, so a
// repeat gets the same runs.
func (p *PlacedRows) Waves(items []value.Value, regions []string) []int {
	waves, references := make([]int, len(items)), p.selfReferences()
	wave, written, wanted := 0, map[string]bool{}, map[string]bool{}
	for i, item := range items {
		given, _ := itemOf(OpInsert, p.Name, item) // a malformed item fails by itself
		key, _ := p.Placement.Key(regions[i], given, item)
		var parents []string
		for _, fk := range references {
			if parent, remote := fk.RemoteTarget(item, regions[i]); remote {
				parents = append(parents, parent)
			}
		}
		if wanted[key] || slices.ContainsFunc(parents, func(parent string) bool { return written[parent] }) {
			wave, written, wanted = wave+1, map[string]bool{}, map[string]bool{}
		}
		waves[i], written[key] = wave, true
		for _, parent := range parents {
			wanted[parent] = true
		}
	}
	return waves
}

// Truncate calls truncateAll, which empties each region, unless another collection refers to a row.
func (p *PlacedRows) Truncate(ctx context.Context, truncateAll func() error) error {
	c, crossings := p.call, fabric.Crossings{Fabric: p.call.Fabric}
	coll, ok := c.Fabric.Collection(p.Name)
	if !ok || len(coll.ReferencedBy) == 0 || c.may(p.Name, policy.Admin) != nil || requireUnrestricted(c, p.Name) != nil {
		return truncateAll() // the regions check the rights
	}
	if err := crossings.CheckTruncation(ctx, coll); err != nil {
		return AsError(c.RedactError(err))
	}
	err := truncateAll()
	if err == nil || AsError(err).Code != StillReferenced || !p.RefersToItself() {
		return err
	}
	regions, failed := p.Regions()
	if failed != nil {
		return err // it says what was removed
	}
	switch began, failed := crossings.DetachSelf(ctx, coll, regions); {
	case !began:
		return err
	case failed == nil:
		err = truncateAll()
	}
	return withDetachedReferences(err)
}

// withDetachedReferences adds to the failure of a truncation that it has changed the remaining rows. It passes nil.
func withDetachedReferences(err error) error {
	if err == nil {
		return nil
	}
	const statusMisdirected, statusTooManyRequests = 421, 429
	e := *AsError(err)
	if e.Status == statusMisdirected || e.Status == statusTooManyRequests { // clients repeat these by themselves
		e = *Fail(errcode.RegionUnreachable, "%s", e.Message)
	}
	e.Message += "; the truncation had begun to set the references between the remaining rows to null"
	e.InDoubt, e.Committed, e.RetryAfter = true, false, 0 // the client must treat it neither as without effect nor as done
	return e.WithHelp("Remove the cause and repeat the truncation. To keep the rows instead, take their references from the conflicts feed of each shard or region.")
}
