package node

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/replicated"
)

func TestKeyJournalRecallsLiveRecordsOfEarlierProcesses(t *testing.T) {
	t.Parallel()
	db := memory.New(memory.Options{})
	for i, step := range []struct {
		at         time.Duration
		want, save string
	}{
		{0, "", "fra"},
		{10 * time.Minute, "fra", "lon"},
		{11 * time.Minute, "lon", ""},
		{26 * time.Minute, "", ""},
		{time.Hour, "", "fra"},
		{0, "", ""}, // the last Save has deleted the old records
	} {
		e := env.Real()
		e.Clock = env.Offset(e.Clock, step.at.Milliseconds())
		j, _ := startKeyJournal(t, db, e)
		if got, _, err := j.Recall(1); got != step.want || err != nil {
			t.Errorf("step %d: got %q, %v; want %q", i, got, err, step.want)
		}
		if step.save == "" {
			continue
		}
		if err := j.Save(t.Context(), 1, step.save, 15*time.Minute); err != nil {
			t.Fatal(err)
		}
		if got, _, err := j.Recall(1); got != "" || err != nil {
			t.Errorf("step %d: after its own Save: %q, %v", i, got, err)
		}
	}
}

func startKeyJournal(t *testing.T, db kv.DB, e env.Env) (j *keyJournal, stop func()) {
	j = openKeyJournal(registry.New(db), e, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	go j.run(ctx)
	stop = func() { cancel(); <-j.stopped }
	t.Cleanup(stop)
	return j, stop
}

// faultyJournalStore cannot scan, and gives each Apply the next of its results.
type faultyJournalStore struct {
	kv.DB
	results chan error
}

func (faultyJournalStore) Scan(_, _ []byte) (kv.Iterator, error) { return nil, kv.ErrCorrupt }

func (s faultyJournalStore) Apply(b kv.Batch) (kv.Pending, error) {
	if err := <-s.results; err != nil {
		return nil, err
	}
	return s.DB.Apply(b)
}

func TestKeyJournalFormatAndDeletionWhileIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // it begins on 2000-01-01
		const (
			key     = "ni\x00\x00\x00\x00\x00\x18\x13\x50\x00\x00\x00\x00\x00\x00\x00\x01"
			process = "\x00\x00\x00\x00\x00\x00\x00\x07"
		)
		db := memory.New(memory.Options{})
		j, _ := startKeyJournal(t, db, env.Real())
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			if got, _, err := db.Get([]byte(key)); string(got) != want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		}
		j.process = 7
		_ = j.Save(t.Context(), 1, "fra", time.Millisecond)
		expect(process + "\x00\x00\x00\xdc\x6a\xcf\xac\x01fra")
		j.Forget(1)
		expect(process + "\x00\x00\x00\x00\x00\x00\x00\x00")
		_ = env.Sleep(t.Context(), j.clock, 40*time.Minute)
		expect("")
		before := db.Operations()
		if _ = env.Sleep(t.Context(), j.clock, time.Hour); db.Operations() != before {
			t.Error("an empty journal has written")
		}
	})
}

func TestKeyJournalOnAFaultyStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := faultyJournalStore{memory.New(memory.Options{}), make(chan error, 1)}
		j, stop := startKeyJournal(t, db, env.Real())
		for _, fault := range []error{kv.ErrFull, replicated.ErrDeposed} {
			db.results <- fault
			if err := j.Save(t.Context(), 1, "fra", time.Minute); !errors.Is(err, fault) {
				t.Errorf("%v: got %v", fault, err)
			}
		}
		abandoned, cancel := context.WithCancel(t.Context())
		cancel()
		err := j.Save(abandoned, 1, "fra", time.Minute)
		synctest.Wait() // the store has stalled
		for hash := uint64(0); hash <= journalBacklog && errors.Is(err, context.Canceled); hash++ {
			err = j.Save(abandoned, hash, "lon", time.Minute)
		}
		if !errors.Is(err, errJournalBacklog) {
			t.Errorf("beyond the backlog: %v", err)
		}
		j.Forget(2)
		close(db.results)
		stop()
		j, _ = startKeyJournal(t, db, env.Real())
		for hash, want := range map[uint64]string{1: "lon", 2: ""} {
			if got, _, err := j.Recall(hash); got != want || err != nil {
				t.Errorf("hash %d: got %q, %v; want %q", hash, got, err, want)
			}
		}
	})
}
