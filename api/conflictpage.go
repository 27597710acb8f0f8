package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// metadataFeed is a Planet that knows the conflicts in the metadata of fabrics. The system fabric stores that metadata, so they are
// missing from a fabric's own records.
type metadataFeed interface {
	// MetadataConflicts lists all of one fabric after a position, and names the locations of their stamps.
	MetadataConflicts(tenant, name, since string) ([]fabric.ConflictRecord, map[clock.Origin]string, error)
}

// conflictPage merges a page of a fabric's conflicts with those of its metadata.
type conflictPage struct {
	entries []conflictEntry
	next    string // the position up to which the fabric's records were read; empty if all were
}

type conflictEntry struct {
	Conflict
	record fabric.ConflictRecord
}

func (p *conflictPage) add(r fabric.ConflictRecord, names map[clock.Origin]string) {
	p.entries = append(p.entries, conflictEntry{conflictOf(r, names), r})
}

// addMetadataConflicts adds nothing in a region, or unless the caller administers the fabric.
func (p *conflictPage) addMetadataConflicts(planet Planet, c *Call, since string) error {
	feed, ok := planet.(metadataFeed)
	if !ok || c.Fabric.Scope.Region != "" || c.RequireAdmin() != nil {
		return nil
	}
	records, names, err := feed.MetadataConflicts(c.Tenant, c.FabricName, since)
	for _, r := range records {
		if p.next == "" || r.Position <= p.next {
			p.add(r, names)
		}
	}
	return err
}

// first returns up to limit conflicts, and the since of the following page.
func (p *conflictPage) first(limit int) (list []Conflict, next string) {
	slices.SortStableFunc(p.entries, func(a, b conflictEntry) int { return cmp.Compare(a.record.Position, b.record.Position) })
	if len(p.entries) > limit {
		p.entries, p.next = p.entries[:limit], p.entries[limit-1].record.Position
	}
	list = make([]Conflict, len(p.entries))
	for i, e := range p.entries {
		list[i] = e.Conflict
	}
	return list, p.next
}

func (p *conflictPage) records() []fabric.ConflictRecord {
	list := make([]fabric.ConflictRecord, len(p.entries))
	for i := range p.entries {
		list[i] = p.entries[i].record
	}
	return list
}

// markSeen lets the conflicts of an automatic eviction expire. If it fails, as on a full disk, they stay until they are shown again.
func markSeen(ctx context.Context, c *Call, shown []fabric.ConflictRecord) {
	_ = c.Fabric.MarkSeen(ctx, shown)
}
