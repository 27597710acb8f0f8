package circuit

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// source is where document changes enter a Circuit, the dataflow graph that maintains a query's result incrementally. In
// FOR o IN orders FILTER o.open ..., closing an order must retract the row that the order produced earlier.
//
// So source stores the rows that it has emitted for each document in one key-value entry (cell), and can retract them without the earlier
// version of the document. A document without rows has no cell, and one whose evaluation failed has an empty cell.
//
//	prefix | document key -> ID and values of each row
type source struct {
	prefix     byte
	collection string
	segment    *segment // the stateless steps, such as filters and the projection, that turn a document into rows
}

// set evaluates the new version of a document, which is null after a removal. It retracts the rows that no longer result
// (weight -1), and emits the new ones (weight 1).
func (s *source) set(c *Circuit, key string, document value.Value, next receiver) {
	var added []row
	var failure error
	if !document.IsNull() {
		added, failure = s.segment.evaluate(c, row{values: []value.Value{document}}, key)
	}
	var cell []byte
	for _, r := range added {
		cell = appendText(appendText(cell, r.id), encodeValues(r.values))
	}
	cellKey := append([]byte{s.prefix}, key...)
	stored, found := c.cells.Get(cellKey)
	// Report that the document fails, or with a nil Err that it no longer does.
	if c.err == nil && (failure != nil || found && len(stored) == 0) {
		c.stop(c.output.Failure(Failure{Collection: s.collection, Key: key, Err: failure}))
	}
	switch needed := len(added) > 0 || failure != nil; {
	case found == needed && bytes.Equal(stored, cell):
		return
	case needed:
		c.cells.Put(cellKey, cell)
	default:
		c.cells.Delete(cellKey)
	}
	unchanged := make([]bool, len(added))
	for i, d := 0, (decoder{c, stored}); len(d.rest) > 0; i++ {
		old := row{id: string(d.readBytes()), values: c.decodeValues(d.readBytes(), len(s.segment.outputs)), ordinal: i}
		if i < len(added) && added[i].id == old.id && slices.EqualFunc(added[i].values, old.values, value.Identical) {
			unchanged[i] = true
		} else {
			next(old, -1)
		}
	}
	for i, r := range added {
		if !unchanged[i] {
			next(r, 1)
		}
	}
}
