package materialized

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// A materialized query stores each result row as a document, which needs a unique key. The key comes from the row's source document or
// group, or else from the row itself (fromResult): its explicit _key field, or a hash of its content. In that last case rows can share
// a key, and are stored as "a", "a:2" and so on, as in a full refresh (ResultKeys).
//
// To number them incrementally, Rows adds these entries (cells) to the state table, the key-value store of the incremental query (circuit):
//
//	duplicatesPrefix | key              -> how many rows have it; negative for a hash of their content
//	duplicatesPrefix | key | 0 | row ID -> the row, if the key is its explicit _key
const (
	duplicatesPrefix = circuit.FreePrefix
	// FreePrefix divides the state table: neither the circuit nor Rows uses keys that begin with this byte or a higher one.
	FreePrefix = duplicatesPrefix + 1
)

// Limits for the rows with the same explicit _key, because a change of one of them can renumber all.
const (
	maxDuplicates     = 64
	maxDuplicateBytes = 16 << 20
)

// ErrKeyCollision says that only a full refresh can assign the keys of the rows.
var ErrKeyCollision = errors.New("the _key values of its rows collide")

// Rows turns the output of a circuit into document writes. A positive Weight adds a row, and a negative one retracts it.
type Rows struct {
	Plan  *Plan
	Cells aggregate.Cells               // the circuit's state table
	Write func(key string, text []byte) // a nil text removes the document; the last call for a key counts
}

// Change applies one change of the result.
func (r *Rows) Change(c circuit.Change) error {
	if r.Plan.keys == fromResult {
		return r.changeNumbered(c)
	}
	pair := c.Value.Items() // withKeys has rewritten the query to return [source of the key, row]
	key := pair[0].Str()
	if strings.HasPrefix(key, "~") { // only the documents of Redis keys may have such a key
		key = escape(key, false)
	}
	switch r.Plan.keys {
	case fromDocumentAndOrdinal:
		key = NumberedKey(key, c.Ordinal)
	case fromGroup:
		key, _ = SplitGroup(c.Value)
	}
	r.Write(strings.Clone(key), documentText(pair[1], c.Weight))
	return nil
}

// documentText returns the JSON document of an added row, or nil for a retracted one.
func documentText(row value.Value, weight int64) []byte {
	if weight < 0 {
		return nil
	}
	return value.AppendJSON(nil, Row(row))
}

func countCell(key string) []byte { return append([]byte{duplicatesPrefix}, key...) }

func (r *Rows) count(key string) (rows int, explicit bool) {
	cell, _ := r.Cells.Get(countCell(key))
	n, _ := binary.Varint(cell)
	return int(max(n, -n)), n > 0
}

// nthKey returns the key of the nth row with one key, counting from 1.
func nthKey(key string, n int) string {
	if n == 1 {
		return key
	}
	return NumberedKey(key, n)
}

// changeNumbered applies a change to a row whose key comes from the row itself. Duplicates get the keys KEY:2, KEY:3 and so on.
func (r *Rows) changeNumbered(c circuit.Change) error {
	key, explicit := resultKey(c.Value)
	before, wasExplicit := r.count(key)
	after := before + int(c.Weight)
	if before > 0 && explicit != wasExplicit || explicit && after > maxDuplicates || after > before && r.collides(key, after) {
		return fmt.Errorf("%w: %s", ErrKeyCollision, key)
	}
	switch {
	case after == 0:
		r.Cells.Delete(countCell(key))
	case explicit:
		r.Cells.Put(countCell(key), binary.AppendVarint(nil, int64(after)))
	default:
		r.Cells.Put(countCell(key), binary.AppendVarint(nil, -int64(after)))
	}
	text, last := documentText(c.Value, c.Weight), max(before, after)
	if r.Write(nthKey(key, last), text); !explicit { // rows with one hash are equal
		return nil
	}
	cellPrefix := append(countCell(key), 0)
	if cell := append(cellPrefix, c.ID...); text == nil {
		r.Cells.Delete(cell)
	} else {
		r.Cells.Put(cell, text)
	}
	if last == 1 {
		return nil
	}
	return r.renumber(key, cellPrefix)
}

// renumber writes all rows with the same explicit _key, in the order of the result.
func (r *Rows) renumber(key string, cellPrefix []byte) error {
	n, size := 0, 0
	r.Cells.Scan(cellPrefix, state.PrefixEnd(cellPrefix), func(_, text []byte) bool {
		n, size = n+1, size+len(text)
		r.Write(nthKey(key, n), append([]byte(nil), text...))
		return size <= maxDuplicateBytes
	})
	if size > maxDuplicateBytes {
		return fmt.Errorf("%w: %s", ErrKeyCollision, key)
	}
	return nil
}

// collides reports whether the nth row with a key would get the key of another row, as the second "a" and the first "a:2" do.
func (r *Rows) collides(key string, n int) bool {
	if n > 1 {
		others, _ := r.count(NumberedKey(key, n))
		return others > 0
	}
	colon := strings.LastIndexByte(key, ':')
	if colon < 0 {
		return false
	}
	number, _ := strconv.Atoi(key[colon+1:]) // 0 if it is none
	others, _ := r.count(key[:colon])
	return number > 1 && number <= others
}
