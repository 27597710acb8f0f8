package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A role may say that callers see only the documents of their own teams, and that a collection lists who is in which team. Such a lookup is a
// membership: it finds the documents that match its Where conditions for the caller, and selects values from them, here the team names. It
// must use the primary key or an index.

// These limits apply to one membership of one caller.
const (
	maxItems = 100_000 // documents that are read, and values
	maxBytes = 16 << 20
)

// itemBytes is the estimated overhead of a value in its array and in the hash table of a condition.
const itemBytes = 96

// Collection has the properties that decide whether a collection can hold memberships.
type Collection struct {
	Indexes []fabric.IndexSpec
	// Unsuitable is set for streams and time series. It is also set for geo-partitioned collections, unreplicated ones and materialized
	// queries, whose changes do not reach other locations in order with the data that they would guard.
	Unsuitable bool
}

// Describe returns the description of an existing collection. It includes indexes that are still being built.
func Describe(c *fabric.Collection) Collection {
	out := Collection{Unsuitable: isUnsuitable(c)}
	for i := range c.Indexes {
		out.Indexes = append(out.Indexes, c.Indexes[i].IndexSpec)
	}
	return out
}

func isUnsuitable(c *fabric.Collection) bool {
	return !c.HoldsDocuments() || c.Local || c.Derived || c.Placement != nil
}

// Check returns an error if a membership cannot be looked up in the collection.
func (c Collection) Check(m *policy.Membership) error {
	if c.Unsuitable {
		return fmt.Errorf("%q is placed, local, a stream, a time series or a materialized query; keep memberships in a replicated collection", m.Collection)
	}
	if termOf(m, "_key") != nil || slices.ContainsFunc(c.Indexes, func(x fabric.IndexSpec) bool { return indexPrefix(m, &x) != nil }) {
		return nil
	}
	return fmt.Errorf(`no index of %q serves "where"; create a persistent index on %q`, m.Collection, m.Where[0].Field)
}

// termOf returns the membership's Where condition on field, or nil.
func termOf(m *policy.Membership, field string) *policy.Term {
	for i := range m.Where {
		if m.Where[i].Field == field {
			return &m.Where[i]
		}
	}
	return nil
}

// indexPrefix returns the prefix under which index x lists the documents of a membership. It returns nil if the index may omit
// some of them, or does not distinguish callers.
func indexPrefix(m *policy.Membership, x *fabric.IndexSpec) (prefix []value.Value) {
	if x.Type == schema.Edge || x.Type == schema.Geo || x.Type == schema.Fulltext || x.Type == schema.TTL || x.Type == schema.Tokens || x.IsSearch() {
		return nil
	}
	selective := false
	for i, field := range x.Fields {
		switch t := termOf(m, field); {
		case t == nil && (x.Sparse || strings.Contains(field, "[*]")):
			return nil
		case t != nil && len(prefix) == i:
			prefix = append(prefix, t.Value)
			// Where[0] is the condition that best tells callers apart. The prefix needs one that is as selective.
			selective = selective || t.Selectivity() == m.Where[0].Selectivity()
		}
	}
	if !selective {
		return nil
	}
	return prefix
}

// result holds the memberships of a caller as of one snapshot of the fabric.
type result struct {
	resolved *policy.Resolved
	schema   *schema.Schema
	expires  int64 // the earliest expiry among the documents, in Unix milliseconds
	bytes    int
	err      error
}

// load looks up all memberships of a caller.
func load(v *fabric.View, rights *policy.Rights) result {
	out := result{schema: v.Ground().Schema, expires: index.Never}
	values := map[string]value.Value{}
	for _, m := range rights.Memberships() {
		c, exists := v.Collection(m.Collection)
		if !exists || isUnsuitable(c) {
			continue
		}
		l := lookup{view: v, collection: c, membership: &m, expires: out.expires}
		possible, err := l.run()
		if out.expires, out.err = l.expires, err; err != nil {
			return out
		}
		if possible {
			slices.SortFunc(l.values, value.Compare)
			values[m.ID] = value.Array(slices.CompactFunc(l.values, value.Identical)...)
			out.bytes += l.bytes
		}
	}
	out.resolved = rights.Resolve(values)
	return out
}

// lookup collects the values of one membership.
type lookup struct {
	view       *fabric.View
	collection *fabric.Collection
	membership *policy.Membership

	values           []value.Value
	documents, bytes int
	expires          int64
}

// run collects the values, by key or through the best index. It returns false if the key is not a string or no index is ready.
func (l *lookup) run() (possible bool, err error) {
	if t := termOf(l.membership, "_key"); t != nil {
		if t.Value.Kind() != value.KindString {
			return false, nil
		}
		return true, l.add(t.Value.Str())
	}
	var best *fabric.Index
	var longest []value.Value
	for i := range l.collection.Indexes {
		x := &l.collection.Indexes[i]
		if prefix := indexPrefix(l.membership, &x.IndexSpec); x.Ready && len(prefix) > len(longest) {
			best, longest = x, prefix
		}
	}
	if best == nil {
		return false, nil
	}
	return true, l.scan(best, longest)
}

// scan reads one document at a time, whereas View.Lookup would hold all of them in memory.
func (l *lookup) scan(x *fabric.Index, prefix []value.Value) error {
	ground := l.view.Ground() // low-level access to the view's store snapshot and key layout
	space := ground.Keys.IndexSpace(nil, x.Number)
	lower := slices.Concat(space, index.Prefix(prefix))
	it, err := ground.Reader.Scan(lower, layout.End(lower))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }() // Err reports its failures
	for it.Next() {
		key := string(it.Value())
		if !x.Unique {
			if key, err = index.Key(x, it.Key()[len(space):]); err != nil {
				return err
			}
		}
		if err := l.add(key); err != nil {
			return err
		}
	}
	return it.Err()
}

func (l *lookup) add(key string) error {
	d, found, err := l.view.Get(l.collection.Name, key)
	if err != nil && fabric.CodeOf(err) != fabric.BadKey { // the key may come from the caller's identity, and be invalid
		return err
	}
	if !found {
		return nil
	}
	if doc := value.Lazy(d.Text); l.membership.Matches(key, doc) {
		l.expires = min(l.expires, index.ExpiresAt(l.collection, doc))
		for _, v := range l.membership.Selected(key, doc) {
			v = v.Clone()
			l.values, l.bytes = append(l.values, v), l.bytes+itemBytes+v.Memory()
		}
	}
	if l.documents++; max(l.documents, len(l.values)) > maxItems || l.bytes > maxBytes {
		return errcode.Fail(errcode.ResourceLimit, "a membership of the caller has more than %d documents or values, or more than %d MiB: an administrator must remove some", maxItems, maxBytes>>20)
	}
	return nil
}
