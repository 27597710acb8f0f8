package fabric

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// A reference with onConflict child hides the children without a parent, so it may be declared only in a state that has none. The scan
// that proves this runs beside commits, in steps, and counts the children of each parent. Each step first catches up with the writes
// since the last. Under the sequencing lock, only the last catch-up is left.

const (
	maxCountedParents = 1_500_000
	maxUncheckedKeys  = 250_000
	maxOrphanScans    = 3
)

// errRescan means that only a new scan can tell whether there is an orphan, or name it.
var errRescan = errors.New("a write may have left a document without its parent")

// orphanChecks keeps the checks of one schema change across its attempts to commit.
type orphanChecks struct {
	ctx    context.Context
	fabric *Fabric
	list   []*orphanCheck
}

// orphanCheck proves that the children of one reference have their parents.
type orphanCheck struct {
	core      *Core
	fk        *schema.ForeignKey
	scans     int
	snapshot  kv.Snapshot // the state for which it holds
	truncated [2]clock.Stamp
	next      []byte           // the store key of the first unchecked child; nil at the end
	children  map[uint64]int64 // counts by the hash of the parent's store key; nil if there are too many parents
	written   map[string]bool  // store keys since the snapshot, or nil if they are unknown; guarded by the sequencing lock
}

// run fails unless all children of fk have parents in the state on which a declaration, which tolerates no concurrent commit, is prepared.
func (all *orphanChecks) run(c *Core, fk *schema.ForeignKey, inOrder bool) error {
	at := slices.IndexFunc(all.list, func(o *orphanCheck) bool {
		return o.core == c && o.fk.Field == fk.Field && o.fk.From.Number == fk.From.Number && o.fk.To.Number == fk.To.Number
	})
	if inOrder {
		if at < 0 || !all.list[at].holdsInOrder() {
			return sequencer.ErrStale // the next attempt finds the cause, outside the lock
		}
		return nil
	}
	if at < 0 {
		o := &orphanCheck{core: c, fk: fk}
		at, all.list = len(all.list), append(all.list, o)
		all.fabric.pipeline.betweenGroups(func(*Core) { c.promises.orphanChecks = append(c.promises.orphanChecks, o) })
	}
	for o := all.list[at]; all.ctx.Err() == nil; {
		if err := o.step(all.fabric); err != nil || o.next == nil {
			return err
		}
	}
	return validationTimedOut(all.ctx)
}

// close takes the sequencing lock, because an abandoned attempt may still be queued.
func (all *orphanChecks) close() {
	for _, o := range all.list {
		all.fabric.pipeline.betweenGroups(func(*Core) {
			ps := &o.core.promises
			ps.orphanChecks = slices.DeleteFunc(ps.orphanChecks, func(other *orphanCheck) bool { return other == o })
			o.written = nil
		})
		if o.snapshot != nil {
			_ = o.snapshot.Close()
		}
	}
}

// noteGroup records the writes of the open group.
func (o *orphanCheck) noteGroup() {
	c := o.core
	if o.written == nil || len(o.written) > maxUncheckedKeys || o.truncated != o.lastTruncations() {
		o.written = nil
		return
	}
	children, parents := string(c.keys.DocumentSpace(o.fk.From.Number)), string(c.keys.DocumentSpace(o.fk.To.Number))
	for dkey, record := range c.overlay {
		if strings.HasPrefix(dkey, children) || strings.HasPrefix(dkey, parents) && !isShown(record) {
			o.written[dkey] = true
		}
	}
}

func (o *orphanCheck) lastTruncations() [2]clock.Stamp {
	return [2]clock.Stamp{o.core.truncated[o.fk.From.Number], o.core.truncated[o.fk.To.Number]}
}

func isShown(record []byte) bool { return record != nil && !codec.RecordHidden(record) }

func (o *orphanCheck) holdsInOrder() bool {
	o.noteGroup()
	_, err := o.catchUp(o.written, o.snapshot, o.core.current)
	return err == nil
}

func (o *orphanCheck) get(dkey []byte) ([]byte, error) {
	record, _, err := o.snapshot.Get(dkey)
	return record, err
}

// step moves on to the current state, and checks some more children in it.
func (o *orphanCheck) step(f *Fabric) error {
	before := o.snapshot
	if before != nil {
		defer func() { _ = before.Close() }()
	}
	var written map[string]bool
	f.pipeline.betweenGroups(func(*Core) {
		written, o.written = o.written, map[string]bool{}
		o.snapshot, o.truncated = o.core.db.Snapshot(), o.lastTruncations()
	})
	deltas, err := o.catchUp(written, before, o.get)
	if errors.Is(err, errRescan) {
		if o.scans++; o.scans > maxOrphanScans {
			return failure(Overloaded, "nothing was declared, because documents of %s were removed during each check of %s: pause the removals, and declare again",
				o.fk.To.Name, o.fk.Name())
		}
		o.next, o.children = o.core.keys.DocumentSpace(o.fk.From.Number), map[uint64]int64{}
	} else if err != nil {
		return err
	}
	for parent, delta := range deltas {
		o.count(parent, delta)
	}
	if o.next == nil {
		return nil
	}
	return o.scan()
}

func (o *orphanCheck) count(parent uint64, delta int64) {
	if o.children == nil || len(o.children) > maxCountedParents {
		o.children = nil
	} else {
		o.children[parent] += delta
	}
}

func (o *orphanCheck) scan() error {
	c, from, n := o.core, o.next, 0
	o.next = nil
	err := each(o.snapshot, from, layout.End(c.keys.DocumentSpace(o.fk.From.Number)), func(dkey, record []byte) error {
		if n++; n > scanStepRounds*c.buildRound {
			o.next = bytes.Clone(dkey)
			return errScanEnded
		} else if n%scanYieldInterval == 0 {
			yieldToCommits(c)
		}
		parent, refers := parentKey(c, o.fk, record)
		if !refers {
			return nil
		}
		hash := guard(parent)
		if o.count(hash, 1); o.children[hash] > 1 {
			return nil
		}
		return requireParent(c, o.fk, dkey, record, o.get)
	})
	if errors.Is(err, errScanEnded) {
		return nil
	}
	return err
}

// catchUp checks the documents that were written between two states, and returns how they change the counts.
func (o *orphanCheck) catchUp(written map[string]bool, before kv.Reader, now func([]byte) ([]byte, error)) (map[uint64]int64, error) {
	if written == nil {
		return nil, errRescan
	}
	c, deltas := o.core, map[uint64]int64{}
	children, parents := c.keys.DocumentSpace(o.fk.From.Number), c.keys.DocumentSpace(o.fk.To.Number)
	var removed []uint64
	for _, key := range sortedKeys(written) {
		dkey := []byte(key)
		old, _, err := before.Get(dkey)
		if err != nil {
			return nil, err
		}
		record, err := now(dkey)
		if err != nil {
			return nil, err
		}
		if bytes.HasPrefix(dkey, parents) && isShown(old) && !isShown(record) {
			removed = append(removed, guard(dkey))
		}
		if !bytes.HasPrefix(dkey, children) || o.next != nil && bytes.Compare(dkey, o.next) >= 0 {
			continue
		}
		if err := requireParent(c, o.fk, dkey, record, now); err != nil {
			return nil, err
		}
		if parent, refers := parentKey(c, o.fk, old); refers {
			deltas[guard(parent)]--
		}
		if parent, refers := parentKey(c, o.fk, record); refers {
			deltas[guard(parent)]++
		}
	}
	if slices.ContainsFunc(removed, func(parent uint64) bool { return o.children == nil || o.children[parent]+deltas[parent] > 0 }) {
		return nil, errRescan
	}
	return deltas, nil
}

// parentKey returns the store key that a visible record refers to, which is nil if the reference is malformed.
func parentKey(c *Core, fk *schema.ForeignKey, record []byte) (dkey []byte, refers bool) {
	if !isShown(record) {
		return nil, false
	}
	doc := value.Lazy(codec.RecordText(record))
	if key, ok := fk.Target(doc); ok {
		return c.keys.Document(nil, fk.To.Number, key), true
	}
	return nil, !fk.Value(doc).IsNull()
}

// requireParent refuses the declaration of fk if it would hide the record.
func requireParent(c *Core, fk *schema.ForeignKey, dkey, record []byte, get func([]byte) ([]byte, error)) error {
	key, refers := parentKey(c, fk, record)
	if !refers {
		return nil
	}
	if key != nil {
		if parent, err := get(key); err != nil || isShown(parent) {
			return err
		}
	}
	return failure(ReferenceMissing, "%s is %.100s here, and %s has no such document: change this document first, then declare the reference again",
		fk.Name(), fk.Value(value.Lazy(codec.RecordText(record))), fk.To.Name).in(fk.From.Name, string(dkey[documentKeyOffset:]))
}
