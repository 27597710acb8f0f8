package fabric_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// numberedWrites returns n documents of c with the keys 100, 101 and so on. The format gets the key.
func numberedWrites(t testing.TB, n int, format string) (writes []fabric.Write) {
	for i := 100; i < 100+n; i++ {
		writes = append(writes, put(t, "c", fmt.Sprint(i), fmt.Sprintf(format, i)))
	}
	return writes
}

func (r *replica) isBuilding(collection string) bool {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(collection)
	return !coll.Indexes[0].Ready
}

func declareCRDT(t testing.TB, collection, field, declaration string) fabric.SchemaChange {
	return fabric.SetProperties(collection, fabric.Properties{CRDT: map[string]value.Value{field: parse(t, declaration)}})
}

func createTTL() fabric.SchemaChange {
	return fabric.CreateIndex("c", fabric.IndexSpec{Type: "ttl", Fields: []string{"at"}}, new(fabric.Index))
}

func TestTTLAndCRDTDeclarationsReadFewDocuments(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, reads := newUnlinkedShop(t, 1)
	all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	all[0].must(numberedWrites(t, documents, `{"n":%d}`)...)
	exchange(all)
	for i, change := range []fabric.SchemaChange{declareCRDT(t, "c", "n", `{"type":"counter","scale":2}`),
		declareCRDT(t, "c", "best", `{"type":"max","by":"amount"}`), createTTL()} {
		*reads = 0
		all[0].mustSchema(change)
		if exchange(all); *reads > documents/3 {
			t.Errorf("change %d: %d reads at both replicas", i, *reads)
		}
	}
}

// Concurrent raises outlive the declaration of their field, and the next declaration decides again which of them shows.
func TestDeclarationReviewsOverruledIncreasingField(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 5)
	a, b := all[0], all[1]
	noError(t, a.declare("orders", "false", `{"increasing":["best.bid"]}`))
	exchange(all)
	a.must(put(t, "orders", "1", `{"best":{"agent":"a","bid":2}}`))
	b.must(put(t, "orders", "1", `{"best":{"agent":"b","bid":1}}`))
	exchange(all)
	want := a.text("orders", "1")
	a.mustSchema(setReferences()) // replaces all promises, as the concurrent change of an older version does
	overruled := a.text("orders", "1")
	a.mustSchema(declareCRDT(t, "orders", "best", `{"type":"max","by":"bid"}`))
	if got := a.text("orders", "1"); got != want || overruled == want {
		t.Errorf("%s, then %s, then %s", want, overruled, got)
	}
}

func TestChangedMergeRulesReadOnlyUnfoldedDocuments(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, reads := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	a.mustSchema(declareCRDT(t, "c", "n", `{"type":"max"}`))
	a.must(numberedWrites(t, documents, `{"n":%d}`)...)
	healAndActivate(all)
	for name, change := range map[string]func(){
		"max becomes increasing": func() { noError(t, a.declare("c", "false", `{"increasing":["n"]}`)) },
		"declarations disagree": func() {
			for i, r := range all {
				r.mustSchema(declareCRDT(t, "c", "best", fmt.Sprintf(`{"type":"max","by":"%c"}`, 'x'+i)))
			}
			b.must(write(t, fabric.Update, "c", "100", `{"best":{"x":2,"y":1}}`))
			b.must(write(t, fabric.Update, "c", "100", `{"best":{"x":1,"y":2}}`))
			b.must(write(t, fabric.Update, "c", "101", `{"best":{"x":1,"y":2}}`))
			a.must(write(t, fabric.Update, "c", "101", `{"best":{"x":2,"y":1}}`))
		},
	} {
		*reads = 0
		change()
		if exchange(all); *reads > documents {
			t.Errorf("%s: %d reads at both replicas", name, *reads)
		}
		if a.digest(a.wall).Hash != b.digest(a.wall).Hash {
			t.Errorf("%s: %s", name, differences(t, a, b, a.wall))
		}
		healAndActivate(all)
	}
}

// A field that was written under two rules keeps both states when it is folded. A region can fold it before it copies a third rule.
func TestLateMergeRuleInARegionReachesFoldedDocuments(t *testing.T) {
	t.Parallel()
	w := newExpiryWorkload(t, 0, "", true)
	a, b := w.all[0], w.all[1]
	for i := range 5 {
		a.must(put(t, "orders", fmt.Sprint("eu:", i), `{}`))
	}
	exchange(w.all)
	for i, rule := range []string{"multi", "set", "counter"} {
		w.all[i].buildInRoundsOf(2)
		w.definers[i].mustSchema(declareCRDT(t, "orders", "n", `{"type":"`+rule+`"}`))
	}
	for i, r := range w.all[:2] {
		w.copyDefinitions(i)
		for n := range 2 {
			r.must(write(t, fabric.Update, "orders", "eu:1", fmt.Sprintf(`{"n":["%s%d"]}`, r.name, n)))
		}
	}
	for range 3 {
		exchange(w.all)
		a.learn(w.all)
		a.upkeep()
	}
	before := a.text("orders", "eu:1")
	w.copyDefinitions(2)
	exchange(w.all)
	if got, want := a.text("orders", "eu:1"), b.text("orders", "eu:1"); got != want || want == before {
		t.Errorf("the folded document was %s and is %s, and the other copy is %s", before, got, want)
	}
}

// digest compares the count with the documents.
func TestCountIsExactThroughoutTTLBuild(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, later := all[0], fmt.Sprintf(`{"at":%d}`, wallBase/1000+100)
	a.mustSchema(collectionOf("c"))
	a.must(numberedWrites(t, 20, `{"at":%d}`)...)
	a.must(put(t, "c", "later", later), put(t, "c", "moved", later), put(t, "c", "never", `{}`))
	a.mustSchema(createTTL())
	a.must(put(t, "c", "moved", `{"at":1}`))
	exchange(all)
	_, token := a.changesSince("now", "")
	for round := 0; a.isBuilding("c"); round++ {
		a.upkeepOnce()
		if a.digest(a.wall); round == 4 {
			a.sync()
			a.crash()
			all = append(all, newReplica(t, "late", 3))
			a.join(all[2])
		}
	}
	a.upkeep()
	a.sync()
	if changes, _ := a.changesSince(token, ""); len(changes) != 21 || len(all) != 3 {
		t.Errorf("%d replicas; the feed has %q", len(all), changes)
	}
	replicateAndMaintain(all)
	for _, r := range all {
		r.digest(a.wall + 10_000)
		r.digest(a.wall + 200_000)
	}
}

func uniqueOnU() fabric.IndexSpec {
	return fabric.IndexSpec{Name: "u", Type: "persistent", Fields: []string{"u"}, Unique: true}
}

func TestUniqueBuildMeetsWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		writes []fabric.Write
		ready  bool
	}{
		"duplicate stays":   {[]fabric.Write{remove("c", "101")}, false},
		"duplicate removed": {[]fabric.Write{remove("c", "twin")}, true},
		"holder removed":    {[]fabric.Write{remove("c", "100")}, true},
		"value passed on":   {[]fabric.Write{remove("c", "twin"), put(t, "c", "0", `{"u":100}`)}, false},
		"unscanned value":   {[]fabric.Write{remove("c", "twin"), put(t, "c", "0", `{"u":109}`)}, false},
	} {
		for _, crashes := range []bool{false, true} {
			r := newReplica(t, name, 1)
			r.found()
			r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true}, nil))
			r.must(append(numberedWrites(t, 10, `{"u":%d}`), put(t, "c", "twin", `{"u":100}`))...)
			r.buildInRoundsOf(2)
			r.mustSchema(fabric.CreateIndex("c", uniqueOnU(), new(fabric.Index)))
			r.upkeepOnce()
			if r.must(c.writes...); crashes {
				r.crash()
			}
			if r.upkeep(); r.isBuilding("c") == c.ready {
				t.Errorf("%s, crash %v: ready is %v", name, crashes, !c.ready)
			} else if c.ready {
				r.expectRefusal(fabric.UniqueViolated, "", put(t, "c", "new", `{"u":100}`))
				r.digest(r.wall)
			}
		}
	}
}

// openLocal returns a fabric with small rounds, and the local collection c.
func openLocal(t *testing.T, db kv.DB) *fabric.Fabric {
	cfg := configOf(1)
	cfg.Options.BuildRound = 4
	f := openRunning(t, db, cfg)
	noError(t, f.SchemaUpdate(t.Context(), fabric.DropCollection("c")))
	noError(t, f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true, Expires: true}, nil)))
	return f
}

func TestLargeUniqueIndexIsCreatedOrRefused(t *testing.T) {
	t.Parallel()
	db := &countingDB{DB: memory.New(memory.Options{})}
	f := openLocal(t, db)
	const documents, valueBytes = 100, 1000
	commit(t, f, numberedWrites(t, documents, `{"u":"%d`+strings.Repeat("x", valueBytes)+`"}`)...)
	db.mu.Lock()
	db.largestBatchBytes = 0
	db.mu.Unlock()
	commit(t, f, put(t, "c", "0", `{"u":1}`), put(t, "c", "twin", `{"u":1}`))
	_, _, err := f.CreateIndex(t.Context(), "c", uniqueOnU())
	if coll, _ := f.Collection("c"); fabric.CodeOf(err) != fabric.UniqueViolated || !strings.Contains(err.Error(), "twin") || len(coll.Indexes) > 0 {
		t.Fatalf("%v; indexes: %v", err, coll.Indexes)
	}
	commit(t, f, remove("c", "twin"), put(t, "c", "-", `{"u":1,"expireAt":1}`), put(t, "c", "00", `{"u":1,"expireAt":1}`))
	abandoned, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, _ = f.CreateIndex(abandoned, "c", uniqueOnU())
	if x, created, err := f.CreateIndex(t.Context(), "c", uniqueOnU()); err != nil || created || !x.Ready {
		t.Fatalf("the repeated request: %+v, %v, %v", x, created, err)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if found, err := v.Lookup("c", "u", nil, 2*documents); err != nil || len(found) != documents+1 {
		t.Errorf("the index has %d documents, %v", len(found), err)
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.largestBatchBytes > documents*valueBytes/4 {
		t.Errorf("a batch of %d bytes", db.largestBatchBytes)
	}
}

// markerStore counts how often scans read the document with the key marker.
type markerStore struct {
	kv.DB
	seen atomic.Int64
}

type markerIterator struct {
	kv.Iterator
	store *markerStore
}

func (s *markerStore) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.DB.Scan(lower, upper)
	return markerIterator{it, s}, err
}

func (it markerIterator) Next() bool {
	ok := it.Iterator.Next()
	if ok && strings.HasSuffix(string(it.Key()), "marker") {
		it.store.seen.Add(1)
	}
	return ok
}

func TestBoundedCounterScansOnceBesideWriters(t *testing.T) {
	t.Parallel()
	for violating, want := range map[int]fabric.Code{0: "", 2: fabric.BadArgument, 3: fabric.BadArgument} {
		db, attempts := &markerStore{DB: memory.New(memory.Options{})}, 0
		f := openRunning(t, &fabrictest.Store{DB: db}, configOf(1))
		commit(t, f, put(t, "c", "marker", `{}`))
		err := f.SchemaUpdate(t.Context(), func(s *schema.Schema) ([]fabric.Write, error) {
			if attempts++; attempts == violating {
				commit(t, f, put(t, "c", "late", `{"left":1}`))
			} else if attempts <= 3 { // the fourth holds the sequencing lock
				commit(t, f, put(t, "c", fmt.Sprint(attempts), `{}`))
			}
			return declareCRDT(t, "c", "left", `{"type":"counter","min":0}`)(s)
		})
		if fabric.CodeOf(err) != want || want == "" && err != nil || db.seen.Load() != 1 {
			t.Errorf("a violation in attempt %d: %v after %d scans", violating, err, db.seen.Load())
		}
	}
}
