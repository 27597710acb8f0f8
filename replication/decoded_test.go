package replication

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// received gives an entry with one dependency as a machine has it after decoding.
func received(t *testing.T, d *DecodeCache, fabric, body string, seen clock.Time) codec.Entry {
	t.Helper()
	e := codec.Entry{Stamp: clock.Stamp{Time: clock.TimeOf(9000), Origin: 1}, Deps: clock.Vector{{Origin: 2, Time: seen}}, Body: []byte(body)}
	e.Chain = codec.ChainNext(0, e.Stamp.Time, codec.BodyHash(e.Body))
	data, err := codec.AppendBatch(nil, 1, 0, []codec.LogRecord{{Time: e.Stamp.Time, Data: codec.AppendLogRecord(nil, &e, codec.Past{}, false)}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := codec.SplitBatch(data)
	if err == nil {
		err = d.decode(fabric, &b.Coded[0], &b.Entries[0], codec.Past{})
	}
	if err != nil || !b.Entries[0].Deps.Equal(e.Deps) {
		t.Fatalf("%s of %s has seen %s, want %s: %v", body, fabric, b.Entries[0].Deps, e.Deps, err)
	}
	return b.Entries[0]
}

func TestDependenciesAreDecodedOnceInAProcess(t *testing.T) {
	t.Parallel()
	var d DecodeCache
	alone, first, second := received(t, nil, "f", "a", 5), received(t, &d, "f", "a", 5), received(t, &d, "f", "a", 5)
	if !same(first.Deps, second.Deps) || !reflect.DeepEqual(alone, second) {
		t.Errorf("decoded alone %+v, first %+v, second %+v", alone, first, second)
	}
	received(t, &d, "another fabric", "a", 6)
	received(t, &d, "f", "a fork", 7)
}
