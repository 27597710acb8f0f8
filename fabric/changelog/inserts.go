package changelog

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// An insert is a write whose Before, the document's previous content, is empty but not nil. That content is not stored.
//
// A stored changelog record with inserts ends with a trailer that marks them: it has one bit for each change, up to the last
// insert. The trailer is encoded as a transaction without a stamp that drops collection 0, with the bits as its name. Older
// readers skip it, like any change of a collection that is not a user's, so the record needs no new version.

// trailerKey is the key of the trailer's only change.
const trailerKey = "+"

// insertBits returns the bits of the trailer, or nil if no change is an insert.
func insertBits(transactions []Transaction) (bits []byte) {
	n := 0
	for i := range transactions {
		for j := range transactions[i].Changes {
			if c := &transactions[i].Changes[j]; c.Type == Write && c.Before != nil && len(c.Before) == 0 {
				bits = append(bits, make([]byte, n/8+1-len(bits))...)
				bits[n/8] |= 1 << (n % 8)
			}
			n++
		}
	}
	return bits
}

// appendTrailer appends the trailer to a record. last is the stamp of the transaction before it.
func appendTrailer(dst, bits []byte, last clock.Stamp) []byte {
	dst = codec.AppendUvarint(appendStampAfter(dst, clock.Stamp{}, last), 1)
	return appendChange(dst, &Change{Type: Drop, Name: string(bits), Key: trailerKey}, clock.Stamp{})
}

func isTrailer(t *Transaction) bool {
	return t.Stamp.IsZero() && len(t.Changes) == 1 && t.Changes[0].Type == Drop && t.Changes[0].Collection == 0 && t.Changes[0].Key == trailerKey
}

// applyTrailer removes the trailer from decoded transactions, and gives each insert an empty Before.
func applyTrailer(transactions []Transaction) []Transaction {
	bits := ""
	for len(transactions) > 0 && isTrailer(&transactions[len(transactions)-1]) {
		bits, transactions = transactions[len(transactions)-1].Changes[0].Name, transactions[:len(transactions)-1]
	}
	n := 0
	for i := range transactions {
		for j := range transactions[i].Changes {
			if n/8 < len(bits) && bits[n/8]>>(n%8)&1 == 1 {
				transactions[i].Changes[j].Before = []byte{}
			}
			n++
		}
	}
	return transactions
}
