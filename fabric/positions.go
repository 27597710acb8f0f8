package fabric

import (
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A reader's position in a stream is stored as a local record, keyed by the identity of the stream. Installing a snapshot, a
// copy of the fabric from another location, renumbers collections and batches of messages but leaves positions unchanged. So a
// record holds the value of Core.line (4 bytes), which changes with each installed snapshot. The number of the first batch that
// is still needed (FirstNeeded, 8 bytes) and the reader's data follow.

// positionsPrefix returns the key prefix of a stream's positions, or of their counts of skipped messages.
func positionsPrefix(keys layout.Keys, stateKind byte, stream schema.Identity) []byte {
	return append(append(keys.State(stateKind), stream.Text()...), 0)
}

// addPosition stores one position with the transaction. added counts its new positions by stream.
func (p *Prepared) addPosition(c *Core, w *PositionWrite, added map[string]int) *Error {
	coll, err := streamOf(p.schema, w.Stream)
	switch {
	case err != nil:
		return err
	case w.StreamID != "" && w.StreamID != coll.ID():
		return failure(CollectionNotFound, "stream %q was dropped and created again", w.Stream).in(w.Stream, "")
	case w.Name == "" || len(w.Name) > c.limits.KeyBytes:
		return failure(BadArgument, "the name of a position must have 1 to %d bytes, but has %d", c.limits.KeyBytes, len(w.Name)).in(coll.Name, "")
	case len(w.Data) > maxPositionBytes:
		return tooLarge(PositionLimit, "a position has %d bytes, at most %d are allowed", len(w.Data), maxPositionBytes).in(coll.Name, "")
	}
	space := positionsPrefix(c.keys, layout.StatePositions, coll.Identity())
	key := append(space[:len(space):len(space)], w.Name...)
	if w.Data == nil { // removes the position, with its count of skipped messages and its state table
		p.Deletes = append(p.Deletes, sequencer.Put{Key: key},
			sequencer.Put{Key: append(positionsPrefix(c.keys, layout.StateSkipped, coll.Identity()), w.Name...)})
		return c.tables.dropIfStored(p, PositionTable(coll, w.Name))
	}
	if _, exists, failed := c.db.Get(key); failed != nil {
		return failure(Failed, "reading a position of %s failed", coll.Name).from(failed)
	} else if !exists {
		all, failed := c.take(space, layout.End(space), maxPositions)
		switch {
		case failed != nil:
			return failure(Failed, "reading the positions of %s failed", coll.Name).from(failed)
		case len(all)+added[coll.Name] >= maxPositions:
			return tooLarge(PositionLimit, "the stream %s cannot have more than %d positions: remove subscriptions that nobody uses", coll.Name, maxPositions).in(coll.Name, "")
		}
		added[coll.Name]++
	}
	p.Puts = append(p.Puts, sequencer.Put{Key: key, Value: append(layout.Long(layout.Number(nil, c.line), max(w.FirstNeeded, 1)), w.Data...)})
	return nil
}

// eachPosition visits the positions of a stream.
func eachPosition(r kv.Reader, c *Core, coll *schema.Collection, visit func(Position) bool) error {
	space := positionsPrefix(c.keys, layout.StatePositions, coll.Identity())
	skipped := positionsPrefix(c.keys, layout.StateSkipped, coll.Identity())
	it, err := r.Scan(space, layout.End(space))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		record := it.Value()
		if len(record) < 12 {
			return fmt.Errorf("position %x has %d bytes: %w", it.Key(), len(record), kv.ErrCorrupt)
		}
		p := Position{Name: string(it.Key()[len(space):]), Data: append([]byte{}, record[12:]...)}
		if coll.Local || binary.BigEndian.Uint32(record) == c.line { // otherwise a snapshot has renumbered the batches, and FirstNeeded stays 0
			p.FirstNeeded = binary.BigEndian.Uint64(record[4:])
		}
		data, found, err := r.Get(append(skipped[:len(skipped):len(skipped)], p.Name...))
		if err != nil {
			return err
		}
		if found {
			dec := codec.NewReader("skipped messages", data)
			p.Skipped = dec.Uvarint()
		}
		if !visit(p) {
			break
		}
	}
	return it.Err()
}

// Positions visits the stored positions of a stream in order of name, until visit returns false.
func (v *View) Positions(stream *Collection, visit func(Position) bool) error {
	return eachPosition(v.reader, v.core, stream, visit)
}
