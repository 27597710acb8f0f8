package migration

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func TestStoredGap(t *testing.T) {
	t.Parallel()
	var g gap
	err := loadRecord([]byte(`{"json":"{\"origin\":2,\"from\":9,\"lowest\":1,\"below\":3,\"after\":\"a:b:\"}"}`), &g)
	if want := (gap{Origin: 2, From: 9, Lowest: 1, Below: 3, After: "a:b:"}); g != want || err != nil {
		t.Errorf("got %+v, %v", g, err)
	}
}

// A migration has overwritten o.a and o.b, and a client has written o.b after the gap.
func TestRestoreYieldsOnlyToClients(t *testing.T) {
	t.Parallel()
	assign := func(to *writes, at clock.Time, names ...string) {
		for _, name := range names {
			to.add([]crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{"o", name}, Value: value.Int(2)}}, clock.Stamp{Time: at, Origin: 1}, true)
		}
	}
	var h rowHistory
	assign(&h.late, 1, "a", "b")
	assign(&h.others, 2, "b")
	assign(&h.migrated, 3, "a", "b", "c")
	stored, _ := value.Parse([]byte(`{"o":{"a":100,"b":300,"c":100}}`), value.DefaultLimits)
	row, fields := h.restore(&fabric.Collection{}, stored)
	if row.String() != `{"o":{"a":2,"b":300,"c":100}}` || len(fields.Assigned) != 1 || fields.Hashes["o.b"] != fabric.WrittenSince {
		t.Errorf("got %s, %+v", row, fields)
	}
}
