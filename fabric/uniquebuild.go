package fabric

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// A unique index on a large local collection is declared first, and then checked and filled in rounds of upkeep. Commits maintain it from
// the declaration on, and are refused a value that it already has. Any other duplicate is found by the build, which then drops the index.
//
// Each entry names a document that has its value. So a build that a crash interrupts can begin again over the entries that it left.

// uniqueBuild is the state of such a build, besides its position. The sequencing lock guards it.
type uniqueBuild struct {
	revisit   []string // keys of documents that may lack an entry although the scan has passed them
	expired   []Write  // removals of expired documents that share a value with another document
	violation error    // names two live documents with one value
}

// uniqueBuildOf returns the build of an index, which it begins if necessary.
func uniqueBuildOf(c *Core, coll *schema.Collection, x *schema.Index) *uniqueBuild {
	if c.filling[x.Number].unique == nil {
		c.filling[x.Number] = filling{next: c.keys.DocumentSpace(coll.Number), unique: &uniqueBuild{}}
	}
	return c.filling[x.Number].unique
}

// needsCommit reports whether the build waits for resolveUniqueBuilds.
func (b *uniqueBuild) needsCommit() bool { return b.violation != nil || len(b.expired) > 0 }

// uniqueRound is one round of a uniqueBuild.
type uniqueRound struct {
	*uniqueBuild
	indexBuild
	judgedMs                     int64 // documents that expire by then hold no value
	documents, lookups, readSize int
}

// round indexes some documents, and makes the index ready after the last.
func (b *uniqueBuild) round(c *Core, coll *schema.Collection, x *schema.Index, wallMs int64) error {
	endRun(c)
	r := uniqueRound{uniqueBuild: b, indexBuild: newIndexBuild(c, coll, x, &sequencer.Prepared{}), judgedMs: c.begin(wallMs, true).judgedMs}
	for n := len(b.revisit); n > 0 && !r.isOver(); n-- {
		dkey := c.keys.Document(nil, coll.Number, b.revisit[0])
		b.revisit = b.revisit[1:]
		if err := r.visit(dkey); err != nil {
			return err
		}
	}
	at := c.filling[x.Number]
	err := each(c.db, at.next, layout.End(c.keys.DocumentSpace(coll.Number)), func(dkey, _ []byte) error {
		if r.isOver() {
			return errScanEnded
		}
		at.next, at.documents = append(bytes.Clone(dkey), 0), at.documents+1
		return r.visit(dkey)
	})
	if c.filling[x.Number] = at; errors.Is(err, errScanEnded) {
		return nil
	}
	if err != nil || b.needsCommit() || len(b.revisit) > 0 {
		return err
	}
	return c.filled(coll, x, &sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()})
}

func (r *uniqueRound) isOver() bool {
	return r.violation != nil || r.documents >= min(r.core.buildRound, r.core.limits.Writes) || r.lookups >= maxBuildRoundEntries || r.readSize >= maxBuildRoundBytes
}

// visit writes the entries of a document, unless another document holds one of them.
func (r *uniqueRound) visit(dkey []byte) error {
	c, key := r.core, string(dkey[documentKeyOffset:])
	record, err := c.current(dkey)
	if err != nil {
		return err
	}
	*r.work = sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	if err := r.add(dkey, record); err != nil {
		return err
	}
	r.documents, r.lookups, r.readSize = r.documents+1, r.lookups+len(r.work.Puts), r.readSize+len(record)
	own := map[string]bool{} // an array can repeat a value
	for _, put := range r.work.Puts {
		holder, err := c.current(put.Key)
		switch {
		case err != nil:
			return err
		case holder != nil && string(holder) != key:
			return r.collide(string(holder), key)
		case own[string(put.Key)]:
			return r.collide(key, key)
		}
		own[string(put.Key)] = true
	}
	return c.quietly(r.work)
}

// collide handles two documents with one value.
func (r *uniqueRound) collide(holder, key string) error {
	c, coll := r.core, r.collection
	for _, candidate := range []string{holder, key} {
		record, err := c.current(c.keys.Document(nil, coll.Number, candidate))
		if err != nil {
			return err
		}
		if r.readSize += len(record); isShown(record) && index.ExpiresAt(coll, value.Lazy(codec.RecordText(record))) <= r.judgedMs {
			if !slices.ContainsFunc(r.expired, func(w Write) bool { return w.Key == candidate }) {
				r.expired = append(r.expired, NewWrite(removeExpiredOp, coll.Name, candidate, value.Value{}))
			}
			r.revisit = append(r.revisit, key)
			return nil
		}
	}
	r.violation = duplicateValue(coll.Name, holder, key)
	return nil
}

func duplicateValue(collection, holder, key string) error {
	return failure(UniqueViolated, "documents %q and %q have the same value", holder, key).in(collection, key)
}

// entryDeletion returns the deletion of a document's index entry. In an incomplete unique index, its Value names the document for noteEntryDeletion.
func entryDeletion(x *schema.Index, ikey []byte, key string) sequencer.Put {
	del := sequencer.Put{Key: ikey, Guard: entryGuard(x, ikey)}
	if x.Unique && !x.Ready {
		del.Value = []byte(key)
	}
	return del
}

// noteEntryDeletion runs before the overlay shows a deletion. A duplicate that the scan has not reached deletes the entry of another
// document when it gives up its value, so the build must visit that document again.
func noteEntryDeletion(c *Core, del *sequencer.Put) {
	if del.Value == nil || del.Key[layout.PrefixLen] != layout.Indexes {
		return
	}
	b := c.filling[binary.BigEndian.Uint32(del.Key[layout.PrefixLen+1:])].unique
	if b == nil {
		return
	}
	if holder, err := c.current(del.Key); c.breaks(err) == nil && holder != nil && !bytes.Equal(holder, del.Value) {
		b.revisit = append(b.revisit, string(holder))
	}
}

// resolveUniqueBuilds commits what builds wait for, which a round cannot because it takes no stamp. It reports whether there was anything.
func resolveUniqueBuilds(ctx context.Context, f *Fabric) (resolved bool, err error) {
	for _, coll := range f.Schema().WithUpkeep() {
		for i := range coll.Indexes {
			x := &coll.Indexes[i]
			if !x.Unique || x.Ready {
				continue
			}
			var b *uniqueBuild
			var taken uniqueBuild
			f.pipeline.betweenGroups(func(c *Core) {
				if b = c.filling[x.Number].unique; b != nil {
					taken = *b
				}
			})
			switch {
			case taken.violation != nil:
				err = dropViolatedIndex(ctx, f, coll, x)
			case len(taken.expired) > 0:
				if _, err = f.Commit(ctx, Transaction{Writes: slices.Clone(taken.expired)}); err == nil {
					f.pipeline.betweenGroups(func(*Core) { b.expired = nil }) // a revisit finds any that a concurrent round has added
				}
			}
			if resolved = resolved || taken.needsCommit(); err != nil {
				return false, err
			}
		}
	}
	return resolved, nil
}

// dropViolatedIndex also logs the drop, because the request for the index may have ended.
func dropViolatedIndex(ctx context.Context, f *Fabric, coll *schema.Collection, x *schema.Index) error {
	exists := false
	err := f.SchemaUpdate(ctx, func(s *schema.Schema) ([]Write, error) {
		now, ok := s.Numbered(coll.Number)
		if exists = ok && slices.ContainsFunc(now.Indexes, func(y schema.Index) bool { return y.Number == x.Number }); !exists {
			return nil, nil
		}
		return DropIndex(coll.Name, x.Name, new(Index))(s)
	})
	if err != nil {
		return err
	}
	if log := f.cfg.Options.OnUpkeepError; exists && log != nil {
		log(fmt.Errorf("the unique index %s of %s was not created, because two documents have the same value: create it again to learn their keys", x.Name, coll.Name))
	}
	return nil
}

func uniqueBuildsRound(ctx context.Context, f *Fabric, failures *upkeepFailures) (more bool) {
	more, err := resolveUniqueBuilds(ctx, f)
	failures.report(ctx, "building a unique index", err)
	return more
}

// declareUnique creates a unique index in the open group, which holds nothing else. It returns the build, or nil if the index needs none.
func declareUnique(c *Core, collection string, spec IndexSpec, made *Index, wallMs int64) (b *uniqueBuild, err error) {
	p := c.begin(wallMs, true)
	if coll, ok := c.schema.Collection(collection); ok && spec.Type != schema.TTL { // a ttl index that fails must not have expired documents
		if p.defersUnique, err = exceedsOneRound(c, coll); err != nil {
			return nil, err
		}
	}
	if !p.defersUnique {
		if err := c.CheckUnique(collection, spec, wallMs); err != nil {
			return nil, err
		}
	}
	if _, err := prepareSchemaInto(c, p, CreateIndex(collection, spec, made)); err != nil {
		return nil, err
	}
	if !p.Empty() {
		if _, err := c.Sequence(p, wallMs); err != nil {
			return nil, err
		}
	}
	if made.ID == "" && !p.defersUnique {
		return nil, c.breaks(c.fillWhole(collection, made.Name))
	}
	coll, _ := c.schema.Collection(collection)
	if x, ok := coll.IndexNamed(made.Name); ok && !x.Ready && !c.outdated(coll, &x) {
		b = uniqueBuildOf(c, coll, &x)
	}
	return b, nil
}

// violationOf returns why a build has dropped its index, or nil. The build may be nil.
func violationOf(f *Fabric, b *uniqueBuild) (err error) {
	if b != nil {
		f.pipeline.betweenGroups(func(*Core) { err = b.violation })
	}
	return err
}
