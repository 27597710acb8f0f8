package fabric

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/truncation"
	"github.com/selvedge-db/selvedge/value"
)

// Each location purges expired documents in its own time, and keeps no trace of them. So a document that some location may have purged
// must not decide whether another one is visible:
//
//   - A child that had expired when its parent was removed does not retain it (visibility.isRetained).
//   - A parent is not purged while a reference to it is declared (decidesVisibility). A reference that comes after a purge has no effect
//     on merges until no location can have the parent, or make a tombstone of it. The declaration waits for that (checkTTLDropStable).
//     A region cannot refuse the copy of a declaration, so it suspends the reference, and resumes it later.

// hasExpiredBy reports whether a document had expired at the time of a stamp.
func (n *visibilityNode) hasExpiredBy(stamp clock.Stamp) bool {
	return n.collection.Expiring() && index.ExpiresAt(n.collection, n.value) <= stamp.Time.Millis()
}

// markRetainedBy queues in v.open the parents that the documents of a collection may begin or cease to retain with a change of their
// expiry. Only concurrent declarations let such documents expire.
func (v *visibility) markRetainedBy(before, after *schema.Collection) error {
	retains := func(fk *schema.ForeignKey) bool { return !fk.HideChild }
	if !slices.ContainsFunc(before.References, retains) {
		return nil
	}
	for _, fk := range after.References {
		if err := v.markOverruled(fk.To); err != nil {
			return err
		}
	}
	return v.markAffected(after)
}

// isTTLDropStable reports whether all locations have the drops of a collection's ttl indexes, and its truncations. One that has missed
// a drop leaves tombstones of expired documents at some locations, and one that misses that truncation gives them a later stamp.
func isTTLDropStable(c *Core, p *Prepared, coll *schema.Collection) (bool, error) {
	drops := slices.DeleteFunc(slices.Collect(maps.Keys(coll.Extra)), func(option string) bool { return !strings.HasPrefix(option, schema.ExtraTTLDropped) })
	if len(drops) == 0 || len(p.seen.members.Counted()) < 2 {
		return true, nil
	}
	definitions, _ := p.schema.Collection(schema.Replicated)
	key := c.keys.Document(nil, definitions.Number, coll.Key())
	record, err := c.get(p, key)
	if err != nil {
		return false, err
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return false, corrupt(key, err)
	}
	for _, option := range drops {
		if dropped := registerStamp(doc.Root(), value.Path{"extra", option}); !dropped.IsZero() && !p.seen.stable.Covers(dropped) {
			return false, nil
		}
	}
	key = layout.Number(c.keys.State(layout.StateTruncate), coll.Number)
	record, truncated, err := c.db.Get(key)
	if !truncated || err != nil {
		return err == nil, err
	}
	state, err := truncation.Decode(record)
	if err != nil {
		return false, corrupt(key, err)
	}
	return isStableUpTo(c, p.seen, state.Stamp.Time)
}

// isStableUpTo reports whether all locations have the entries up to a time that this one has.
func isStableUpTo(c *Core, state *published, end clock.Time) (bool, error) {
	for _, row := range state.vector {
		if after := state.stable.At(row.Origin); after < min(row.Time, end) {
			unstable, err := c.take(c.keys.LogRecord(nil, row.Origin, after.Next()), c.keys.LogRecord(nil, row.Origin, end.Next()), 1)
			if len(unstable) > 0 || err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// suspends reports whether a region must suspend a reference. One that is in force has prevented all purges, but would make the copy of
// the ttl index's drop fail. An older version ignores a suspension, so it ends as soon as a member is known to run one. A member
// that has not been heard counts as upgraded: if it is not, the documents can differ with or without a suspension (warnOfOlderMembers).
func (ps *Promises) suspends(p *Prepared, r schema.Reference, inForce bool) bool {
	parents, exists := p.schema.Collection(r.Collection)
	switch {
	case !exists, ps.hasOlderMember():
		return false
	case inForce:
		return parents.Expiring()
	case parents.Expiring():
		return true
	}
	stable, _ := isTTLDropStable(ps.core, p, parents) // after an error, reviewSuspensions reads again
	return !stable
}

func isSuspended(r schema.Reference) bool { return r.Since == schema.Suspended }

func hasSuspended(coll *Collection) bool {
	return slices.ContainsFunc(coll.Promises.Reference, isSuspended)
}

// reviewSuspensions returns the schema change that suspends or resumes a reference of a region, or nil. Any write of the definition does
// that (schemaWrite.preparePlaced), and any member may make it.
func (ps *Promises) reviewSuspensions(coll *Collection) SchemaChange {
	if coll.Definition == nil || coll.DefinitionOnly() {
		return nil
	}
	for _, r := range coll.Promises.Reference {
		if isSuspended(r) != ps.suspends(ps.core.begin(0, false), r, !isSuspended(r)) {
			return setOptionIfUnchanged(coll, schema.SinceOption(r.Field), strconv.FormatUint(uint64(r.Since), 10))
		}
	}
	return nil
}

// storedExpiry returns when the stored document expires. That includes an orphan, which other locations may have purged while it was
// visible: after the drop of a ttl index, its parent would bring it back here only.
func (d *writing) storedExpiry() int64 {
	if codec.RecordOrphaned(d.old) && d.collection.Expiring() {
		return index.ExpiresAt(d.collection, value.Lazy(codec.RecordText(d.old)))
	}
	return d.oldExpiry
}

// addOrphanKeys adds the store keys of a collection's stored orphans, which have no expiry entries.
func addOrphanKeys(c *Core, coll *schema.Collection, keys map[string]bool) error {
	for _, fk := range coll.References {
		space := c.keys.OrphanSpace(fk.Index.Number)
		if err := each(c.db, space, layout.End(space), func(entry, _ []byte) error {
			key, err := index.Key(fk.Index, entry[len(space):])
			if err != nil {
				return corrupt(entry, err)
			}
			keys[string(c.keys.Document(nil, coll.Number, key))] = true
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
