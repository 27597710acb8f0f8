package replication

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// decodeThroughCache encodes a log entry with one dependency, decodes it through d as a receiver would, and checks the dependency. d may be nil.
func decodeThroughCache(t *testing.T, d *DecodeCache, fabric, body string, depTime clock.Time) codec.Entry {
	t.Helper()
	e := codec.Entry{Stamp: clock.Stamp{Time: clock.TimeOf(9000), Origin: 1}, Deps: clock.Vector{{Origin: 2, Time: depTime}}, Body: []byte(body)}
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
		t.Fatalf("%s of %s has the dependencies %s, want %s: %v", body, fabric, b.Entries[0].Deps, e.Deps, err)
	}
	return b.Entries[0]
}

func TestDependenciesAreDecodedOnceInAProcess(t *testing.T) {
	t.Parallel()
	var d DecodeCache
	uncached, first, second := decodeThroughCache(t, nil, "f", "a", 5), decodeThroughCache(t, &d, "f", "a", 5), decodeThroughCache(t, &d, "f", "a", 5)
	if !same(first.Deps, second.Deps) || !reflect.DeepEqual(uncached, second) {
		t.Errorf("decoded without the cache %+v, first %+v, second %+v", uncached, first, second)
	}
	decodeThroughCache(t, &d, "another fabric", "a", 6)
	decodeThroughCache(t, &d, "f", "a fork", 7)
}
