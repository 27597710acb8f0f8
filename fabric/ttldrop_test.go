package fabric_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// The drop of a ttl index removes the expired documents, but not what another location has written to their keys.
func TestDroppedTTLIndexSparesConcurrentWrites(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	fra, tok, syd := all[0], all[1], all[2]
	fra.mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Name: "t", Type: schema.TTL, Fields: []string{"t"}, ExpireAfter: 5}, new(fabric.Index)))
	for _, key := range []string{"inserted", "extended", "expired"} {
		fra.must(put(t, "users", key, `{"old":1,"t":`+itoa(wallBase/1000)+`}`))
	}
	healAndActivate(all)
	tok.must(write(t, fabric.Update, "users", "extended", `{"t":null}`))
	tok.wall += 10_000
	tok.must(write(t, fabric.Insert, "users", "inserted", `{"new":1}`))
	fra.wall += 20_000
	fra.mustSchema(fabric.DropIndex("users", "t", new(fabric.Index)))
	syd.pull(fra, fra.self, 1<<30)
	fra.crash()
	for _, r := range all {
		r.learn(all)
		r.upkeep()
	}
	healAndActivate(all)
	for _, r := range all {
		for key, want := range map[string]string{"inserted": `{"new":1}`, "extended": `{"old":1,"t":null}`, "expired": ""} {
			got, _, _, _ := r.core.Get("users", key, r.wall)
			first, _, _, _ := fra.core.Get("users", key, fra.wall)
			if r.text("users", key) != want || got.Rev() != first.Rev() {
				t.Errorf("%s: %s is %q at %s, want %q at %s", r.name, key, got.Text, got.Rev(), want, first.Rev())
			}
		}
	}
}

func TestDroppedTTLIndexRevivesNothingThatItsLocationHasPurged(t *testing.T) {
	t.Parallel()
	all := newPlanet(t, 1, 2).all
	fra, tok := all[0], all[1]
	fra.must(put(t, "docs", "expired", `{"at":`+itoa(wallBase/1000)+`}`), put(t, "docs", "alive", `{"at":`+itoa(wallBase/1000+100)+`}`))
	exchange(all)
	for _, r := range all {
		r.wall += 10_000
		r.renew()
	}
	fra.learn(all)
	fra.upkeep()
	fra.upkeep()
	fra.mustSchema(fabric.DropIndex("docs", "gone", new(fabric.Index)))
	if fra.definitionOf("docs").Extra[schema.ExtraExpelled] != "" {
		t.Fatal("the document was not purged before the drop")
	}
	exchange(all)
	if tok.text("docs", "expired") != "" || tok.text("docs", "alive") == "" || tok.count("docs") != 1 {
		t.Errorf("the expired document is %q, and the other %q", tok.text("docs", "expired"), tok.text("docs", "alive"))
	}
}

// Most documents expire soon, so that drops meet updates, inserts, folds and the purges of other replicas.
func TestRandomTTLDropsConverge(t *testing.T) {
	t.Parallel()
	seeds := []uint64{550} // of two concurrent drops, the later one becomes stable first
	for seed := range uint64(testsize.Of(40, 300)) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := newPlanet(t, seed, 3)
			dropFrom := 40 + p.rng.IntN(60)
			for step := range dropFrom + 40 {
				for _, r := range p.all {
					r.wall += int64(p.rng.IntN(200))
					r.renew()
				}
				r, other := p.all[p.rng.IntN(3)], p.all[p.rng.IntN(3)]
				_, expires := r.definitionOf("docs").IndexNamed("gone")
				switch n := p.rng.IntN(20); {
				case n < 2 && expires && step >= dropFrom:
					r.mustSchema(fabric.DropIndex("docs", "gone", new(fabric.Index)))
				case n < 5:
					r.write(fabric.NewWrite(fabric.UpsertPatch, "docs", p.key(), p.content(r).With("at", value.Int(r.wall/1000))))
				case n < 7:
					p.document(r)
				case n < 17 && r != other:
					r.pull(other, other.self, 1+p.rng.IntN(20))
				default:
					r.learn(p.all)
					r.upkeep()
				}
			}
			p.finish()
		})
	}
}

// The expired documents exceed a transaction, and the partition keeps them from being purged.
func TestTTLDropSweepsExpiredDocuments(t *testing.T) {
	t.Parallel()
	const documents = 30
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(collectionOf("c"))
	a.must(numberedWrites(t, documents, `{"n":%d}`)...)
	a.must(put(t, "c", "alive", `{}`))
	exchange(all)
	for i := range documents {
		a.must(write(t, fabric.Update, "c", fmt.Sprint(100+i), `{"at":1}`))
	}
	b.advance(1000)
	b.must(write(t, fabric.Update, "c", "100", `{"at":null}`))
	a.mustSchema(createTTL()) // its build has not begun
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(a.wall + 5000)))
		cfg := configOf(3)
		cfg.Options.Limits.Writes = 10
		f := openRunning(t, autoSyncDB{a.db}, cfg)
		noError(t, errorOf(f.DropIndex(t.Context(), "c", a.definitionOf("c").Indexes[0].Name)))
		noError(t, f.Close())
	})
	a.wall += 60_000
	a.open()
	a.renew()
	(&planet{t: t, all: all}).finish()
	if got := b.text("c", "100"); got != `{"at":null,"n":100}` || b.count("c") != 2 {
		t.Errorf("%d documents are left, and the one that was extended concurrently is %s", b.count("c"), got)
	}
}

// autoSyncDB lets a running fabric use the store of a replica.
type autoSyncDB struct{ *memory.DB }

func (db autoSyncDB) Apply(b kv.Batch) (kv.Pending, error) {
	pending, err := db.DB.Apply(b)
	return pending, errors.Join(err, db.Sync())
}

func TestDropOfOneOfTwoTTLIndexesReadsFewDocuments(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, reads := newTTLBuild(t, documents)
	a := all[0]
	a.mustSchema(fabric.CreateIndex("c", fabric.IndexSpec{Name: "longer", Type: schema.TTL, Fields: []string{"at"}, ExpireAfter: 500}, new(fabric.Index)))
	exchange(all)
	for _, r := range all {
		r.upkeep()
	}
	*reads = 0
	a.mustSchema(fabric.DropIndex("c", "ttl_at", new(fabric.Index)))
	if exchange(all); *reads > documents/2 {
		t.Errorf("%d reads", *reads)
	}
	all[1].crash()
	for _, r := range all {
		r.upkeep()
		for after, want := range map[int64]int64{499: documents, 500: 0} {
			r.wall = (laterSeconds + after) * 1000
			if r.digest(r.wall); r.isBuilding("c") || int64(r.count("c")) != want {
				t.Errorf("%s has %d documents after %d s, want %d", r.name, r.count("c"), after, want)
			}
		}
	}
}

// Only the first replica has purged the customer, so the truncation leaves a tombstone only at the second.
func TestReferenceWaitsForTheDropOfATTLIndex(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(expiryOf("customers"))
	a.must(put(t, "customers", "0", `{"at":1}`))
	for range 3 {
		a.advance(10_000)
		b.advance(10_000)
		exchange(all)
		a.learn(all)
		a.upkeep()
	}
	a.mustSchema(fabric.DropIndex("customers", "t", new(fabric.Index)))
	if err := a.schema(setReferences("customer->customers")); fabric.CodeOf(err) != fabric.Overloaded {
		t.Errorf("a reference before the drop is everywhere: %v", err)
	}
	b.advance(10_000)
	b.truncateNow("customers")
	exchange(all)
	a.learn(all)
	a.mustSchema(setReferences("customer->customers"))
	(&planet{t: t, all: all}).finish()
}

func TestDropOfATTLIndexBesideExpireAtReadsFewDocuments(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, reads := newUnlinkedShop(t, 1)
	a := all[0]
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Expires: true}, nil))
	a.mustSchema(createTTL())
	a.must(numberedWrites(t, documents, `{"n":%d,"at":`+itoa(laterSeconds)+`,"expireAt":`+itoa(laterSeconds+500)+`}`)...)
	healAndActivate(all)
	*reads = 0
	a.dropFirstIndex()
	if exchange(all); *reads > documents/2 {
		t.Errorf("%d reads", *reads)
	}
	record, _, err := a.db.Get(append(layout.NewKeys(3).State(layout.StateIndex), a.definitionOf("c").Identity().Text()+"\x00#expiry"...))
	if err != nil || len(record) != 5 || record[4] != index.Filling {
		t.Errorf("the build is stored as %x, %v", record, err)
	}
	a.upkeepOnce()
	a.must(put(t, "c", "101", `{"expireAt":`+itoa(laterSeconds+500)+`}`), remove("c", "299"))
	all[1].crash()
	all = append(all, newReplica(t, "late", 3))
	a.join(all[2])
	exchange(all)
	for _, r := range all {
		r.digest((laterSeconds + 500) * 1000) // it compares the count with the documents
		r.upkeep()
		r.crash()
		for _, after := range []int64{499, 500} {
			r.wall = (laterSeconds + after) * 1000
			if r.digest(r.wall); r.definitionOf("c").FillsExpiry || int64(r.count("c")) != (500-after)*(documents-1) {
				t.Errorf("%s has %d documents after %d s", r.name, r.count("c"), after)
			}
		}
	}
}

// longScans counts the scans that reach a number of records.
type longScans struct {
	autoSyncDB
	records int
	count   *atomic.Int64
}

func (db longScans) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := db.DB.Scan(lower, upper)
	return &longScan{it, db.records, db.count}, err
}

type longScan struct {
	kv.Iterator
	left  int
	count *atomic.Int64
}

func (it *longScan) Next() bool {
	if it.left--; it.left == 0 {
		it.count.Add(1)
	}
	return it.Iterator.Next()
}

func TestTTLIndexThatArrivesWithItsDropIsBuiltInRounds(t *testing.T) {
	t.Parallel()
	const documents = 200
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(collectionOf("c"))
	a.must(numberedWrites(t, documents, `{"n":%d}`)...)
	healAndActivate(all)
	end := b.core.Progress(b.wall).Vector.At(a.self)
	past, err := b.core.Past(a.self, end)
	noError(t, err)
	a.mustSchema(createTTL())
	a.upkeep()
	a.dropFirstIndex()
	data, _, err := a.core.ReadLog(a.self, end, 4096)
	noError(t, err)
	batch, err := codec.DecodeBatch(data, past)
	noError(t, err)

	cfg, db := configOf(3), longScans{autoSyncDB{b.db}, documents, new(atomic.Int64)}
	cfg.Options.BuildRound = 10
	f := openRunning(t, db, cfg)
	refused, err := f.ApplyRemote(batch.Entries)
	if coll, _ := f.Collection("c"); err != nil || len(refused) > 0 || len(batch.Entries) != 2 || len(coll.Indexes) > 0 || db.count.Load() > 0 {
		t.Errorf("%d scans have read all documents: %v, %v", db.count.Load(), refused, err)
	}
}
