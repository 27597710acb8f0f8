package replicated

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func newStateMachine(t testing.TB) *stateMachine {
	r := &Replica{cfg: Config{Store: openStore(t), Clock: env.RealClock()}}
	r.ctx, r.stop = context.WithCancelCause(t.Context())
	return resumeStateMachine(r, Position{Group: testGroup, Index: 2, Epoch: 2}, 0)
}

// A large batch is split over several log records. It is applied only if all parts arrive in order within one epoch, a leader's
// time as the only writer. A claim record begins an epoch, and a release record ends it. The numbers in a record are its epoch,
// batch and part.
func TestSplitBatchIsAppliedOnlyWhenComplete(t *testing.T) {
	t.Parallel()
	data := []byte(sampleBatch)
	first, second, last := record{partRecord, 2, 1, 0, data[:5]}, record{partRecord, 2, 1, 1, data[5:14]}, record{batchRecord, 2, 1, 2, data[14:]}
	for name, c := range map[string]struct {
		records     []record
		wantApplied bool
	}{
		"whole":                  {[]record{first, second, last}, true},
		"after an abandoned one": {[]record{{partRecord, 2, 9, 0, data}, first, second, last}, true},
		"around a stale record":  {[]record{first, {batchRecord, 1, 1, 0, data}, second, last}, true},
		"without the first":      {[]record{second, last}, false},
		"without the second":     {[]record{first, last}, false},
		"without the last":       {[]record{first, second}, false},
		"of two batches":         {[]record{first, second, {batchRecord, 2, 9, 2, last.data}}, false},
		"around a claim":         {[]record{first, second, {kind: claimRecord}, last}, false},
		"after the release":      {[]record{{kind: releaseRecord, epoch: 2}, first, second, last}, false},
	} {
		m := newStateMachine(t)
		for i, r := range c.records {
			m.Apply(&raft.Log{Index: uint64(3 + i), Data: r.encode()})
		}
		must(t, m.replica.Err())
		if _, found, _ := m.store.Get([]byte("k")); found != c.wantApplied {
			t.Errorf("%s: the batch was applied: %v", name, found)
		}
		if _, err := m.Snapshot(); (err != nil) != (name == "without the last") {
			t.Errorf("%s: snapshot: %v", name, err)
		}
	}
}

func TestRestoreNeedsTheStoreAtTheSnapshot(t *testing.T) {
	t.Parallel()
	m, log := newStateMachine(t), openLog(t)
	m.replica.cfg.Log = log
	restore := func(position uint64) error {
		log.snapshot.Store(&snapshot{Position: position})
		_, data, err := (&snapshotStore{guardedLog{Log: log}}).Open("")
		must(t, err)
		return m.Restore(data)
	}
	must(t, restore(m.position.Index))
	wantError(t, restore(m.position.Index+1), ErrBehind)
}

func TestStartRefusesADamagedLog(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]error{"": kv.ErrCorrupt, "\x01short": kv.ErrCorrupt, "\x02newer": kv.ErrFormat, "\x01\x63" + uint64Padding + "\x01": kv.ErrFormat} {
		cfg := soleMember(t)
		must(t, cfg.Log.StoreLog(&raft.Log{Index: 3, Term: 1, Type: raft.LogNoop}))
		if value != "" {
			kvtest.Put(t, cfg.Log.db, string(entryKey(2)), value)
		}
		_, err := Start(cfg)
		wantError(t, err, ErrLog, want)
	}
}

// Raft stores a vote's term and candidate in two writes. A crash between them must not leave the old candidate as the vote of the new term.
func TestInterruptedVoteNamesNoCandidate(t *testing.T) {
	t.Parallel()
	cfg := soleMember(t)
	startOwner(t, cfg).replica.Close()
	term, _ := cfg.Log.GetUint64([]byte(voteTermKey))
	if candidate, _ := cfg.Log.Get([]byte(voteCandidateKey)); term == 0 || candidate == nil {
		t.Fatal("raft stores its vote under other keys")
	}
	must(t, cfg.Log.SetUint64([]byte(voteTermKey), term+1))
	if candidate, _ := cfg.Log.Get([]byte(voteCandidateKey)); candidate != nil {
		t.Errorf("%s has the vote of the next term", candidate)
	}
}

func TestCopyInSeveralFrames(t *testing.T) {
	t.Parallel()
	source, store := soleMember(t).Store, openStore(t)
	kvtest.Put(t, source, "\x00", "", "a", strings.Repeat("a", maxPartBytes), "b", "2")
	kvtest.Put(t, store, "old", "1")
	var stream bytes.Buffer
	must(t, SendCopy(source, &stream))
	var reports []int64
	must(t, ReceiveCopy(store, openLog(t), testGroup, &stream, func(n int64) { reports = append(reports, n) }))
	if kvtest.Dump(t, store, nil, nil) != kvtest.Dump(t, source, nil, nil) || len(reports) != 3 || reports[2] < maxPartBytes {
		t.Errorf("the stores differ, or the progress %v is wrong", reports)
	}
	must(t, Detach(store))
	if p, err := PositionOf(store); err != nil || p != (Position{}) {
		t.Errorf("after Detach: %+v, %v", p, err)
	}
}

// fixedDisk always has the same free space.
type fixedDisk struct {
	disk.FS
	free uint64
}

func (d fixedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free, TotalBytes: 1 << 30}, nil
}

func TestCopyStopsAtTheReserve(t *testing.T) {
	t.Parallel()
	const reserve = 4 * maxPartBytes
	store, err := pebble.Open(dataFolder, pebble.Options{FS: fixedDisk{disk.Memory(), reserve}, ReserveBytes: reserve})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	source := soleMember(t).Store
	kvtest.Put(t, source, "a", strings.Repeat("a", maxPartBytes))
	var stream bytes.Buffer
	must(t, SendCopy(source, &stream))
	wantError(t, ReceiveCopy(store, openLog(t), testGroup, &stream, func(int64) {}), ErrNoRoom)
	if p, err := PositionOf(store); err != nil || !p.Partial || store.WrittenBytes() >= maxPartBytes {
		t.Errorf("the store has taken %d bytes, and is at %+v, %v", store.WrittenBytes(), p, err)
	}
}

// A copy of a store is refused if it is from another Raft group, or older than the log's snapshot.
func TestUnsuitableCopyChangesNothing(t *testing.T) {
	t.Parallel()
	store, log := openStore(t), openLog(t)
	kvtest.Put(t, store, "old", "1")
	wantError(t, ReceiveCopy(store, log, testGroup+1, strings.NewReader(sampleCopy), nil))
	log.snapshot.Store(&snapshot{Position: 10})
	wantError(t, ReceiveCopy(store, log, testGroup, strings.NewReader(sampleCopy), nil))
	wantText(t, kvtest.Dump(t, store, nil, nil), "old=1 ")
}

func TestUnfinishedCopyIsNeverUsed(t *testing.T) {
	t.Parallel()
	cfg, emptyLog := soleMember(t), openLog(t)
	for length := 4 + positionBytes; length < len(sampleCopy); length++ {
		wantError(t, ReceiveCopy(cfg.Store, cfg.Log, testGroup, strings.NewReader(sampleCopy[:length]), func(int64) {}))
		wantError(t, SendCopy(cfg.Store, new(bytes.Buffer)), errPartial)
		wantError(t, Detach(cfg.Store), errPartial)
		wantError(t, emptyLog.Bootstrap(cfg.Store, testGroup, cfg.Self), errPartial)
	}
	_, err := Start(cfg)
	wantError(t, err, ErrBehind)
}
