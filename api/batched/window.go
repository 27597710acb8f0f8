package batched

import (
	"cmp"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of one batch.
const (
	DefaultSize   = 1000 // documents
	ContendedSize = 100  // the default while other commits would have to wait for a batch
	MaxSize       = 10_000
	maxBytes      = 1 << 20 // the document that reaches it is the last
)

// Source is the collection that a query loops over, in the transaction of a batch.
type Source struct {
	Collection *rows.Collection
	All        rows.Reader // without row rules
	Visible    rows.Reader // as the caller sees it
	SeesAll    bool
}

// Take returns the next documents, at most size, and advances the checkpoint past them.
func (s Source) Take(c *Checkpoint, size int) (documents []value.Value, err error) {
	if c.Last == "" {
		if c.Last, err = s.keyAt(rows.Bounds{Reverse: true}, 0); err != nil {
			return nil, err
		}
	}
	bounds, next := rows.Bounds{Lower: []byte(c.Next), Upper: []byte(c.Last + "\x00")}, ""
	if !s.SeesAll { // the search for visible documents could otherwise cover the whole collection
		if next, err = s.keyAt(bounds, MaxSize); err != nil {
			return nil, err
		} else if next != "" {
			bounds.Upper = []byte(next)
		}
	}
	cursor, err := s.Visible.Documents(s.Collection, bounds)
	if err != nil {
		return nil, err
	}
	var scratch []byte
	for bytes := 0; cursor.Next(); bytes += len(scratch) {
		if len(documents) == size || bytes >= maxBytes {
			next = string(cursor.Row().Key)
			break
		}
		scratch = cursor.Row().AppendDocument(scratch[:0])
		documents = append(documents, value.Lazy(string(scratch)))
	}
	if c.Next, c.Scanned = next, c.Scanned+int64(len(documents)); next == "" {
		c.End(Done)
	}
	return documents, cmp.Or(cursor.Err(), cursor.Close())
}

// keyAt returns the key at a position within some bounds, or "" if they have too few documents.
func (s Source) keyAt(b rows.Bounds, position int) (key string, err error) {
	cursor, err := s.All.Documents(s.Collection, b)
	if err != nil {
		return "", err
	}
	for i := 0; key == "" && cursor.Next(); i++ {
		if i == position {
			key = string(cursor.Row().Key)
		}
	}
	return key, cmp.Or(cursor.Err(), cursor.Close())
}
