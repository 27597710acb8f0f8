package fabric_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openPebble(t testing.TB, dir string, o pebble.Options) *pebble.DB {
	db, err := pebble.Open(dir, o)
	noError(t, err)
	t.Cleanup(func() { noError(t, db.Close()) }) // it fails if an iterator is left open
	return db
}

// openOrCreateFabric opens the fabric of a store, or creates one. The caller closes it.
func openOrCreateFabric(t testing.TB, db kv.DB, lowestLevel func() uint32) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: db, Env: env.Real(), Options: fabric.Options{Number: 3}, Feature: lowestLevel})
	noError(t, err)
	noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}))
	return f
}

// prepareSubscriptions creates the stream s, and the system collection that holds the partitions (slices) of subscriptions.
func prepareSubscriptions(t testing.TB, f *fabric.Fabric) {
	_, err := f.CreateCollection(t.Context(), streamSpec("s", false), nil)
	noError(t, errors.Join(err, reserved.Ensure(t.Context(), f, reserved.Partitions)))
}

// subscribeAt declares a subscription to s, and returns the state table of its partition. The tests write that table in steps:
// transactions that store the consumer's offset together with changes of its state.
func subscribeAt(t testing.TB, f *fabric.Fabric) fabric.TableID {
	coll, _ := f.Collection("s")
	writes, id := subscriptionWrites(coll)
	commitAt(t, f, fabric.Transaction{Writes: writes})
	return id
}

func commitAt(t testing.TB, f *fabric.Fabric, tx fabric.Transaction) clock.Stamp {
	t.Helper()
	receipt, err := f.Commit(t.Context(), tx)
	noError(t, err)
	return receipt.Stamp
}

func TestCellsReplicateBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	f := openOrCreateFabric(t, memory.New(memory.Options{}), func() uint32 { return 0 })
	defer func() { _ = f.Close() }()
	prepareSubscriptions(t, f)
	table := subscribeAt(t, f)
	commitAt(t, f, stepWith(cellsOf(table, "k=1")))
	wantCells(t, f.Core(), table, "k=1")
}

func TestCellsInInteractiveTransactions(t *testing.T) {
	t.Parallel()
	f, local := openOrCreateFabric(t, memory.New(memory.Options{}), nil), fabric.LocalTable("x")
	defer func() { _ = f.Close() }()
	prepareSubscriptions(t, f)
	shared, tables := subscribeAt(t, f), f.Streams().Tables()
	for _, work := range []func(*fabric.Tx){
		func(tx *fabric.Tx) { tables.Write(tx, cellsOf(local, "k=1")) },
		func(tx *fabric.Tx) { tx.Position(stepWith(cellsOf(shared, "k=2")).Positions[0]) },
	} {
		tx, err := f.Begin(fabric.TxOptions{})
		noError(t, err)
		work(tx)
		savepoint := tx.Savepoint()
		tables.Write(tx, cellsOf(local, "undone=1"))
		savepoint.Rollback()
		savepoint.Release()
		_, err = tx.Commit(t.Context(), fabric.TxCommit{})
		noError(t, err)
	}
	wantCells(t, f.Core(), local, "k=1")
	wantCells(t, f.Core(), shared, "k=2")
}

// When a location is removed by force, the transactions that only it had are salvaged: saved to a file and committed again
// later. A stream consumer's transaction that only fires timers changes its state table but not its offset. It must still be
// skipped, because the partition's next owner fires the timers again.
func TestStepsWithCellsAreNotSalvaged(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) { prepareSubscriptions(t, f) })
	step := stepWith(cellsOf(subscribeAt(t, w.evicted), "timer"))
	step.Writes = w.parseWrites(`insert result {"x":1}`)
	last := commitAt(t, w.evicted, stepWith())
	commitAt(t, w.evicted, step)
	if outcomes := w.recommitAfter(last.Time); len(outcomes) != 1 || outcomes[0] != fabric.RecommitSkipped {
		t.Errorf("the outcomes are %v", outcomes)
	}
}

// randomKey returns a short key with the bytes that matter at bounds.
func randomKey(rng *rand.Rand) []byte {
	key := []byte{}
	for range rng.IntN(4) {
		key = append(key, []byte{0, 1, 'k', 0xff}[rng.IntN(4)])
	}
	return key
}

// randomReads describes the results of nested reads.
func randomReads(r state.Reader, rng *rand.Rand, depth int) string {
	value, found, err := r.Get(randomKey(rng))
	text := fmt.Sprintf("%x %v %v;", value, found, err)
	from, to := randomKey(rng), randomKey(rng)
	if rng.IntN(3) == 0 {
		to = nil
	}
	err = r.Scan(from, to, rng.IntN(2) == 0, func(key, value []byte) bool {
		if depth > 0 {
			text += randomReads(r, rng, depth-1)
		}
		text += fmt.Sprintf("%x=%x ", key, value)
		return rng.IntN(5) > 0
	})
	return fmt.Sprint(text, err)
}

// TestTableReaderAgreesWithMemory compares random reads with an in-memory model. It repeats that on a backup, where the cells are in sorted files.
func TestTableReaderAgreesWithMemory(t *testing.T) {
	t.Parallel()
	options, rng := pebble.Options{FS: disk.Memory()}, rand.New(rand.NewPCG(1, 2))
	db := openPebble(t, "store", options)
	f := openOrCreateFabric(t, db, nil)
	defer func() { _ = f.Close() }()
	prepareSubscriptions(t, f)
	ids, models := []fabric.TableID{subscribeAt(t, f), fabric.LocalTable("x"), fabric.LocalTable("y")}, make([]state.Memory, 3)
	compare := func(f *fabric.Fabric, i int) {
		v := f.View()
		reader := f.Streams().Tables().Reader(v, ids[i])
		for range 5 {
			seed := rng.Uint64()
			if got, want := randomReads(reader, rand.New(rand.NewPCG(seed, 0)), 2), randomReads(&models[i], rand.New(rand.NewPCG(seed, 0)), 2); got != want {
				t.Errorf("read %s\nwant %s", got, want)
			}
		}
		noError(t, v.Close())
		if _, _, err := reader.Get(nil); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("after the view was closed: %v", err)
		}
	}
	for step := range 60 {
		changes := state.Changes{Ranges: []state.Range{{From: randomKey(rng), To: randomKey(rng)}}}
		for range 10 {
			changes.Cells = append(changes.Cells, state.Cell{Key: randomKey(rng), Value: randomKey(rng)}, state.Cell{Key: randomKey(rng)})
		}
		commitAt(t, f, stepWith(fabric.CellsWrite{Table: ids[step%3], Changes: changes}))
		models[step%3].Apply(changes)
		compare(f, step%3)
	}
	noError(t, db.Checkpoint("backup"))
	restored := openOrCreateFabric(t, openPebble(t, "backup", options), nil)
	defer func() { _ = restored.Close() }()
	for i := range 30 {
		compare(restored, i%3)
	}
}

// benchmarkCells returns about 5,000 of 1,000,000 cells, in key order.
func benchmarkCells(rng *rand.Rand) (changes state.Changes) {
	for n := rng.IntN(200); n < 1_000_000; n += 1 + rng.IntN(399) {
		changes.Cells = append(changes.Cells, state.Cell{Key: fmt.Appendf(nil, "op01device-%07d", n), Value: codec.AppendUint64(make([]byte, 8), rng.Uint64())})
	}
	return changes
}

// BenchmarkCellsApplied measures a location that receives steps by replication: decoding, a sync for each step, the removal of
// fully replicated cells from the log, and compaction. Use -benchtime 1000x, so that memtables fill.
func BenchmarkCellsApplied(b *testing.B) {
	s, rng := newSubscriptionFixture(b), rand.New(rand.NewPCG(1, 2))
	cache := pebble.NewShared(256<<20, 1000)
	b.Cleanup(cache.Close)
	db, snapshot := openPebble(b, b.TempDir(), pebble.Options{Shared: cache, MemtableBytes: 64 << 20}), s.a.snapshot("b")
	chunk, last, err := snapshot.Chunk(0)
	noError(b, err)
	_, err = fabric.Install(db, 3, fabric.SnapshotMark{ID: "b"}, chunk, last, snapshot.Vector(), s.b.self)
	noError(b, err)
	f := openOrCreateFabric(b, db, nil)
	defer func() { _ = f.Close() }()
	batches, cells, logged, at := make([][]byte, b.N), 0, 0, snapshot.Vector().At(1)
	for i := range batches {
		changes := benchmarkCells(rng)
		p, err := s.a.core.Prepare(stepWith(fabric.CellsWrite{Table: s.table, Changes: changes}), s.a.wall)
		noError(b, err)
		e := codec.Entry{Stamp: clock.Stamp{Time: at + 1, Origin: 1}, Prev: at, Body: p.Body, Strippable: true}
		batches[i], err = codec.AppendBatch(nil, 1, at, []codec.LogRecord{{Time: at + 1, Data: codec.AppendLogRecord(nil, &e, codec.Past{}, false)}})
		noError(b, err)
		at, cells, logged = at+1, cells+len(changes.Cells), logged+len(p.Body)
	}
	b.ResetTimer()
	began := env.ProcessorTime()
	for _, data := range batches {
		batch, err := codec.DecodeBatch(data, codec.Past{})
		noError(b, err)
		if refused, err := f.ApplyRemote(batch.Entries); err != nil || len(refused) > 0 {
			b.Fatal(refused, err)
		}
		noError(b, f.Flush(b.Context()))
		f.SetStable(f.Seen())
	}
	b.ReportMetric(float64(cells)/(env.ProcessorTime()-began).Seconds(), "cells/core-s")
	b.ReportMetric(float64(logged)/float64(cells), "log-B/cell")
	b.ReportMetric(float64(db.Metrics().Compactions), "compactions")
}
