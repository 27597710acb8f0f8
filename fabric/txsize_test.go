package fabric_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// repeating returns a document whose array "list" shares one item n times.
func repeating(item value.Value, n int) value.Value {
	return value.Object().With("list", value.Array(slices.Repeat([]value.Value{item}, n)...))
}

// beginWithSmallDocuments begins a transaction in which documents may have 1,000 bytes. "list" is a set in the collection "sets".
func beginWithSmallDocuments(t *testing.T) *fabric.Tx {
	t.Helper()
	f := openOn(t, memory.New(memory.Options{}), fabric.Limits{DocumentBytes: 1000})
	for _, change := range []fabric.SchemaChange{
		fabric.CreateCollection(fabric.CollectionSpec{Name: "plain", Type: 2}, nil),
		fabric.CreateCollection(fabric.CollectionSpec{Name: "stream", Type: 2, Stream: &fabric.StreamSpec{}}, nil),
		fabric.CreateCollection(fabric.CollectionSpec{Name: "sets", Type: 2}, nil),
		fabric.SetProperties("sets", fabric.Properties{CRDT: map[string]value.Value{"list": parse(t, `{"type":"set"}`)}}),
	} {
		if err := f.SchemaUpdate(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	tx, err := f.Begin(fabric.TxOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

// The test measures the allocations of the process, so it does not run in parallel.
func TestOversizedWriteIsNotEncoded(t *testing.T) {
	tx := beginWithSmallDocuments(t)
	doc := value.Object().With("other", repeating(value.String(strings.Repeat("x", 100_000)), 300))
	for _, collection := range []string{"plain", "sets", "stream"} {
		var before, after runtime.MemStats
		var err error
		testing.AllocsPerRun(1, func() {
			runtime.ReadMemStats(&before)
			_, err = tx.Write(fabric.NewWrite(fabric.Insert, collection, "", doc))
			runtime.ReadMemStats(&after)
		})
		if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 8 || fabric.CodeOf(err) != fabric.TooLarge {
			t.Errorf("%s: %v after allocating %d MB", collection, err, mb)
		}
	}
}

func TestWriteIsMeasuredByItsStoredText(t *testing.T) {
	t.Parallel()
	tx := beginWithSmallDocuments(t)
	doc := repeating(parse(t, `[{"a\n":true,"b":[]},null,false,1.5,"\"",{}]`), 20)
	padded := func(bytes int) value.Value {
		return doc.With("p", value.String(strings.Repeat("x", bytes-len(doc.String())-len(`,"p":""`))))
	}
	for _, collection := range []string{"plain", "stream"} {
		if _, err := tx.Write(fabric.NewWrite(fabric.Insert, collection, "", padded(1000))); err != nil {
			t.Errorf("%s at the limit: %v", collection, err)
		}
		if _, err := tx.Write(fabric.NewWrite(fabric.Insert, collection, "", padded(1001))); !strings.Contains(fmt.Sprint(err), "has 1001 bytes") {
			t.Errorf("%s above the limit: %v", collection, err)
		}
	}
	if _, err := tx.Write(fabric.NewWrite(fabric.Insert, "sets", "", repeating(value.String("same"), 1000))); err != nil {
		t.Errorf("a set of one element: %v", err)
	}
}
