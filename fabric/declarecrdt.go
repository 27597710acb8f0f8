package fabric

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// changesViews reports whether new merge rules can change what stored documents show.
//
// A rule affects only the CRDT state at its path, and the writes of that state causally follow a declaration of the path. So a first
// declaration finds none. The exception is the state of an increasing field whose declaration has lost to a concurrent change of the promises.
func changesViews(was, now *schema.Collection) (changes bool) {
	was.CRDT.Visit(func(path value.Path, d crdt.Declaration) { changes = changes || now.CRDT.At(path) != d })
	if was.HadPromises() {
		now.CRDT.Visit(func(path value.Path, d crdt.Declaration) {
			changes = changes || was.CRDT.At(path) != d && (d.By != "" || d.Type == crdt.Increasing)
		})
	}
	return changes
}

// eachUnfolded visits the records that still have stamps, and possibly others. A new rule can change no other view: folding replaces
// the state of a field by its value, and a rule that contradicts another is concurrent with the writes under that, so they are not folded.
//
// But a region can copy such a rule after it has folded the writes, and a field that was written under two rules keeps the state of both.
// So it visits all records of a placed collection whose rules disagree already.
func eachUnfolded(c *Core, coll *schema.Collection, visit func(dkey, record []byte) error) error {
	disputed := false
	coll.CRDT.Visit(func(_ value.Path, d crdt.Declaration) { disputed = disputed || d.Disputed })
	if disputed && coll.Definition != nil {
		return c.eachRecord(coll.Number, visit)
	}
	if large, err := exceedsOneRound(c, coll); err != nil {
		return err
	} else if !large { // the queue of the fabric may be longer
		return c.eachRecord(coll.Number, visit)
	}
	documents, queue := c.keys.DocumentSpace(coll.Number), c.keys.Space(nil, layout.Folding)
	dkeys := c.inOpenGroup(documents)
	err := each(c.db, queue, layout.End(queue), func(qkey, _ []byte) error {
		fixed, key, ok := layout.Tail(qkey, 12)
		if !ok {
			return corrupt(qkey, errors.New("an entry of the queue of folding without a collection"))
		}
		if binary.BigEndian.Uint32(fixed[8:]) == coll.Number {
			dkeys[string(documents)+string(key)] = nil
		}
		return nil
	})
	if err == nil && coll.Linked() { // the documents that references retain or hide keep their stamps outside the queue
		err = c.promises.eachOverruled(coll, func(dkey []byte) error { dkeys[string(dkey)] = nil; return nil })
	}
	if err != nil {
		return err
	}
	for _, dkey := range sortedKeys(dkeys) {
		record, err := c.current([]byte(dkey))
		if err == nil && record != nil {
			err = visit([]byte(dkey), bytes.Clone(record))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scanForMergeRules completes the keys that eachUnfolded needs, if a write of v to a member of the schema document can change merge rules.
// It runs without the sequencing lock. After an error, eachUnfolded reads the same data and reports it.
func (ps *Promises) scanForMergeRules(ctx context.Context, coll *schema.Collection, member string, v value.Value) {
	if !coll.Linked() || coll.CRDT.Empty() && !coll.HadPromises() {
		return
	}
	text := string(value.AppendJSON(nil, v))
	if member == "crdt" && text != "{}" || strings.Contains(text, schema.Increasing) || len(coll.Promises.Increasing) > 0 {
		_ = ps.scanOverruled(ctx, coll)
	}
}

// schemaChecks lets a schema change compare itself with existing documents outside the sequencing lock.
type schemaChecks struct {
	orphanChecks *orphanChecks // nil outside Fabric.SchemaUpdate
	fieldChecks  *fieldChecks  // likewise
	expirySweep  *expirySweep  // likewise
	defersUnique bool          // a uniqueBuild checks the new unique index
}

// fieldChecks keeps the checks of new bounded counters across the attempts of one schema change to commit.
type fieldChecks struct {
	ctx    context.Context
	fabric *Fabric
	list   []*fieldCheck
}

// fieldCheck proves that no document has the field of a new bounded counter. It scans the collection once, beside commits, and
// inspects the writes of each group from before the scan until the declaration.
type fieldCheck struct {
	core       *Core
	collection *schema.Collection
	fields     []value.Path
	violation  atomic.Pointer[Error] // the first
}

// run fails if a document has one of the fields in the state on which a declaration, which tolerates no concurrent commit, is prepared.
func (all *fieldChecks) run(check *fieldCheck, inOrder bool) error {
	at := slices.IndexFunc(all.list, func(o *fieldCheck) bool {
		return o.core == check.core && o.collection.Number == check.collection.Number && slices.EqualFunc(o.fields, check.fields, value.Path.Equal)
	})
	switch {
	case at >= 0:
		if check = all.list[at]; inOrder {
			check.noteGroup()
		}
	case inOrder:
		return sequencer.ErrStale // the next attempt scans, outside the lock
	default:
		ps := &check.core.promises
		all.list = append(all.list, check)
		all.fabric.pipeline.betweenGroups(func(*Core) { ps.fieldChecks = append(ps.fieldChecks, check) })
		if err := check.scan(all.ctx); err != nil {
			return err
		}
	}
	if err := check.violation.Load(); err != nil {
		return err
	}
	return nil
}

// close ends the checks. An abandoned attempt that is still queued finds none, and is stale.
func (all *fieldChecks) close() {
	if len(all.list) == 0 {
		return
	}
	all.fabric.pipeline.betweenGroups(func(*Core) {
		for _, check := range all.list {
			ps := &check.core.promises
			ps.fieldChecks = slices.DeleteFunc(ps.fieldChecks, func(other *fieldCheck) bool { return other == check })
		}
		all.list = nil
	})
}

func (check *fieldCheck) scan(ctx context.Context) error {
	c, n := check.core, 0
	space := c.keys.DocumentSpace(check.collection.Number)
	return each(c.db, space, layout.End(space), func(dkey, record []byte) error {
		if n++; n%scanYieldInterval == 0 {
			if yieldToCommits(c); ctx.Err() != nil {
				return validationTimedOut(ctx)
			}
		}
		return check.inspect(dkey, record)
	})
}

// noteGroup inspects the writes of the open group.
func (check *fieldCheck) noteGroup() {
	space := string(check.core.keys.DocumentSpace(check.collection.Number))
	for dkey, record := range check.core.overlay {
		if !strings.HasPrefix(dkey, space) {
			continue
		}
		if err, violates := errors.AsType[*Error](check.inspect([]byte(dkey), record)); violates {
			check.violation.CompareAndSwap(nil, err)
		}
	}
}

func (check *fieldCheck) inspect(dkey, record []byte) error {
	if !isShown(record) {
		return nil
	}
	doc := value.Lazy(codec.RecordText(record))
	i := slices.IndexFunc(check.fields, func(path value.Path) bool { _, exists := doc.At(path); return exists })
	if i < 0 {
		return nil
	}
	key := string(dkey[documentKeyOffset:])
	return failure(BadArgument, "crdt declaration of %q: documents have this field already, such as %s, and a counter with min or max must begin with its declaration: declare a new field, and copy the values",
		check.fields[i], key).in(check.collection.Name, key)
}
