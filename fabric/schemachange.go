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

// The schema in memory is made from all schema documents when a fabric is opened. From then on a group that writes some of them
// changes the collections that they describe, and those that references connect with them. What that takes must not depend on
// how many other collections there are.

// readSchema makes the schema from all schema documents.
func (c *Core) readSchema(r kv.Reader) (*schema.Schema, error) {
	b := schema.NewBuilder()
	for _, reserved := range []string{schema.Replicated, schema.Private} {
		home, _ := b.Reserved(reserved)
		space := c.keys.DocumentSpace(home.Number)
		err := each(r, space, layout.End(space), func(_, record []byte) error {
			in, dropped, err := c.readCollection(record)
			switch {
			case err != nil || in == nil:
				return err
			case dropped:
				b.Seen(in.Name, in.Generation)
			default:
				b.Add(in)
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

// readCollection reads the record of a schema document, nil when it shows none. Of a dropped collection it gives the name and the
// generation only.
func (c *Core) readCollection(record []byte) (in *schema.Collection, dropped bool, err error) {
	if record == nil || codec.RecordHidden(record) {
		return nil, false, nil
	}
	doc, err := value.Parse(codec.RecordText(record), value.DefaultLimits)
	if err != nil {
		return nil, false, fmt.Errorf("schema document: %w: %w", kv.ErrCorrupt, err)
	}
	return schema.Read(doc, c.numbers)
}

// schemaDocument names a schema document.
type schemaDocument struct {
	of  schema.Identity
	key []byte // in the store
}

// describes notes which schema document a document is. ok is false for documents of users.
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

// redefinition is what a group makes of one collection.
type redefinition struct{ was, now *schema.Collection } // nil: did not exist, or was dropped

// changeSchema follows the schema documents that were written in the open group: it deletes what was dropped, gives numbers to
// what is new, and brings what documents show and when they expire in line with it. dropped is told of a collection before it is
// deleted; nil when this location drops it, which has seen all writes to it.
func (c *Core) changeSchema(written []schemaDocument, dropped func(*schema.Collection) error) error {
	old := c.schema
	edit := old.Edit()
	changes, err := redefine(c, written, edit, dropped)
	if err != nil {
		return err
	}
	fresh, touched := edit.Schema()
	if err := fillReferences(c, touched); err != nil {
		return err
	}
	for _, ch := range changes {
		if ch.now == nil {
			continue
		}
		was := ch.was
		if was == nil {
			was = &schema.Collection{}
		}
		if err := c.expireAnew(was, ch.now); err != nil {
			return err
		}
	}
	if err := c.writeNumbers(); err != nil {
		return err
	}
	for _, ch := range changes {
		if err := c.showDeclarations(ch); err != nil {
			return err
		}
	}
	c.schema = fresh
	c.upkeep.pointsTurn++
	if err := reviewReferences(c, old, touched); err != nil {
		return err
	}
	return c.owners.follow(c)
}

// redefine reads the written schema documents, ends what they end, and puts the collections that they describe into the schema.
func redefine(c *Core, written []schemaDocument, edit *schema.Builder, dropped func(*schema.Collection) error) (changes []redefinition, err error) {
	slices.SortFunc(written, func(a, b schemaDocument) int { return bytes.Compare(a.key, b.key) })
	written = slices.CompactFunc(written, func(a, b schemaDocument) bool { return a.of == b.of })
	ended := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	for _, document := range written {
		was, _ := c.schema.Identified(document.of)
		now, err := describedNow(c, document, edit)
		if err != nil {
			return nil, err
		}
		changes = append(changes, redefinition{was, now})
		if was == nil {
			continue
		}
		endEvents(c, was, now, &ended)
		if now != nil {
			c.endIndexes(was, now, &ended)
			continue
		}
		if dropped != nil {
			if err := dropped(was); err != nil {
				return nil, err
			}
		}
		c.endCollection(was, &ended)
	}
	if err := c.quietly(&ended); err != nil {
		return nil, err
	}
	for i, document := range written {
		now := changes[i].now
		if now == nil {
			continue
		}
		if c.numbersChanged(now) {
			if now, err = describedNow(c, document, edit); err != nil {
				return nil, err
			}
		}
		c.markEmptyIndexesReady(now)
		edit.Add(now)
		changes[i].now = now
	}
	return changes, nil
}

// describedNow reads a schema document, the open group included. It returns nil, and takes the collection out of the schema, when
// that has ended.
func describedNow(c *Core, document schemaDocument, edit *schema.Builder) (*schema.Collection, error) {
	record, err := c.current(document.key)
	if err != nil {
		return nil, err
	}
	now, dropped, err := c.readCollection(record)
	if err != nil || now != nil && !dropped {
		return now, err
	}
	edit.Remove(document.of)
	if dropped {
		edit.Seen(now.Name, now.Generation)
	}
	return nil, nil
}

// readAnew reads the schema document of one collection again, after the state of an index has changed.
func readAnew(c *Core, in *schema.Collection) error {
	reserved, _ := c.schema.Collection(home(in.Local))
	edit := c.schema.Edit()
	now, err := describedNow(c, schemaDocument{in.Identity(), c.keys.Document(nil, reserved.Number, in.Key())}, edit)
	if err != nil {
		return err
	}
	if now != nil {
		edit.Add(now)
	}
	c.schema, _ = edit.Schema()
	return nil
}
