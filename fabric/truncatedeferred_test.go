package fabric_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// deferTruncations makes every collection with more than one record a large one.
func (r *replica) deferTruncations() {
	r.limits.TruncateDocs = 1
	r.crash()
}

func (r *replica) truncateNow(name string) {
	r.do(func() error { _, err := r.core.Truncate(name, r.wall); return err })
}

// storedRecords counts the records of a collection below the mask.
func (r *replica) storedRecords(name string) (n int) {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(name)
	space := v.Ground().Keys.DocumentSpace(coll.Number)
	it, err := r.db.Scan(space, layout.End(space))
	noError(r.t, err)
	for it.Next() {
		n++
	}
	noError(r.t, it.Close())
	return n
}

// uniqueUsers returns three replicas of a collection with a unique key. The last one does not defer truncations.
func uniqueUsers(t *testing.T, documents int) []*replica {
	all := []*replica{newReplica(t, "a", 1), newReplica(t, "b", 2), newReplica(t, "c", 3)}
	a := all[0]
	a.found()
	promises := schema.Promises{Owner: 1, Unique: [][]string{{"email"}}}
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "users", Type: 2, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}, nil))
	var writes []fabric.Write
	for i := range documents {
		writes = append(writes, put(t, "users", fmt.Sprint(i), fmt.Sprintf(`{"email":%d,"n":0}`, i)))
	}
	a.must(writes...)
	a.join(all[1:]...)
	a.deferTruncations()
	all[1].deferTruncations()
	return all
}

// keyMirror has the keys of a collection as its feed tells them.
type keyMirror struct {
	token    string
	keys     map[string]bool
	removals int
}

func (m *keyMirror) follow(r *replica, collection string) {
	token, err := fabric.ParseToken(m.token)
	noError(r.t, err)
	feed, err := r.core.Changes(token, collection)
	noError(r.t, err)
	for {
		message, found, err := feed.Poll()
		if noError(r.t, err); !found {
			m.token = feed.ResumeToken().String()
			return
		}
		for _, ch := range message.Changes {
			if m.keys[ch.Key] = true; ch.Type != "write" {
				delete(m.keys, ch.Key)
				m.removals++
			}
		}
	}
}

func TestTruncationAndDropDoConstantWork(t *testing.T) {
	t.Parallel()
	const documents = 600
	all := uniqueUsers(t, documents)
	a, b := all[0], all[1]
	writesLittle := func(what string, r *replica, work func()) {
		before := r.db.Metrics().WrittenBytes
		work()
		if n := r.db.Metrics().WrittenBytes - before; n == 0 || n > 2*documents {
			t.Errorf("%s writes %d bytes", what, n)
		}
	}
	mirror := keyMirror{token: "now", keys: map[string]bool{}}
	mirror.follow(a, "users")
	stale, err := a.core.Prepare(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Update, "users", "5", `{"n":1}`)}}, a.wall)
	noError(t, err)
	writesLittle("the truncation", a, func() { a.truncateNow("users") })
	writesLittle("its merge", b, func() { b.pull(a, a.self, 1) })
	a.core.Begin()
	if _, err := a.core.Sequence(stale, a.wall); !errors.Is(err, sequencer.ErrStale) {
		t.Errorf("an update that was prepared before the truncation: %v", err)
	}
	a.must(write(t, fabric.Insert, "users", "99", `{"email":1}`))
	a.do(func() error { _, err := a.core.Upkeep(a.wall); return err })
	if mirror.follow(a, "users"); mirror.removals != 513 {
		t.Errorf("an insert and one round report %d removals", mirror.removals)
	}
	a.crash()
	all[2].take(a)
	exchange(all)
	for _, r := range all {
		if r.text("users", "98") != "" || r.text("users", "99") != `{"email":1}` || r.digest(a.wall).Hash != a.digest(a.wall).Hash {
			t.Errorf("%s differs during the sweep: %s", r.name, differences(t, a, r, a.wall))
		}
	}
	a.learn(all)
	a.upkeep()
	if mirror.follow(a, "users"); mirror.removals != documents || len(mirror.keys) != 1 || a.storedRecords("users") != 1 {
		t.Errorf("the sweep leaves %d records, and the feed %+v", a.storedRecords("users"), mirror)
	}
	writesLittle("a drop", b, func() { b.mustSchema(fabric.DropCollection("users")) })
	writesLittle("its merge", all[2], func() { all[2].pull(b, b.self, 1) })
	b.upkeep()
}

func TestRestoredDocumentsLoseUniqueValuesToATruncation(t *testing.T) {
	t.Parallel()
	all := uniqueUsers(t, 5)
	a, b := all[0], all[1]
	a.wall += 10_000
	a.must(put(t, "users", "new", `{"email":9}`))
	b.wall += 20_000
	b.truncateNow("users")
	a.wall += 20_000
	a.must(write(t, fabric.Update, "users", "1", `{"m":1}`), write(t, fabric.Update, "users", "new", `{"m":1}`), put(t, "users", "later", `{"email":8}`))
	exchange(all)
	for _, r := range all {
		got := r.text("users", "0") + r.text("users", "1") + r.text("users", "new") + r.text("users", "later")
		if got != `{"m":1,"n":0}{"m":1}{"email":8}` || r.digest(a.wall).Hash != a.digest(a.wall).Hash {
			t.Errorf("%s has %s", r.name, got)
		}
	}
}

func TestFeedsOfADeferredTruncation(t *testing.T) {
	t.Parallel()
	all := uniqueUsers(t, 5)
	a := all[0]
	mirror := keyMirror{token: "start", keys: map[string]bool{}}
	now, _ := fabric.ParseToken("now")
	rereader, err := a.core.ChangesOnly(now, func(string) bool { return true })
	noError(t, err)
	a.truncateNow("users")
	exchange(all)
	mirror.follow(a, "users")
	mirror.follow(a, "users") // its token is still before the truncation
	if mirror.follow(all[2], "users"); len(mirror.keys) > 0 {
		t.Errorf("a reader that moves during the sweep keeps %v", mirror.keys)
	}
	if m, _, _ := rereader.Poll(); len(m.Changes) != 1 || m.Changes[0].Type != "drop" || m.Changes[0].Key != "" {
		t.Errorf("a reader that reads again gets %+v", m)
	}
	a.upkeep()
	if m, found, _ := rereader.Poll(); found {
		t.Errorf("it also gets %+v", m)
	}
}

func TestPurgeFollowsTheSweepOfATruncation(t *testing.T) {
	t.Parallel()
	g := newPurgeRegion(t, true)
	g.a.deferTruncations()
	g.a.truncateNow("people")
	g.closeSubject()
	g.removeDocuments()
	if p := g.runPurge(g.a, g.erasure.Purge()); !strings.Contains(p.WaitsFor, "truncated") {
		t.Errorf("during the sweep, the purge waits for %q", p.WaitsFor)
	}
	g.advanceTime(1000)
	if p := g.runPurge(g.a, g.erasure.Purge()); len(p.Done) != 1 {
		t.Errorf("after the sweep, the purge waits for %q", p.WaitsFor)
	}
}

// The second replica rewrites all records at once, and the others must agree with it.
func TestDeferredTruncationsConverge(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](3, 6) {
		p := newPlanet(t, seed, 3)
		promises := schema.Promises{Owner: 1, Unique: [][]string{{"a"}}}
		p.all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "users", Type: 2, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}, nil))
		exchange(p.all)
		p.all[0].deferTruncations()
		p.all[2].deferTruncations()
		mirror := keyMirror{token: "now", keys: map[string]bool{}}
		mirror.follow(p.all[0], "users")
		for range 200 {
			p.step()
			switch r, n := p.all[p.rng.IntN(3)], p.rng.IntN(20); {
			case n < 2:
				r.truncateNow([]string{"docs", "kv"}[n])
			case n < 4 && r != p.all[1] && r.storedRecords("users") > 1:
				r.truncateNow("users")
			case n < 8:
				p.all[0].write(fabric.NewWrite(fabric.Upsert, "users", p.key(), p.content(r))) // it owns the unique values
			case n < 12:
				r.write(fabric.NewWrite(fabric.UpsertPatch, "users", p.key(), value.Object(value.Member{Name: "n", Value: p.number()})))
			case n == 12:
				mirror.follow(r, "users")
			}
		}
		p.finish()
		r, want, taken := p.all[0], map[string]bool{}, map[string]bool{}
		v := r.core.NewView(r.wall)
		noError(t, errors.Join(v.Each("users", "", false, func(d fabric.Document) bool {
			unique, has := value.Lazy(d.Text).Get("a")
			if has && taken[unique.String()] {
				t.Errorf("seed %d: two documents have %s", seed, unique)
			}
			want[d.Key], taken[unique.String()] = true, true
			return true
		}), v.Close()))
		if mirror.follow(r, "users"); !maps.Equal(mirror.keys, want) || r.storedRecords("users") != len(want) {
			t.Errorf("seed %d: the feed gives %v and the store has %d records, want %v", seed, mirror.keys, r.storedRecords("users"), want)
		}
	}
}

func TestDeferredTruncationMeetsFollowersAndTransactions(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{0, feature.Current} {
		synctest.Test(t, func(t *testing.T) {
			s, cfg := &fabrictest.Store{DB: memory.New(memory.Options{})}, configOf(1)
			cfg.Options.Limits.TruncateDocs, cfg.Feature = 1, func() uint32 { return level }
			followed, running := openFollowed(t, s, cfg), openRunning(t, s, cfg)
			commit(t, running, insertion("a"), insertion("b"))
			tx, err := running.Begin(fabric.TxOptions{})
			noError(t, err)
			noError(t, errorOf(tx.Write(write(t, fabric.Update, "c", "a", `{"n":1}`))))
			noError(t, running.Truncate(t.Context(), "c"))
			if _, err := tx.Commit(t.Context(), fabric.TxCommit{}); fabric.CodeOf(err) != fabric.Conflict {
				t.Errorf("a transaction that has read a truncated document: %v", err)
			}
			for _, deferred := range []bool{true, false} {
				for _, f := range []*fabric.Fabric{running, followed} {
					v := f.View()
					docs, err := v.Scan("c", "", 10, false)
					if noError(t, errors.Join(err, v.Close())); len(docs) > 0 || fabric.IsTruncating(f) != deferred {
						t.Errorf("level %d: %d documents are left, and the truncation is deferred: %v", level, len(docs), !deferred)
					}
				}
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestTruncationOfUnfoldedDocumentsTakesBoundedSteps(t *testing.T) {
	t.Parallel()
	const documents, perRound = 1000, 512 + 256 // of the sweep, and of folding
	all, reads := uniqueUsers(t, documents), 0
	a := all[0]
	a.mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Name: "by_n", Type: "persistent", Fields: []string{"n"}}, &fabric.Index{}))
	var updates []fabric.Write
	for i := range documents {
		updates = append(updates, write(t, fabric.Update, "users", fmt.Sprint(i), `{"n":1}`))
	}
	a.must(updates...)
	exchange(all)
	for _, r := range all[:2] {
		r.wrap = func(db kv.DB) kv.DB { return readCounter{db, &reads} }
		r.crash()
	}
	reads = 0
	a.truncateNow("users")
	if exchange(all); reads > documents/10 {
		t.Errorf("the truncation and its merge take %d reads", reads)
	}
	for _, r := range all[:2] {
		r.learn(all)
		if r.upkeepOnce(); r.storedRecords("users") < documents-perRound || r.storedRecords("users") > documents-512 {
			t.Errorf("one round at %s leaves %d records", r.name, r.storedRecords("users"))
		}
	}
	reads = 0
	a.mustSchema(fabric.DropCollection("users"))
	if exchange(all); reads > documents/10 {
		t.Errorf("the drop and its merge take %d reads", reads)
	}
}
