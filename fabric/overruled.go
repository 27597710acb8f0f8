package fabric

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

const (
	maxOverruledKeys   = 100_000 // of one collection; above it, each use scans the collection
	overruledScanCheck = 4096    // records between two checks for cancellation
)

// overruledKeys finds the few documents that references retain or hide, without a scan under the sequencing lock. It notes each one that
// the core writes, so one scan beside the commits completes the keys of a collection for the life of the core. Some may be out of date.
type overruledKeys struct {
	mu   sync.Mutex
	sets map[uint32]overruledSet // by the number of the collection
}

type overruledSet struct {
	keys     map[string]bool
	complete bool
}

func (o *overruledKeys) update(collection uint32, change func(*overruledSet)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.sets == nil {
		o.sets = map[uint32]overruledSet{}
	}
	s := o.sets[collection]
	change(&s)
	o.sets[collection] = s
}

func (o *overruledKeys) add(collection uint32, dkey []byte) {
	o.update(collection, func(s *overruledSet) {
		if s.keys == nil {
			s.keys = map[string]bool{}
		}
		if len(s.keys) <= maxOverruledKeys {
			s.keys[string(dkey)] = true
		}
	})
}

func (o *overruledKeys) markComplete(collection uint32) {
	o.update(collection, func(s *overruledSet) { s.complete = true })
}

func (o *overruledKeys) forget(collection uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.sets, collection)
}

func (o *overruledKeys) list(collection uint32) (dkeys []string, complete bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return sortedKeys(o.sets[collection].keys), o.sets[collection].complete
}

// eachOverruled visits the store keys of the documents that references retain or hide, the open group included.
func (ps *Promises) eachOverruled(coll *schema.Collection, visit func(dkey []byte) error) error {
	filter := func(dkey, record []byte) error {
		if !isOverruled(record) {
			return nil
		}
		return visit(dkey)
	}
	dkeys, complete := ps.overruled.list(coll.Number)
	if !complete || len(dkeys) > maxOverruledKeys {
		return ps.core.eachRecord(coll.Number, filter)
	}
	for _, dkey := range dkeys {
		record, err := ps.core.current([]byte(dkey))
		if err == nil {
			err = filter([]byte(dkey), record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scanOverruled completes the keys of a collection. Like the other scans below, it runs without the sequencing lock.
func (ps *Promises) scanOverruled(ctx context.Context, coll *schema.Collection) error {
	if _, complete := ps.overruled.list(coll.Number); complete || ps.core.follower != nil {
		return nil
	}
	space, records := ps.core.keys.DocumentSpace(coll.Number), 0
	err := each(ps.core.truncations.store.DB, space, layout.End(space), func(dkey, record []byte) error {
		if isOverruled(record) {
			ps.overruled.add(coll.Number, dkey)
		}
		if records++; records%overruledScanCheck != 0 {
			return nil
		}
		if ctx.Err() != nil {
			return timedOut(ctx, "nothing was removed")
		}
		return ps.fabric.pipeline.gate.closed()
	})
	if err == nil {
		ps.overruled.markComplete(coll.Number)
	}
	return err
}

// retainedCollections lists the other collections whose removed documents those of coll can retain.
func retainedCollections(coll *schema.Collection) (parents []*schema.Collection) {
	for _, fk := range coll.References {
		if !fk.HideChild && fk.To.Number != coll.Number {
			parents = append(parents, fk.To)
		}
	}
	return parents
}

// scanForDrop completes the keys that the drop of a collection needs.
func (ps *Promises) scanForDrop(ctx context.Context, coll *schema.Collection) error {
	for _, parents := range retainedCollections(coll) {
		if err := ps.scanOverruled(ctx, parents); err != nil {
			return err
		}
	}
	return nil
}

// scanForWithdrawal completes the keys that a change of the references of a collection needs. kept lists those after the change.
func (ps *Promises) scanForWithdrawal(ctx context.Context, coll *schema.Collection, kept []schema.Reference) error {
	for _, fk := range coll.References {
		if slices.ContainsFunc(kept, func(r schema.Reference) bool { return r.Field == fk.Field }) {
			continue
		}
		overruled := fk.To
		if fk.HideChild {
			overruled = coll
		}
		if err := ps.scanOverruled(ctx, overruled); err != nil {
			return err
		}
	}
	return nil
}

// scanForRedefinition prepares for another location's write of the schema document of a collection.
func (ps *Promises) scanForRedefinition(ctx context.Context, coll *schema.Collection, ops []crdt.Op) {
	for _, op := range ops {
		if len(op.Path) > 0 {
			ps.scanForMergeRules(ctx, coll, op.Path[0], op.Value)
		}
		if len(op.Path) != 2 {
			continue
		}
		switch member, name := op.Path[0], op.Path[1]; {
		case member == "extra" && name == schema.ExtraPromises:
			_ = ps.scanForWithdrawal(ctx, coll, schema.PromisesOf(map[string]string{name: op.Value.Str()}).Reference)
		case member == schema.SettingsMember && strings.Contains(name, schema.ExtraPromises): // of a placed collection
			_ = ps.scanForWithdrawal(ctx, coll, nil)
		}
		if buildsExpiry(coll) && endsTTLIndex(coll, op) {
			finishExpiryBuild(ctx, ps.fabric, coll.Number)
		}
	}
}

// endsTTLIndex reports whether an operation on two names in the schema document of a collection may drop one of its ttl indexes.
func endsTTLIndex(coll *schema.Collection, op crdt.Op) bool {
	member, name := op.Path[0], op.Path[1]
	return slices.ContainsFunc(coll.Indexes, func(x schema.Index) bool {
		return x.Type == schema.TTL && (member == "indexes" && name == x.Name && (op.Kind == crdt.OpUnset || op.Value.IsNull()) ||
			member == schema.SettingsMember && strings.HasSuffix(name, " indexes/"+x.Name) && op.Value.Str() == "null") // of a placed collection
	})
}

// scanForTruncation completes the keys that a truncation needs if it is deferred.
func (ps *Promises) scanForTruncation(ctx context.Context, coll *schema.Collection) error {
	if !coll.Linked() || !canMask(coll, nil) {
		return nil
	}
	ts := &ps.core.truncations
	if large, err := ts.storeExceeds(coll, ts.tooManyToRewrite()); !large || err != nil {
		return err
	}
	if err := ps.scanForDrop(ctx, coll); err != nil || !coll.RetainsReferenced() {
		return err
	}
	return ps.scanOverruled(ctx, coll)
}

// scanForEntries scans for the schema changes and truncations among the entries of other locations. It ignores errors, because the merge
// then reads the same data, and reports them.
//
// It returns for how many entries it has scanned, at least one. It stops before the second change of a schema document, for which the
// first must be applied: that may create the index which the second drops.
func (ps *Promises) scanForEntries(entries []codec.Entry) int {
	ctx, s := context.Background(), ps.core.state.Load().schema
	redefined := map[string]int{} // the first entry that writes each schema document
	for i := range entries {
		if !mayDropOrTruncate(entries[i].Body) {
			continue
		}
		changes, _ := codec.DecodeChanges(entries[i].Body)
		for _, ch := range changes {
			if ch.Collection == schema.Replicated {
				if first, ok := redefined[ch.Key]; ok && first < i {
					return i
				}
				redefined[ch.Key] = i
			}
			if coll, ok := s.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation}); ok && ch.Kind == codec.Truncate {
				_ = ps.scanForTruncation(ctx, coll)
			} else if coll, ok := s.Described(ch.Collection, ch.Key); ok && droppedCollection(&ch) != "" {
				_ = ps.scanForDrop(ctx, coll)
			} else if ok {
				ps.scanForRedefinition(ctx, coll, ch.Ops)
			}
		}
	}
	return len(entries)
}

// mayDropOrTruncate spares most entries a second decoding. A change begins with its kind, and the length and name of its collection.
func mayDropOrTruncate(body []byte) bool {
	return len(body) > 2 && (codec.ChangeKind(body[0]) == codec.Truncate || bytes.HasPrefix(body[2:], []byte(schema.Replicated)))
}
