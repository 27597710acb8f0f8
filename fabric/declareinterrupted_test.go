package fabric_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

const laterSeconds = wallBase/1000 + 1000

// newTTLBuild returns two replicas that have begun to build a ttl index. The documents 0 and z have expired, and n others expire later.
func newTTLBuild(t *testing.T, n int) (all []*replica, reads *int) {
	all, reads = newUnlinkedShop(t, 1)
	a := all[0]
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	a.must(numberedWrites(t, n, `{"n":%d,"at":`+itoa(laterSeconds)+`}`)...)
	a.must(put(t, "c", "0", `{"at":1}`), put(t, "c", "z", `{"at":1}`))
	a.mustSchema(createTTL())
	exchange(all)
	for _, r := range all {
		r.deferTruncations()
		if r.upkeepOnce(); !r.isBuilding("c") {
			t.Fatal("the build took one round")
		}
	}
	return all, reads
}

func (r *replica) dropFirstIndex() {
	r.mustSchema(fabric.DropIndex("c", r.definitionOf("c").Indexes[0].Name, new(fabric.Index)))
}

func TestExpiryDeadlineAwaitsTTLBuild(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a := all[0]
	a.mustSchema(collectionOf("c"))
	a.must(append(numberedWrites(t, 5, `{"n":%d}`), put(t, "c", "last", `{"at":`+itoa(laterSeconds)+`}`))...)
	a.mustSchema(createTTL())
	for _, want := range []int64{0, laterSeconds * 1000} {
		if at, err := fabric.FirstExpiry(a.core); at != want || err != nil {
			t.Errorf("the deadline is %d, %v; want %d", at, err, want)
		}
		a.upkeep()
	}
}

func TestTTLDropReadsOnlyExpiredDocuments(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, reads := newTTLBuild(t, documents)
	a, b := all[0], all[1]
	b.upkeep()
	a.upkeep()
	a.learn(all)
	a.upkeep() // purges 0 and z, which b must then find itself
	a.must(put(t, "c", "unreported", `{"at":1}`))
	*reads = 0
	a.dropFirstIndex()
	if exchange(all); *reads > documents/2 || a.count("c") != documents || b.count("c") != documents {
		t.Errorf("%d reads; %d and %d documents are left", *reads, a.count("c"), b.count("c"))
	}
}

// The store has no expiry entries for what the group of the drop has written before it.
func TestTTLDropSeesItsOwnGroup(t *testing.T) {
	t.Parallel()
	for _, declares := range []bool{false, true} {
		all, _ := newUnlinkedShop(t, 1)
		a := all[0]
		a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
		expired := put(t, "c", "expired", `{"at":1}`)
		create := fabric.CreateIndex("c", fabric.IndexSpec{Name: "t", Type: "ttl", Fields: []string{"at"}}, new(fabric.Index))
		before, first := create, fabric.SchemaChange(func(*schema.Schema) ([]fabric.Write, error) { return []fabric.Write{expired}, nil })
		if declares {
			before, first = first, before
		}
		a.mustSchema(before)
		a.do(func() error {
			return fabric.SequenceInOrder(a.core, a.wall, first, fabric.DropIndex("c", "t", new(fabric.Index)))
		})
		if a.text("c", "expired") != "" {
			t.Errorf("declared in the group %v: the document has returned", declares)
		}
	}
}

// buildInterruptions lists what can happen to the collection c during a build.
func buildInterruptions() map[string]func(*replica) {
	return map[string]func(*replica){
		"truncation": func(r *replica) { r.truncateNow("c") },
		"index drop": (*replica).dropFirstIndex,
		"collection drop": func(r *replica) {
			r.mustSchema(fabric.DropCollection("c"))
			r.mustSchema(collectionOf("c"))
		},
	}
}

func TestInterruptedTTLBuild(t *testing.T) {
	t.Parallel()
	for name, interrupt := range buildInterruptions() {
		for crashed := range 2 {
			all, _ := newTTLBuild(t, 10)
			interrupt(all[0])
			all[0].must(put(t, "c", "105", `{"at":`+itoa(laterSeconds)+`}`))
			exchange(all)
			all[crashed].crash()
			replicateAndMaintain(all)
			want := map[string]string{"truncation": "1 0", "index drop": "10 10", "collection drop": "1 1"}[name]
			for _, r := range all {
				before := r.count("c")
				r.wall = laterSeconds*1000 + 1
				if got := fmt.Sprint(before, r.count("c")); got != want || fabric.Builds(r.core) > 0 || r.digest(r.wall).Hash != all[0].digest(r.wall).Hash {
					t.Errorf("%s at %s: the counts are %s, want %s; %d builds", name, r.name, got, want, fabric.Builds(r.core))
				}
			}
		}
	}
}

func TestInterruptedUniqueBuild(t *testing.T) {
	t.Parallel()
	for name, interrupt := range buildInterruptions() {
		for _, crashes := range []bool{false, true} {
			r := newReplica(t, name, 1)
			r.found()
			r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true}, nil))
			r.must(append(numberedWrites(t, 10, `{"u":%d}`), put(t, "c", "twin", `{"u":100}`))...)
			r.deferTruncations()
			r.buildInRoundsOf(2)
			r.mustSchema(fabric.CreateIndex("c", uniqueOnU(), new(fabric.Index)))
			r.upkeepOnce()
			interrupt(r)
			if r.must(put(t, "c", "scanned", `{"u":100}`), put(t, "c", "unscanned", `{"u":102}`)); crashes {
				r.crash()
			}
			if r.upkeep(); fabric.Builds(r.core) > 0 {
				t.Errorf("%s, crash %v: the build remains", name, crashes)
			}
			if r.digest(r.wall); name == "truncation" {
				r.expectRefusal(fabric.UniqueViolated, "", put(t, "c", "new", `{"u":100}`))
			}
		}
	}
}
