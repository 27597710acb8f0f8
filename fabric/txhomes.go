package fabric

import (
	"bytes"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// ownRead notes that a transaction at the level strong needs the homes of the strong documents that it has read, and not only of
// those that it writes. Otherwise two locations could each write what the other one has read, and neither would notice. When a
// home comes here, all that was written there is applied, so that what was read is compared with it.
func (e *txEnding) ownRead(c promising) error {
	if !e.tx.options.Strong {
		return nil
	}
	for _, in := range c.p.schema.WithUpkeep() {
		if !in.Promises.Strong() || !e.touched(in) {
			continue
		}
		keys, byKey := e.keysRead(in)
		if !byKey && in.Promises.Home != schema.HomeCollection {
			return failure(BadArgument, `the transaction is at the level strong and has read more of %s than single documents, each of which has a home of its own: `+
				`read them by key, or declare "strong": {"home": "collection"}`, in.Name).in(in.Name, "")
		}
		if !byKey {
			keys = []string{""}
		}
		for _, key := range keys {
			if err := c.ownDocument(in, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// keysRead lists the documents of a collection that were read. It is not whole when stretches of them were read, index entries or
// their number.
func (e *txEnding) keysRead(in *schema.Collection) (keys []string, whole bool) {
	for i := range in.Indexes {
		if e.reads(e.tx.core.keys.IndexSpace(nil, in.Indexes[i].Number)) {
			return nil, false
		}
	}
	space := e.tx.core.keys.DocumentSpace(in.Number)
	one := sequencer.Scanned{Ranges: make([]sequencer.Range, 1)}
	for _, r := range e.scanned.Ranges {
		if one.Ranges[0] = r; !one.Meets(sequencer.Range{Lower: space, Upper: layout.End(space)}) {
			continue
		}
		if !bytes.HasPrefix(r.Lower, space) || !bytes.Equal(r.Upper, sequencer.Point(r.Lower).Upper) {
			return nil, false
		}
		keys = append(keys, string(r.Lower[len(space):]))
	}
	return keys, !e.tx.counted[in.Number]
}

// HomeMoved says whether the one home of all documents of a collection has come to where it is by something that a vector does not
// have. It may have been there before: then another location has written in between.
func HomeMoved(c *Core, collection string, known clock.Vector) (bool, error) {
	state := c.state.Load()
	in, ok := state.schema.Collection(collection)
	if !ok || in.Promises.Home != schema.HomeCollection {
		return false, nil
	}
	key := ownerKey(c, state.schema, homeOf(in, "").name())
	if key == nil {
		return false, nil
	}
	record, found, err := c.db.Get(key)
	if err != nil || !found {
		return false, err
	}
	since, _ := codec.RecordRev(record)
	return known.At(since.Origin) < since.Time && state.members.StateOf(since.Origin) != member.Closed, nil // vectors do not have closed ones
}

// Shown is what is in the state that a reader would see now, durable or not.
func Shown(c *Core) clock.Vector { return c.state.Load().vector }
