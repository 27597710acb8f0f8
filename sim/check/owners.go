package check

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// Two locations must not give the same unique email address to different users, or concurrently write a single-writer ("strong")
// document. The database prevents that by letting one location at a time own each such value or document. The simulator checks only the
// outcome, in its record of all commits (Ledger): each write must have seen the previous one. So it needs no model of how ownership moves.
//
// There is one exception. Locations that create the same collection concurrently each start as the owner of everything in it.
// So only commits that have seen every creation of the collection are checked.

// exclusiveRule requires that the writes of one resource, a document or a unique value, are never concurrent.
type exclusiveRule struct {
	collection string
	resourceOf func(c *codec.Change) string // the document key or unique value that a change writes; "" for none
	creations  []clock.Stamp                // the commits that created the collection, one for each location that did so
	last       map[string]*Entry            // the latest write of each resource
	exempt     map[string]bool              // the writes that had not seen every creation, by resource and document key
}

// Strong makes the ledger check that no two writes of one document are concurrent.
func (l *Ledger) Strong(collection string) {
	l.owned = append(l.owned, &exclusiveRule{collection: collection, last: map[string]*Entry{}, resourceOf: func(c *codec.Change) string { return c.Key }})
}

// Unique makes the ledger check that no two writes that assign the same value to a field are concurrent.
func (l *Ledger) Unique(collection, field string) {
	l.owned = append(l.owned, &exclusiveRule{collection: collection, last: map[string]*Entry{}, resourceOf: func(c *codec.Change) string { return assignedValue(c, field) }})
}

// assignedValue returns the value that a change assigns to a field, as JSON, or "" for none or null.
func assignedValue(c *codec.Change, field string) string {
	out := ""
	for i := range c.Ops {
		v := c.Ops[i].Value
		switch op := &c.Ops[i]; {
		case op.Kind == crdt.OpInsert && len(op.Path) == 0:
			v, _ = v.Get(field)
		case len(op.Path) == 1 && op.Path[0] == field:
		default:
			continue
		}
		if out = ""; !v.IsNull() {
			out = string(value.AppendJSON(nil, v))
		}
	}
	return out
}

// checkExclusive checks that the new commit e causally follows (has seen) the previous write of each resource that it writes.
func (l *Ledger) checkExclusive(site string, e *Entry) {
	for i := range e.Changes {
		c := &e.Changes[i]
		for _, rule := range l.owned {
			if c.Kind != codec.Document {
				continue
			}
			// An insert of this schema document creates the collection. "/1" means the first collection with that name.
			if c.Collection == "_schema" && c.Key == rule.collection+"/1" {
				if len(c.Ops) > 0 && c.Ops[0].Kind == crdt.OpInsert {
					rule.creations = append(rule.creations, e.Stamp)
				}
				continue
			}
			if c.Collection != rule.collection {
				continue
			}
			written := rule.resourceOf(c)
			// A location that was removed from the fabric may keep committing until it finds out. Those commits are Beyond the
			// agreed end of its log, and no other location applies them.
			if written == "" || l.Beyond(e) {
				continue
			}
			before := rule.last[written]
			if !rule.appliesTo(e) {
				if rule.exempt == nil {
					rule.exempt = map[string]bool{}
				}
				rule.exempt[written+" "+c.Key] = true
			}
			rule.last[written] = e
			if before == nil || before == e {
				continue
			}
			discarded := before.lost || l.Beyond(before) // lost: in a crash, before it was durable
			if discarded || !rule.appliesTo(e) || !rule.appliesTo(before) {
				continue
			}
			if !e.Seen.Covers(before.Stamp) {
				l.Fail(Ownership, site, "%s writes %s %s and has not seen %s, which wrote it before", e.Stamp, rule.collection, written, before.Stamp)
			}
		}
	}
}

// appliesTo reports whether the rule applies to e, which it does if e has seen every creation of the collection.
func (rule *exclusiveRule) appliesTo(e *Entry) bool {
	for _, s := range rule.creations {
		if !e.Seen.Covers(s) {
			return false
		}
	}
	return true
}

// CheckDuplicate checks two documents that have the same unique value at a location. That is allowed only if a location assigned the
// value before it had seen every creation of the collection.
func (l *Ledger) CheckDuplicate(site, collection, value, key, other string) {
	for _, rule := range l.owned {
		if rule.exempt[value+" "+key] || rule.exempt[value+" "+other] {
			continue
		}
		// Fail only if the location has applied the latest write of the value.
		if e := rule.last[value]; rule.collection == collection && e != nil && rule.appliesTo(e) && l.site(site).vector.Covers(e.Stamp) {
			l.Fail(Ownership, site, "two documents of %s show %s", collection, value)
		}
	}
}
