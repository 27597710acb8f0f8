package check

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// exclusiveRule requires that certain writes of a collection are never concurrent: those of one strong (single-writer) document, or those
// that assign one unique value. That is the only purpose of exclusive ownership, so the checker needs no model of
// which location owns what, or of how ownership moves.
type exclusiveRule struct {
	collection string
	resourceOf func(c *codec.Change) string // the document key or unique value that a change writes; "" for none
	declared   []clock.Stamp                // the commits that created (declared) the collection, one for each location that did so
	last       map[string]*Entry            // the latest write of each resource
	exempt     map[string]bool              // by value and document: assigned by a location that had not seen every declaration
}

// Strong makes the ledger, the simulator's record of all commits, check that no two writes of one document are concurrent.
func (l *Ledger) Strong(collection string) {
	l.owned = append(l.owned, &exclusiveRule{collection: collection, last: map[string]*Entry{}, resourceOf: func(c *codec.Change) string { return c.Key }})
}

// Unique makes the ledger check that no two writes that assign the same value to a field are concurrent.
func (l *Ledger) Unique(collection, field string) {
	l.owned = append(l.owned, &exclusiveRule{collection: collection, last: map[string]*Entry{}, resourceOf: func(c *codec.Change) string { return assignedValue(c, field) }})
}

// assignedValue returns the value that a change assigns to a field, as JSON.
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

// checkExclusive checks that a new log entry causally follows (has seen) the previous write of each resource that it writes.
// Two locations may have created a collection concurrently, each as the owner of everything, so the rule applies only to
// entries that have seen every declaration.
func (l *Ledger) checkExclusive(site string, e *Entry) {
	for i := range e.Changes {
		c := &e.Changes[i]
		for _, o := range l.owned {
			// An insert of this schema document declares the collection; "/1" is its first generation.
			if c.Kind != codec.Document || c.Collection == "_schema" && c.Key == o.collection+"/1" {
				if c.Kind == codec.Document && len(c.Ops) > 0 && c.Ops[0].Kind == crdt.OpInsert {
					o.declared = append(o.declared, e.Stamp)
				}
				continue
			}
			if c.Collection != o.collection {
				continue
			}
			written := o.resourceOf(c)
			if written == "" || l.Beyond(e) { // the location does not know yet that it was evicted, and no other will apply this
				continue
			}
			before := o.last[written]
			if !o.appliesTo(e) {
				if o.exempt == nil {
					o.exempt = map[string]bool{}
				}
				o.exempt[written+" "+c.Key] = true
			}
			if o.last[written] = e; before == nil || before == e || before.lost || l.Beyond(before) || !o.appliesTo(e) || !o.appliesTo(before) {
				continue
			}
			if !e.Seen.Covers(before.Stamp) {
				l.Fail(Ownership, site, "%s writes %s %s and has not seen %s, which wrote it before", e.Stamp, o.collection, written, before.Stamp)
			}
		}
	}
}

// appliesTo reports whether the rule applies to e, which it does if e has seen every declaration.
func (o *exclusiveRule) appliesTo(e *Entry) bool {
	for _, s := range o.declared {
		if !e.Seen.Covers(s) {
			return false
		}
	}
	return true
}

// CheckDuplicate checks two documents that have the same unique value at a location. That is allowed only if a location assigned the
// value before it had seen every declaration.
func (l *Ledger) CheckDuplicate(site, collection, value, key, other string) {
	for _, o := range l.owned {
		if o.exempt[value+" "+key] || o.exempt[value+" "+other] {
			continue
		}
		if e := o.last[value]; o.collection == collection && e != nil && o.appliesTo(e) && l.site(site).vector.Covers(e.Stamp) {
			l.Fail(Ownership, site, "two documents of %s show %s", collection, value)
		}
	}
}
