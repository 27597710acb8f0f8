package fabric_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// openBulk opens a fabric in db and creates the collection c unless it exists. These tests cover chunks: parts of a bulk
// request whose items share one commit, but succeed or fail individually. A deferred item was left out of the commit, and the
// caller must submit it again. A replayed item gets the stored result of an earlier attempt.
func openBulk(t *testing.T, db kv.DB, cfg fabric.Config) *fabric.Fabric {
	t.Helper()
	cfg.Name, cfg.DB, cfg.Env, cfg.Options.Number = "test", db, env.Real(), 1
	f, err := fabric.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here", Address: "a:1"}); err != nil {
		t.Fatal(err)
	}
	if _, ok := f.Collection("c"); !ok {
		create(t, f, "c", nil)
	}
	return f
}

func bulkInsert(t *testing.T, key, doc string) fabric.Write {
	return fabric.NewWrite(fabric.Insert, "c", key, parse(t, doc))
}

// commitChunk commits writes under an idempotency key, as the items of a bulk request from index first on. It also returns a
// word for each outcome: written, replayed, deferred, or the error code.
func commitChunk(t *testing.T, f *fabric.Fabric, key string, first int, writes ...fabric.Write) ([]fabric.Outcome, string) {
	t.Helper()
	chunk := fabric.Chunk{Writes: writes, Idempotency: key}
	for i := range writes {
		chunk.Positions = append(chunk.Positions, first+i)
	}
	receipt, err := f.CommitChunk(t.Context(), &chunk)
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, o := range receipt.Outcomes {
		switch {
		case !o.Decided:
			words = append(words, "deferred")
		case o.Err != nil:
			words = append(words, string(fabric.CodeOf(o.Err)))
		case !o.Replayed.IsZero():
			words = append(words, "replayed")
		default:
			words = append(words, "written")
		}
	}
	return receipt.Outcomes, strings.Join(words, " ")
}

func wantOutcomes(t *testing.T, f *fabric.Fabric, key string, first int, want string, writes ...fabric.Write) []fabric.Outcome {
	t.Helper()
	outcomes, got := commitChunk(t, f, key, first, writes...)
	if got != want {
		t.Fatalf("outcomes: %s, want %s", got, want)
	}
	return outcomes
}

// An item whose document changes during preparation is deferred; the rest of the chunk is not prepared again. Key generation
// calls Options.Random, which serves as the hook for the concurrent write.
func TestConcurrentWriteDefersOnlyItsChunkItem(t *testing.T) {
	t.Parallel()
	var duringPreparation atomic.Pointer[func()]
	random := func() uint64 {
		if do := duringPreparation.Load(); do != nil {
			(*do)()
		}
		return 7
	}
	f := openBulk(t, memory.New(memory.Options{}), fabric.Config{Options: fabric.Options{Random: random}})
	commit(t, f, bulkInsert(t, "hot", `{"n":0}`))
	preparations := 0
	writeConcurrently := func() {
		preparations++
		commit(t, f, fabric.NewWrite(fabric.Update, "c", "hot", parse(t, fmt.Sprintf(`{"n":%d}`, preparations))))
	}
	duringPreparation.Store(&writeConcurrently)
	writes := []fabric.Write{bulkInsert(t, "a", `{}`), fabric.NewWrite(fabric.Update, "c", "hot", parse(t, `{"m":1}`)), bulkInsert(t, "", `{"x":1}`)}
	first := wantOutcomes(t, f, "k", 0, "written deferred written", writes...)
	if hot, last := text(t, f, "c", "hot"), text(t, f, "c", first[2].Result.Key); preparations != 1 || hot != `{"n":1}` || last != `{"x":1}` {
		t.Errorf("%d preparations, documents %s and %s", preparations, hot, last)
	}
	wantOutcomes(t, f, "k", 0, "replayed written replayed", writes...)
	wantOutcomes(t, f, "k", 0, "replayed replayed replayed", writes...)
}

func TestRepeatedChunkWritesNothingTwice(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	f := openBulk(t, db, fabric.Config{})
	commit(t, f, bulkInsert(t, "taken", `{}`), bulkInsert(t, "old", `{}`))
	writes := []fabric.Write{bulkInsert(t, "", `{"n":1}`), bulkInsert(t, "taken", `{}`), fabric.NewWrite(fabric.Remove, "c", "old", value.Value{}), bulkInsert(t, "", `{"n":2}`)}
	first := wantOutcomes(t, f, "k", 0, "written key-exists written written", writes...)
	_ = f.Close() // before the second chunk
	f = openBulk(t, db, fabric.Config{})
	again := wantOutcomes(t, f, "k", 0, "replayed key-exists replayed replayed", writes...)
	for i := range first {
		if a, b := first[i].Result, again[i].Result; a.Key != b.Key || a.Rev != b.Rev || a.OldRev != b.OldRev || a.Created != b.Created {
			t.Errorf("write %d: %+v, then %+v", i, a, b)
		}
	}
	wantOutcomes(t, f, "k", fabric.ChunkItems, "written", writes[0])
	wantOutcomes(t, f, "k", 0, "idempotency-key-reused written replayed replayed", writes[3], bulkInsert(t, "free", `{}`), writes[2], writes[3])
}

// If a retry commits while the first attempt is being prepared, the first attempt replays the retry's results.
func TestChunkReplaysRetryThatCommitsFirst(t *testing.T) {
	t.Parallel()
	var once atomic.Pointer[func()]
	var next atomic.Uint64
	random := func() uint64 {
		if do := once.Swap(nil); do != nil {
			(*do)()
		}
		return next.Add(1)
	}
	f := openBulk(t, memory.New(memory.Options{}), fabric.Config{Options: fabric.Options{Random: random}})
	writes := []fabric.Write{bulkInsert(t, "", `{}`), bulkInsert(t, "a", `{}`)}
	repeat := func() { wantOutcomes(t, f, "k", 0, "written written", writes...) }
	once.Store(&repeat)
	wantOutcomes(t, f, "k", 0, "replayed replayed", writes...)

	// The retry commits one item on its own, after the chunk has decided to skip the lookup of per-item idempotency records.
	alone := func() {
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: writes[:1], Idempotency: fabric.ItemKey("l", 0)}); err != nil {
			t.Error(err)
		}
	}
	once.Store(&alone)
	wantOutcomes(t, f, "l", 0, "replayed written", writes[0], bulkInsert(t, "b", `{}`))
}

// Earlier versions stored idempotency records only per item, under ItemKey. A retry after the upgrade must find them.
func TestChunkIdempotencyAcrossVersions(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	f := openBulk(t, db, fabric.Config{})
	writes := []fabric.Write{bulkInsert(t, "", `{"n":1}`), bulkInsert(t, "", `{"n":2}`)}
	before, err := f.Commit(t.Context(), fabric.Transaction{Writes: writes[1:], Idempotency: "k#1"})
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	f = openBulk(t, db, fabric.Config{})
	if got := wantOutcomes(t, f, "k", 0, "written replayed", writes...); got[1].Result.Key != before.Results[0].Key {
		t.Errorf("the repeat has the key %s, want %s", got[1].Result.Key, before.Results[0].Key)
	}
}

func TestSharedCommitStaysWithinBatchBytes(t *testing.T) {
	t.Parallel()
	f := openBulk(t, memory.New(memory.Options{}), fabric.Config{Options: fabric.Options{Limits: fabric.Limits{BatchBytes: 4000}}})
	sized := func(n int) fabric.Write { return bulkInsert(t, "", `{"s":"`+strings.Repeat("x", n)+`"}`) }
	wantOutcomes(t, f, "", 0, "written written deferred deferred", sized(300), sized(300), sized(300), sized(3000))
	_, err := f.CommitChunk(t.Context(), &fabric.Chunk{Writes: []fabric.Write{sized(1), sized(4000)}, Positions: []int{0, 1}})
	if fabric.CodeOf(err) != fabric.TooLarge {
		t.Errorf("a write beyond the limit: %v", err)
	}
}

// When the unreplicated chunk of an evicted location is salvaged, only the conflicting item is refused.
func TestSalvagedChunkIsRecommittedItemByItem(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	after := w.evicted.Seen().At(2)
	wantOutcomes(t, w.evicted, "k", 0, "written written written", w.parseWrites("insert a {\"x\":1}\ninsert b {\"x\":1}\ninsert c {\"x\":1}")...)
	repeated := []fabric.Write{bulkInsert(t, "", `{}`), bulkInsert(t, "", `{}`)}
	w.onBoth(func(f *fabric.Fabric) { wantOutcomes(t, f, "l", 0, "written written", repeated...) })
	commit(t, w.survivor, bulkInsert(t, "b", `{"x":2}`))
	if outcomes := w.recommitAfter(after); len(outcomes) != 2 || outcomes[0] != fabric.RecommitRefused || outcomes[1] != fabric.RecommitSkipped {
		t.Errorf("outcomes: %v", outcomes)
	}
	got := text(t, w.survivor, "c", "a") + text(t, w.survivor, "c", "b") + text(t, w.survivor, "c", "c") + w.conflicts()
	if want := `{"x":1}{"x":2}{"x":1}b  {"x":1}` + "\n"; got != want {
		t.Errorf("documents and conflicts: %s, want %s", got, want)
	}
}

// A chunk of inserts in ascending key order detects the keys that already exist.
func TestAscendingInsertsDetectExistingKeys(t *testing.T) {
	t.Parallel()
	for _, taken := range [][]int{{10, 25, 49}, {11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 48}} { // fewer and more than a scan reads
		f := openBulk(t, memory.New(memory.Options{}), fabric.Config{})
		var writes []fabric.Write
		var want []string
		for key := 10; key < 50; key++ {
			writes, want = append(writes, bulkInsert(t, strconv.Itoa(key), `{}`)), append(want, "written")
		}
		for _, key := range taken {
			commit(t, f, writes[key-10])
			want[key-10] = "key-exists"
		}
		wantOutcomes(t, f, "", 0, strings.Join(want, " "), writes...)
	}
}

func TestChunkDefersWritesThatNeedAnotherLocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{Unique: [][]string{{"mail"}}}, "fra", "sin")
		fra, sin := all[0], all[1]
		writes := []fabric.Write{bulkInsert(t, "a", `{"mail":"a"}`), bulkInsert(t, "b", `{}`), bulkInsert(t, "a", `{}`), bulkInsert(t, "", `{}`)}
		sin.partitioned.Store(true)
		first := wantOutcomes(t, sin.Fabric, "k", 0, "deferred written deferred written", writes...)
		sin.partitioned.Store(false)
		if err := fra.Await(t.Context(), sin.Seen()); err != nil {
			t.Fatal(err)
		}
		again := wantOutcomes(t, fra.Fabric, "k", 0, "written replayed deferred replayed", writes...)
		if first[3].Result.Key != again[3].Result.Key {
			t.Errorf("the repeat at another location has the key %s, want %s", again[3].Result.Key, first[3].Result.Key)
		}
	})
}

func TestSingleItemIsReplayedFromChunkRecord(t *testing.T) {
	t.Parallel()
	var once atomic.Pointer[func()]
	var next atomic.Uint64
	random := func() uint64 {
		if do := once.Swap(nil); do != nil {
			(*do)()
		}
		return next.Add(1)
	}
	f := openBulk(t, memory.New(memory.Options{}), fabric.Config{Options: fabric.Options{Random: random}})
	writes := []fabric.Write{bulkInsert(t, "", `{"n":1}`), bulkInsert(t, "", `{"n":2}`)}
	var shared []fabric.Outcome
	overtake := func() { shared = wantOutcomes(t, f, "k", 0, "written written", writes...) }
	once.Store(&overtake) // while the first item is prepared, and so before the second
	for i := range writes {
		alone, err := f.Commit(t.Context(), fabric.Transaction{Writes: writes[i : i+1], Idempotency: fabric.ItemKey("k", i)})
		if err != nil || !alone.Replayed || alone.Results[0].Key != shared[i].Result.Key {
			t.Errorf("item %d: %+v, %v", i, alone, err)
		}
	}
}
