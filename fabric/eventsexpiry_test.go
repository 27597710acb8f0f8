package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// advanceAndReplicate advances all clocks, replicates, and runs background maintenance. It does not commit the removals that publish expiry events.
func advanceAndReplicate(all []*replica, ms int64) {
	for _, r := range all {
		r.wall += ms
		r.renew() // raises the durable upper bound of r's timestamps
	}
	for range 3 {
		exchange(all)
		for _, r := range all {
			r.learn(all) // tells r which writes all replicas have
			r.upkeep()
		}
	}
}

// countExpiryEvents counts the expiry events in this replica's change stream of a collection.
func (r *replica) countExpiryEvents(collection string) (n int) {
	r.t.Helper()
	for _, events := range r.eventsOf(collection) {
		for _, e := range events {
			if strings.HasPrefix(e, "expire ") {
				n++
			}
		}
	}
	return n
}

// Replica b reinserts an expired document while a concurrently removes the expired version. The new version must survive.
func TestExpiryKeepsConcurrentReinsert(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found() // creates the fabric
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Model: "KV", Expires: true, Events: true}, nil))
	a.join(b)
	a.must(write(t, fabric.Insert, "kv", "lock", fmt.Sprintf(`{"expireAt":%d,"value":"a"}`, wallBase/1000+10)))
	advanceAndReplicate(all, 20_000)
	rev := b.must(write(t, fabric.Insert, "kv", "lock", `{"value":"b"}`)).Results[0].Rev
	a.wall += 1000
	a.removeExpired()
	if n := a.countExpiryEvents("kv"); n != 1 {
		t.Fatalf("a has published %d expiries", n)
	}
	advanceAndReplicate(all, 1000)
	for _, r := range all {
		d, found, _, err := r.core.Get("kv", "lock", r.wall)
		if err != nil || !found || string(d.Text) != `{"value":"b"}` || d.Rev() != rev {
			t.Errorf("%s has %v %s with revision %s, want what b wrote with %s: %v", r.name, found, d.Text, d.Rev(), rev, err)
		}
	}
	if a.digest(a.wall).Hash != b.digest(a.wall).Hash {
		t.Error("the replicas differ")
	}
}

// Replica a creates a TTL index while b concurrently refreshes a document. Expiry must wait until b has the index.
func TestExpiryWaitsUntilTTLIndexIsReplicated(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, nil))
	a.join(b)
	a.must(write(t, fabric.Insert, "docs", "old", fmt.Sprintf(`{"n":1,"seen":%d}`, wallBase/1000)), write(t, fabric.Insert, "docs", "gone", fmt.Sprintf(`{"seen":%d}`, wallBase/1000)))
	advanceAndReplicate(all, 60_000)
	var existed fabric.Index
	a.mustSchema(fabric.CreateIndex("docs", fabric.IndexSpec{Type: schema.TTL, Fields: []string{"seen"}, ExpireAfter: 30}, &existed))
	b.must(write(t, fabric.Update, "docs", "old", fmt.Sprintf(`{"seen":%d}`, b.wall/1000)))
	a.upkeep()
	a.removeExpired()
	for range 2 {
		advanceAndReplicate(all, 1000)
		a.removeExpired()
	}
	advanceAndReplicate(all, 1000)
	for _, r := range all {
		if got, want := r.text("docs", "old"), fmt.Sprintf(`{"n":1,"seen":%d}`, wallBase/1000+60); got != want {
			t.Errorf("%s has %q, want %q", r.name, got, want)
		}
		if n := r.countExpiryEvents("docs"); n != 1 {
			t.Errorf("%s has %d expiries, want that of one document", r.name, n)
		}
	}
}

// TestEventsChangeNoDocument writes the same to a collection with events and to one without: expiry must leave the same documents in both.
func TestEventsChangeNoDocument(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	expired := 0
	for seed := range testsize.Of[uint64](18, 30) {
		rng := rand.New(rand.NewPCG(seed, 23))
		var all []*replica
		for i := range 2 + int(seed%2) {
			all = append(all, newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i)))
		}
		all[0].found()
		for _, name := range []string{"docs", "twin"} {
			all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: 2, Expires: true, Events: name == "docs"}, nil))
		}
		all[0].join(all[1:]...)
		for n := range 150 {
			r := all[rng.IntN(len(all))]
			for _, o := range all {
				o.wall += 300
			}
			switch rng.IntN(10) {
			case 0, 1, 2:
				r.renew()
				r.learn(all)
				r.upkeep()
				r.removeExpired()
			case 3, 4, 5:
				for o := all[rng.IntN(len(all))]; r != o && r.pull(o, o.self, 1<<30) > 0; {
				}
			default:
				r.writeTwins(rng, n)
			}
			if n == 75 { // add a TTL index, which reaches the other replicas later
				var existed fabric.Index
				for _, name := range []string{"docs", "twin"} {
					r.mustSchema(fabric.CreateIndex(name, fabric.IndexSpec{Type: schema.TTL, Fields: []string{"seen"}, ExpireAfter: 5}, &existed))
				}
			}
		}
		exchange(all)
		for _, r := range all {
			for k := range 4 {
				key := fmt.Sprint("k", k)
				if with, without, first := r.text("docs", key), r.text("twin", key), all[0].text("docs", key); with != without || with != first {
					t.Errorf("seed %d: %s has %s as %q, without events %q, the first has %q", seed, r.name, key, with, without, first)
				}
			}
		}
		expired += all[0].countExpiryEvents("docs")
	}
	if expired < 100 {
		t.Errorf("little happened: %d expiries", expired)
	}
}

// writeTwins makes one write to both collections.
func (r *replica) writeTwins(rng *rand.Rand, n int) {
	r.t.Helper()
	op := []fabric.WriteOp{fabric.Upsert, fabric.UpsertPatch, fabric.UpsertPatch, fabric.Remove}[rng.IntN(4)]
	doc := value.Object(value.Member{Name: fmt.Sprint("f", rng.IntN(3)), Value: value.Int(int64(n))})
	if at := r.wall/1000 + int64(rng.IntN(6)); rng.IntN(3) > 0 {
		doc = doc.With([]string{"expireAt", "seen"}[rng.IntN(2)], value.Int(at))
	}
	key := fmt.Sprint("k", rng.IntN(4))
	var writes []fabric.Write
	for _, name := range []string{"docs", "twin"} {
		w := fabric.NewWrite(op, name, key, doc)
		w.IgnoreAbsent = true
		writes = append(writes, w)
	}
	r.must(writes...)
}

// The expiry of a strong (single-writer) document is published by its owning location b, even though a wrote it.
func TestOwnerOfStrongDocumentPublishesExpiry(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	promises := schema.Promises{Home: "at", Owner: 1} // the field "at" names the owner of each document
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2, Expires: true, Events: true,
		Extra: map[string]string{schema.ExtraPromises: promises.Text()}}, nil))
	a.join(b)
	a.must(write(t, fabric.Insert, "docs", "k", fmt.Sprintf(`{"at":"b","expireAt":%d}`, wallBase/1000+10)))
	advanceAndReplicate(all, 20_000)
	if writes, _, err := a.core.Streams().ExpiryRemovals(a.wall); len(writes) > 0 || err != nil {
		t.Errorf("a has to remove %d documents: %v", len(writes), err)
	}
	b.removeExpired()
	advanceAndReplicate(all, 1000)
	for _, r := range all {
		if n := r.countExpiryEvents("docs"); n != 1 {
			t.Errorf("%s has %d expiries, want one", r.name, n)
		}
	}
}
