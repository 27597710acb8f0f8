package fabric

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Each collection is defined by a schema document in an internal collection. Creating an index or dropping a collection is a write
// to that document, made here or replicated from another location. This file makes the in-memory schema and the stored data follow.
//
// A fabric reads all schema documents when it opens. After that, a group commit that writes some of them rebuilds only their
// collections and those connected to them by foreign keys. The cost must not depend on the number of other collections.

// readSchema makes the schema from all schema documents.
func (c *Core) readSchema(r kv.Reader) (*schema.Schema, error) {
	b := schema.NewBuilder()
	for _, reserved := range []string{schema.Replicated, schema.Private} { // for replicated and for unreplicated collections
		holder, _ := b.Reserved(reserved)
		space := c.keys.DocumentSpace(holder.Number)
		err := each(r, space, layout.End(space), func(_, record []byte) error {
			coll, dropped, err := c.readCollection(record)
			switch {
			case err != nil || coll == nil:
				return err
			case dropped:
				b.Record(coll) // remembers it without making it usable
			default:
				b.Add(coll)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	s, _ := b.Schema()
	return s, nil
}

// readCollection decodes a stored schema document. It returns nil if the record is absent or a tombstone. A dropped collection
// still has a document. For it, coll has only the name, the generation (which tells successive collections of one name apart) and,
// if it was geo-partitioned, the Definition.
func (c *Core) readCollection(record []byte) (coll *schema.Collection, dropped bool, err error) {
	if record == nil || codec.RecordHidden(record) {
		return nil, false, nil
	}
	doc, err := value.Parse(codec.RecordText(record), value.DefaultLimits)
	if err != nil {
		return nil, false, fmt.Errorf("schema document: %w: %w", kv.ErrCorrupt, err)
	}
	if coll, dropped, err = schema.Read(doc, c.numbers); err == nil && !dropped {
		_, coll.FillsExpiry = c.numbers.indexes[expiryBuildID(coll)]
	}
	return coll, dropped, err
}

// schemaDocument names a schema document.
type schemaDocument struct {
	identity schema.Identity
	key      []byte // in the store
}

// describes returns the schema document that the write d targets. ok is false for documents of users.
func (d *writing) describes() (s schemaDocument, ok bool) {
	if d.collection.Number >= schema.FirstNumber {
		return s, false
	}
	id, ok := schema.IdentityOf(d.collection.Name, d.key)
	return schemaDocument{id, d.dkey}, ok
}

// schemaWrites lists the schema documents that a transaction changes.
func (p *Prepared) schemaWrites() (out []schemaDocument) {
	for _, d := range p.docs {
		if s, ok := d.describes(); ok && d.changed {
			out = append(out, s)
		}
	}
	return out
}

// redefinition is one collection before and after a group commit.
type redefinition struct{ was, now *schema.Collection } // nil: did not exist, or was dropped

// changeSchema applies the schema documents that the current group commit wrote. It deletes dropped collections and indexes,
// and assigns new ones the numbers that identify them in storage keys.
//
// A drop from another location can destroy writes that its author had not seen. onDrop runs before a collection is deleted, so
// that the caller can record them. It is nil for a drop made at this location, which has seen every write applied here.
func (c *Core) changeSchema(written []schemaDocument, onDrop func(*schema.Collection) error) error {
	old := c.schema
	edit := old.Edit()
	changes, err := redefine(c, written, edit, onDrop)
	if err != nil {
		return err
	}
	// Before the new schema takes effect, bring the stored data in line with it. First build the indexes of new foreign keys.
	next, touched := edit.Schema()
	if err := c.promises.fillReferences(touched); err != nil {
		return err
	}
	// Recompute expiry times where the TTL rule has changed.
	for _, ch := range changes {
		if ch.now == nil {
			continue
		}
		before := ch.was
		if before == nil {
			before = &schema.Collection{}
		}
		if err := c.expireAnew(before, ch.now); err != nil {
			return err
		}
	}
	if err := c.writeNumbers(); err != nil {
		return err
	}
	// Rewrite documents where the CRDT types of fields have changed, because the type decides which value readers see.
	for _, ch := range changes {
		if err := c.showDeclarations(ch); err != nil {
			return err
		}
	}
	// Switch to the new schema.
	c.schema = next
	c.upkeep.pointsTurn++ // invalidates the time-series maintenance that was planned with the old one
	// A document whose foreign key dangles can be hidden from readers, so changed foreign keys can hide or show documents.
	if err := c.promises.recomputeVisibility(old, touched); err != nil {
		return err
	}
	if err := c.promises.warnOfOlderMembers(old, touched); err != nil {
		return err
	}
	// An unreplicated collection shadows a replicated one of the same name. If it was dropped, tell change feeds what now shows.
	for _, ch := range changes {
		if err := ch.reportUnshadowed(c); err != nil {
			return err
		}
	}
	// Load the table of which location holds each exclusive write right, if its internal collection has just been created.
	return c.promises.owners.load(c)
}

// redefine reads the written schema documents, deletes the collections and indexes that they drop, and adds the rest to the
// schema.
func redefine(c *Core, written []schemaDocument, edit *schema.Builder, onDrop func(*schema.Collection) error) (changes []redefinition, err error) {
	slices.SortFunc(written, func(a, b schemaDocument) int { return bytes.Compare(a.key, b.key) })
	written = slices.CompactFunc(written, func(a, b schemaDocument) bool { return a.identity == b.identity })
	// First delete the data of the dropped change streams, indexes and collections, in a local commit without a log entry.
	deletions := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	for _, document := range written {
		before, _ := c.schema.Identified(document.identity)
		after, err := readSchemaDocument(c, document, edit)
		if err != nil {
			return nil, err
		}
		changes = append(changes, redefinition{before, after})
		if before == nil {
			continue
		}
		c.streams.dropEventStream(before, after, &deletions)
		if after != nil {
			c.endIndexes(before, after, &deletions)
			continue
		}
		if onDrop != nil {
			if err := onDrop(before); err != nil {
				return nil, err
			}
		}
		c.endCollection(before, &deletions)
	}
	if err := c.quietly(&deletions); err != nil {
		return nil, err
	}
	// Then add the remaining collections to the schema. An index that was redefined under the same name needs a new
	// number, so its collection is read a second time.
	for i, document := range written {
		after := changes[i].now
		if after == nil {
			continue
		}
		if c.numbersChanged(after) {
			if after, err = readSchemaDocument(c, document, edit); err != nil {
				return nil, err
			}
		}
		if err := restartExpiryBuild(c, changes[i].was, after); err != nil {
			return nil, err
		}
		c.markEmptyIndexesReady(after)
		edit.Add(after)
		changes[i].now = after
	}
	return changes, nil
}

// readSchemaDocument reads a schema document, including the writes of the current group commit. If the collection is gone, it
// removes it from the schema and returns nil.
func readSchemaDocument(c *Core, document schemaDocument, edit *schema.Builder) (*schema.Collection, error) {
	record, err := c.current(document.key)
	if err != nil {
		return nil, err
	}
	current, dropped, err := c.readCollection(record)
	if err != nil || current != nil && !dropped {
		return current, err
	}
	edit.Remove(document.identity)
	if dropped {
		edit.Record(current)
	}
	return nil, nil
}

// reloadCollection reads the schema document of one collection again, after the state of an index has changed.
func reloadCollection(c *Core, coll *schema.Collection) error {
	holderName := home(coll.Local) // schema.Private or schema.Replicated
	holder, _ := c.schema.Collection(holderName)
	edit := c.schema.Edit()
	current, err := readSchemaDocument(c, schemaDocument{coll.Identity(), c.keys.Document(nil, holder.Number, coll.Key())}, edit)
	if err != nil {
		return err
	}
	if current != nil {
		edit.Add(current)
	}
	c.schema, _ = edit.Schema()
	return nil
}
