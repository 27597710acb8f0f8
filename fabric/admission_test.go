package fabric_test

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

const slowSync = 10 * time.Millisecond

// slowSyncDB takes slowSync of virtual time for each sync.
type slowSyncDB struct{ kv.DB }

type slowSyncPending struct{ kv.Pending }

func (db slowSyncDB) Apply(b kv.Batch) (kv.Pending, error) {
	pending, err := db.DB.Apply(b)
	return slowSyncPending{pending}, err
}

func (p slowSyncPending) Wait() error {
	time.Sleep(slowSync)
	return p.Pending.Wait()
}

// onSlowDisk runs a test in virtual time, on a fabric with the collection "c".
func onSlowDisk(t *testing.T, cfg fabric.Config, test func(*testing.T, *fabric.Fabric)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Name, cfg.DB, cfg.Env, cfg.Options.Number = "f", slowSyncDB{memory.New(memory.Options{})}, env.Real(), 1
		f, err := fabric.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}); err != nil {
			t.Fatal(err)
		}
		create(t, f, "c", nil)
		test(t, f)
	})
}

func commitWithin(f *fabric.Fabric, d time.Duration, w fabric.Write) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}

func insertEmpty(t *testing.T, key string) fabric.Write {
	return fabric.NewWrite(fabric.Insert, "c", key, parse(t, `{}`))
}

func TestFullQueueMakesCommitsWait(t *testing.T) {
	t.Parallel()
	onSlowDisk(t, fabric.Config{QueueLimit: 2}, func(t *testing.T, f *fabric.Fabric) {
		var writers sync.WaitGroup
		for i := range 20 {
			writers.Go(func() {
				if err := commitWithin(f, time.Hour, insertEmpty(t, fmt.Sprint(i))); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		for _, err := range []error{f.Admission.Check(), commitWithin(f, slowSync/2, insertEmpty(t, "late"))} {
			if fabric.CodeOf(err) != fabric.Overloaded {
				t.Errorf("with a full queue: %v", err)
			}
		}
		writers.Wait()
		if err := f.Admission.Check(); err != nil {
			t.Errorf("with an empty queue: %v", err)
		}
		commit(t, f, insertEmpty(t, "late")) // the refused insert has left no document
	})
}

func TestCloseUnblocksCommitsWaitingOnFullQueue(t *testing.T) {
	t.Parallel()
	onSlowDisk(t, fabric.Config{QueueLimit: 2}, func(t *testing.T, f *fabric.Fabric) {
		var writers sync.WaitGroup
		for i := range 20 {
			writers.Go(func() {
				if err := commitWithin(f, time.Hour, insertEmpty(t, fmt.Sprint(i))); err != nil && fabric.CodeOf(err) != fabric.Closed {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		_ = f.Close()
		writers.Wait()
	})
}

func TestLocalCommitOvertakesRemoteEntries(t *testing.T) {
	t.Parallel()
	onSlowDisk(t, fabric.Config{}, func(t *testing.T, f *fabric.Fabric) {
		seen := f.Seen()
		mark := codec.AppendChange(nil, codec.Change{Kind: codec.Mark})
		body := bytes.Repeat(mark, 1024/len(mark))
		var last codec.Entry
		entries := make([]codec.Entry, 800) // they would fit into one group commit
		for i := range entries {
			at := seen.Newest() + clock.Time(i+1)
			last = codec.Entry{Stamp: clock.Stamp{Time: at, Origin: 2}, Prev: last.Stamp.Time, Deps: seen, Body: body, Chain: codec.ChainNext(last.Chain, at, codec.BodyHash(body))}
			entries[i] = last
		}
		go func() {
			if refused, err := f.ApplyRemote(entries); err != nil || len(refused) > 0 {
				t.Errorf("refused %v, %v", refused, err)
			}
		}()
		synctest.Wait()
		if commit(t, f, insertEmpty(t, "first")).Vector.Covers(last.Stamp) {
			t.Error("the commit waited for the whole backlog")
		}
		for i := 0; !f.Seen().Covers(last.Stamp); i++ {
			if i == 50 {
				t.Fatal("local commits starve the backlog")
			}
			commit(t, f, insertEmpty(t, fmt.Sprint(i)))
		}
	})
}

func TestLocalCommitOvertakesBulkWork(t *testing.T) {
	t.Parallel()
	onSlowDisk(t, fabric.Config{}, func(t *testing.T, f *fabric.Fabric) {
		var writers sync.WaitGroup
		var done atomic.Int32
		for writer := range 5 {
			var chunk fabric.Chunk
			for i := range 300 {
				chunk.Writes, chunk.Positions = append(chunk.Writes, insertEmpty(t, fmt.Sprint(writer, "-", i))), append(chunk.Positions, i)
			}
			writers.Go(func() {
				if _, err := f.CommitChunk(t.Context(), &chunk); err != nil {
					t.Error(err)
				}
				done.Add(1)
			})
		}
		synctest.Wait()
		commit(t, f, insertEmpty(t, "single"))
		if synctest.Wait(); done.Load() != 1 {
			t.Errorf("the commit waited for %d chunks, want 1", done.Load())
		}
		writers.Wait()
	})
}

func TestIndexBuildWaitsForPendingCommits(t *testing.T) {
	t.Parallel()
	onSlowDisk(t, fabric.Config{}, func(t *testing.T, f *fabric.Fabric) {
		var writes []fabric.Write
		for i := range 3000 { // many rounds of the build
			writes = append(writes, insertEmpty(t, fmt.Sprint(i)))
		}
		commit(t, f, writes...)
		releaseCommit := fabric.HoldCommit(f)
		built := make(chan error, 1)
		go func() {
			_, _, err := f.CreateIndex(t.Context(), "c", fabric.IndexSpec{Type: "persistent", Fields: []string{"a"}})
			built <- err
		}()
		if time.Sleep(time.Minute); len(built) > 0 {
			t.Error("the index was built while a commit was pending")
		}
		releaseCommit()
		if err := <-built; err != nil {
			t.Error(err)
		}
	})
}

// Writes to a time series wait while its compaction is behind. Document writes do not.
func TestPointsWaitForCompaction(t *testing.T) {
	limits := fabric.Limits{Series: fabric.SeriesLimits{Batches: 1, Points: 1}}
	t.Parallel()
	onSlowDisk(t, fabric.Config{Options: fabric.Options{Limits: limits}}, func(t *testing.T, f *fabric.Fabric) {
		createSeries(t, f, "m", false)
		point := func(at int) fabric.Write { return insertPoint(t, fmt.Sprintf(`{"m":"a","at":%d,"v":1}`, at)) }
		var writers sync.WaitGroup
		for i := range 200 { // each round of compaction merges one of them
			writers.Go(func() {
				if err := commitWithin(f, time.Hour, point(i)); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		time.Sleep(100 * slowSync)
		var large []fabric.Write
		for i := range 1000 {
			large = append(large, point(1000+i))
		}
		commit(t, f, large...)
		if err := commitWithin(f, 10*slowSync, point(5000)); fabric.CodeOf(err) != fabric.Overloaded {
			t.Errorf("a point with a short deadline: %v", err)
		}
		if err := commitWithin(f, 10*slowSync, insertEmpty(t, "document")); err != nil {
			t.Errorf("a document: %v", err)
		}
		if err := commitWithin(f, time.Minute, point(5000)); err != nil {
			t.Errorf("a point that can wait: %v", err)
		}
	})
}
