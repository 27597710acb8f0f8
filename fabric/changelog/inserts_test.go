package changelog_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/changelog"
)

// A record marks its inserts (an empty Before) with a bitmap in an extra pseudo-transaction.
func TestInsertsAreStoredInAFormThatOlderReadersSkip(t *testing.T) {
	t.Parallel()
	marked, plain := changelog.Record{Order: 3}, changelog.Record{Order: 3}
	for i := range int64(20) {
		at := stamp(1000+i, 1)
		change := changelog.Change{Type: changelog.Write, Collection: 16, Name: "docs", Key: "k", Stamp: at}
		plain.Transactions = append(plain.Transactions, changelog.Transaction{Stamp: at, Changes: []changelog.Change{change}})
		if i == 0 || i == 9 {
			change.Before = []byte{}
		}
		marked.Transactions = append(marked.Transactions, changelog.Transaction{Stamp: at, Changes: []changelog.Change{change}})
	}
	data := changelog.AppendRecord(nil, &marked)
	if got, err := changelog.DecodeRecord(3, data); err != nil || !reflect.DeepEqual(got, marked) {
		t.Errorf("read %+v, %v; want %+v", got, err, marked)
	}
	// An older reader sees one more transaction, which has no stamp and concerns no collection of a user.
	plain.Transactions = append(plain.Transactions, changelog.Transaction{Changes: []changelog.Change{{Type: changelog.Drop, Name: "\x01\x02", Key: "+"}}})
	if want := changelog.AppendRecord(nil, &plain); !bytes.Equal(data, want) {
		t.Errorf("stored %x, want %x", data, want)
	}
}
