package points

import (
	"bytes"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Erasing a person's data must also delete their time series. A series is identified by the values of its tag fields, such as a user id;
// their encoding is its name. Points are first stored in the batches in which they arrived, and later compacted into chunks of one series.

// Selector is called with each string among the tag values of a series, and its position. The series is selected if any call returns true.
type Selector func(i int, text string) bool

// has reports whether the series with this encoded name is selected. A nil Selector selects none.
func (s Selector) has(name []byte) bool {
	for i := 0; s != nil && len(name) > 0; i++ {
		v, rest, err := value.DecodeStableKey(name)
		if err != nil {
			return false // readers report the damage
		}
		if name = rest; v.Kind() == value.KindString && s(i, v.Str()) {
			return true
		}
	}
	return false
}

// Eraser builds a Round, a set of changes to the store, that deletes whole time series with their roll-ups. It does not need
// the collection's schema, so it also works on points that were stored with other fields.
type Eraser struct {
	round   *Round
	selects Selector
}

// NewEraser begins a round over the records with the key prefix space, which is a result of Space.
func NewEraser(r kv.Reader, space []byte, selects Selector) Eraser {
	return Eraser{(&Table{space: space}).round(r, 0), selects}
}

// Visit removes the selected series from a record.
func (e Eraser) Visit(key, data []byte) error {
	rest := key[len(e.round.table.space):]
	before, after := 1, timeBytes // the bytes around the name of the series
	switch rest[0] {              // the kind of record
	case counted: // the number of points
		return nil
	case arrivals: // a batch that is not compacted yet
		return e.eraseFromArrival(key, data)
	case settling, rollups:
		// A settling record marks a chunk whose points still carry commit timestamps for conflict resolution. Its key has the newest of
		// them before the name, and a roll-up's key has the width of its time buckets there.
		before += 8
	case reached: // the progress of a series' roll-ups
		after = 0
	}
	if len(rest) < before+after {
		return corrupt(key, codec.ErrMalformed)
	}
	if !e.selects.has(rest[before : len(rest)-after]) {
		return nil
	}
	if rest[0] == chunks {
		chunk, err := codec.DecodePointChunk(data)
		if err != nil {
			return corrupt(key, err)
		}
		e.round.Shown -= int64(chunk.Shown) // the count of visible points
	}
	e.round.delete(bytes.Clone(key))
	return nil
}

// eraseFromArrival removes the selected series from a batch of points that is not compacted yet.
func (e Eraser) eraseFromArrival(key, data []byte) error {
	r := codec.ReadPoints(data)
	var kept []codec.PointPart
	parts := r.Parts
	for p := (codec.PointPart{}); r.Next(&p); {
		if !e.selects.has(p.Key) {
			kept = append(kept, p)
		}
	}
	switch {
	case r.Err() != nil:
		return corrupt(key, r.Err())
	case len(kept) == parts:
	case len(kept) == 0:
		e.round.delete(bytes.Clone(key))
	default:
		batch := codec.AppendPointsHead(nil, r.Layout, r.Fields, len(kept))
		for i := range kept {
			batch = codec.AppendPointPart(batch, &kept[i])
		}
		e.round.put(bytes.Clone(key), batch)
	}
	return nil
}

// Finish returns the changes, with the stored number of points updated.
func (e Eraser) Finish() (*Round, error) { return e.round.counting() }
