package membership

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

const (
	maxIdleBytes = 64 << 20 // limits the total size of the entries that are not in use
	entryBytes   = 4 << 10  // the estimated size of an entry and its rights, without the values
)

// Cache holds the memberships of callers for all fabrics of a location. A membership is a list that row-level access rules use
// and that is looked up in a collection, such as the caller's teams. Each commit invalidates the entries that its documents may
// affect, and unused entries are evicted in LRU order. The zero value is ready for concurrent use.
type Cache struct {
	mu        sync.Mutex
	idle      list.List // unreferenced entries, the most recently used first
	idleBytes int
}

// table has the entries of one fabric. The mutex of the cache guards its maps.
type table struct {
	cache       *Cache
	entries     map[string]*entry
	fields      map[string]map[string]*fieldIndex // by collection and field
	observedSeq atomic.Uint64                     // the sequence number of the last changelog record that observe has applied; 0 if unknown
}

// fieldIndex finds the entries that a changed document may affect. A membership is a lookup such as SELECT team FROM members WHERE user =
// "ann". Its entry is indexed by the first condition, so a change to a document of members whose old or new user is "ann" finds it.
type fieldIndex struct {
	term    policy.Term
	entries map[string]map[*entry]struct{} // by the encoded value
}

// entry caches the memberships of all callers that have the same roles and attributes.
type entry struct {
	table            *table
	key              string
	memberships      []policy.Membership
	untilInvalidated context.Context // ends when the entry leaves the table
	cancel           context.CancelFunc

	load sync.Once // sets result; runs only while refs is above 0
	result

	// Guarded by Cache.mu.
	refs int // calls of acquire that are not released yet
	idle *list.Element
}

func encode(v value.Value) string { return string(value.AppendKey(nil, v)) }

// acquire finds or adds an entry, and protects it from eviction until release.
func (t *table) acquire(key string, memberships []policy.Membership) *entry {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	e := t.entries[key]
	if e == nil {
		e = &entry{table: t, key: key, memberships: memberships}
		e.untilInvalidated, e.cancel = context.WithCancel(context.Background())
		t.add(e)
	}
	e.refs++
	t.cache.removeIdle(e)
	return e
}

func (t *table) release(e *entry) {
	c := t.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.refs--; e.refs > 0 || t.entries[e.key] != e {
		return
	}
	e.idle = c.idle.PushFront(e)
	for c.idleBytes += entryBytes + e.bytes; c.idleBytes > maxIdleBytes; {
		oldest, _ := c.idle.Back().Value.(*entry)
		oldest.table.remove(oldest)
	}
}

func (c *Cache) removeIdle(e *entry) {
	if e.idle != nil {
		c.idle.Remove(e.idle)
		e.idle, c.idleBytes = nil, c.idleBytes-entryBytes-e.bytes
	}
}

func (t *table) add(e *entry) {
	t.entries[e.key] = e
	for _, m := range e.memberships {
		term := m.Where[0]
		if t.fields[m.Collection] == nil {
			t.fields[m.Collection] = map[string]*fieldIndex{}
		}
		f := t.fields[m.Collection][term.Field]
		if f == nil {
			f = &fieldIndex{term: term, entries: map[string]map[*entry]struct{}{}}
			t.fields[m.Collection][term.Field] = f
		}
		key := encode(term.Value)
		if f.entries[key] == nil {
			f.entries[key] = map[*entry]struct{}{}
		}
		f.entries[key][e] = struct{}{}
	}
}

// remove undoes add, and wakes the watchers of the entry.
func (t *table) remove(e *entry) {
	if t.entries[e.key] != e {
		return
	}
	delete(t.entries, e.key)
	t.cache.removeIdle(e)
	e.cancel()
	for _, m := range e.memberships {
		fields, key := t.fields[m.Collection], encode(m.Where[0].Value)
		f := fields[m.Where[0].Field]
		if f == nil { // another membership of the entry had the same term
			continue
		}
		if delete(f.entries[key], e); len(f.entries[key]) == 0 {
			delete(f.entries, key)
		}
		if len(f.entries) == 0 {
			delete(fields, f.term.Field)
		}
		if len(fields) == 0 {
			delete(t.fields, m.Collection)
		}
	}
}

func (t *table) invalidate(e *entry) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	t.remove(e)
}

func (t *table) clear() {
	for _, e := range t.entries {
		t.remove(e)
	}
}

// observe is the table's fabric.Observer. It invalidates the entries that a changelog record affects, or all entries if r is nil.
func (t *table) observe(r *changelog.Record) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	if r == nil {
		t.clear()
		t.observedSeq.Store(0)
		return
	}
	for i := range r.Transactions {
		for j := range r.Transactions[i].Changes {
			t.invalidateAffected(&r.Transactions[i].Changes[j])
		}
	}
	if len(r.Transactions) > 0 {
		t.observedSeq.Store(r.Order)
	}
}

// invalidateAffected removes the entries that a change may affect.
func (t *table) invalidateAffected(ch *changelog.Change) {
	if ch.Collection < schema.FirstNumber { // a change of the schema, which may affect any lookup
		t.clear()
		return
	}
	for _, f := range t.fields[ch.Name] {
		// If the record lacks the old document (Before) or the new one (Text), the affected callers are unknown.
		if ch.Before == nil || ch.Type == changelog.Write && ch.Text == nil {
			t.clear()
			return
		}
		for _, text := range [...][]byte{ch.Before, ch.Text} {
			if len(text) == 0 {
				continue
			}
			for _, v := range f.term.Values(ch.Key, value.Lazy(text)) {
				for e := range f.entries[encode(v)] {
					t.remove(e)
				}
			}
		}
	}
}
