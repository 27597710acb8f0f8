package fabric_test

import (
	"context"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func expectCommitError(t testing.TB, f *fabric.Fabric, want fabric.Code, wantText string, w ...fabric.Write) {
	t.Helper()
	_, err := f.Commit(context.Background(), fabric.Transaction{Writes: w})
	if fabric.CodeOf(err) != want || !strings.Contains(err.Error(), wantText) {
		t.Errorf("%v, want code %s and %q", err, want, wantText)
	}
}

func TestCountersStayWithinBounds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	update := func(doc string) fabric.Write { return fabric.NewWrite(fabric.Update, "items", "a", parse(t, doc)) }
	t.Run("declared", func(t *testing.T) {
		f := open(t, dir)
		create(t, f, "items", map[string]value.Value{"stock": parse(t, `{"type":"counter","min":0}`), "room.free": parse(t, `{"type":"counter","scale":1,"min":-1,"max":2.5}`)})
		expectCommitError(t, f, fabric.OutOfBounds, "stock is 0 and would go below 0: 1 cannot be subtracted", fabric.NewWrite(fabric.Insert, "items", "a", parse(t, `{"stock":-1}`)))
		commit(t, f, fabric.NewWrite(fabric.Insert, "items", "a", parse(t, `{"stock":5,"room":{"free":-1}}`)))
		expectCommitError(t, f, fabric.OutOfBounds, "room.free is -1 and would go above 2.5: 3.6 cannot be added", update(`{"stock":0,"room":{"free":2.6}}`))
		expectCommitError(t, f, fabric.OutOfBounds, "below -1: 0.1 cannot", update(`{"room":{"free":-1.1}}`))
		commit(t, f, update(`{"stock":2,"room":{"free":2.5}}`))
		commit(t, f, fabric.NewWrite(fabric.Remove, "items", "a", value.Null()))
	})
	f := open(t, dir)
	commit(t, f, fabric.NewWrite(fabric.Insert, "items", "a", parse(t, `{"stock":7}`)))
	commit(t, f, update(`{"stock":0}`))
	expectCommitError(t, f, fabric.OutOfBounds, "stock is 0", update(`{"stock":-3}`))
	if got := text(t, f, "items", "a"); got != `{"stock":0}` {
		t.Errorf("the document is %s", got)
	}
}

func TestBoundsCanBeDeclaredOnlyOnUnusedFields(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	create(t, f, "items", nil)
	commit(t, f, fabric.NewWrite(fabric.Insert, "items", "a", parse(t, `{"old":3}`)))
	declare := func(field, d string) error {
		return f.SchemaUpdate(context.Background(), fabric.SetProperties("items", fabric.Properties{CRDT: map[string]value.Value{field: parse(t, d)}}))
	}
	if err := declare("old", `{"type":"counter","min":0}`); err == nil || !strings.Contains(err.Error(), "such as a") {
		t.Errorf("a field that a document has: %v", err)
	}
	if err := declare("fresh", `{"type":"counter","max":4}`); err != nil {
		t.Fatal(err)
	}
	if err := declare("fresh", `{"type":"counter","max":5}`); err == nil {
		t.Error("a bound was changed")
	}
	expectCommitError(t, f, fabric.OutOfBounds, "above 4", fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"fresh":5}`)))
	commit(t, f, fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"fresh":4}`)))
}

// Deleting an expired document must keep its bounded counters, which other locations may still be changing.
func TestExpiryKeepsBoundedCounters(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "one", 1)
	r.found() // creates the fabric, with r as its only member
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2}, map[string]value.Value{"stock": parse(t, `{"type":"counter","min":0}`)}))
	r.patchSchemaDocument("kv", `{"expires":true}`) // as if another location had concurrently created the collection with expiry
	r.must(write(t, fabric.Insert, "kv", "a", `{"expireAt":`+itoa(wallBase/1000+10)+`,"stock":5}`), write(t, fabric.Insert, "kv", "b", `{"expireAt":`+itoa(wallBase/1000+10)+`,"stock":0}`))
	r.wall += 20_000
	r.alone() // marks all writes stable and runs background maintenance
	r.wall += 5000
	r.renew() // raises the clock's durable ceiling, so that it can issue stamps at the new time
	r.alone()
	if n := r.core.Counters().Purges; n != 2 || r.count("kv") != 0 {
		t.Fatalf("%d documents were deleted, %d are left", n, r.count("kv"))
	}
	r.digest(r.wall) // also checks that counts and indexes match the documents
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	if got, _, err := v.CounterRights("kv", "a", value.Path{"stock"}); err != nil || got.Value.Digits() != "5" {
		t.Errorf("the counter of the expired document holds %v, %v", got.Value, err)
	}
	r.must(write(t, fabric.Insert, "kv", "a", `{"stock":7}`))
	r.alone()
	if got := r.text("kv", "a"); got != `{"stock":7}` {
		t.Errorf("inserted anew it shows %s", got)
	}
}

// Bounded counters and expiry can be combined only in local collections. Elsewhere the counters of expired documents would stay forever.
func TestBoundsWithExpiryRequireLocalCollection(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "one", 1)
	r.found()
	bounds := map[string]value.Value{"n": parse(t, `{"type":"counter","max":9}`)}
	ttl := func(collection string) fabric.SchemaChange {
		return fabric.CreateIndex(collection, fabric.IndexSpec{Type: "ttl", Fields: []string{"until"}}, &fabric.Index{})
	}
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "lasting", Type: 2}, bounds))
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "passing", Type: 2, Expires: true}, nil))
	for way, change := range map[string]fabric.SchemaChange{
		"creation": fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Expires: true}, bounds),
		"index":    ttl("lasting"),
		"field":    fabric.SetProperties("passing", fabric.Properties{CRDT: bounds}),
	} {
		if err := r.schema(change); fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), "declare the counter without min and max") {
			t.Errorf("%s: %v", way, err)
		}
	}
	r.patchSchemaDocument("lasting", `{"expires":true}`)
	r.mustSchema(fabric.SetProperties("lasting", fabric.Properties{CRDT: map[string]value.Value{"n": bounds["n"], "plain": parse(t, `{"type":"counter"}`)}}))

	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "here", Type: 2, Expires: true, Local: true}, bounds))
	r.must(write(t, fabric.Insert, "here", "a", `{"expireAt":`+itoa(wallBase/1000+10)+`,"n":9}`))
	r.wall += 20_000
	r.alone()
	r.wall += 5000
	r.renew()
	r.alone()
	if got, rights := r.counter("here", "n"); r.core.Counters().Purges != 1 || got != 0 || rights != 9 {
		t.Errorf("after expiry the counter holds %d, and %d can be added", got, rights)
	}
}
