package applylock

import (
	"bytes"
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// location is an in-memory fabric for tests of the lock: a lease that lets only one apply of an application definition run at a time.
type location struct {
	*testing.T
	fabric *fabric.Fabric
	env    env.Env
	store  *slowStore
}

func inLocation(t *testing.T, test func(*location)) {
	synctest.Test(t, func(t *testing.T) {
		l := &location{T: t, env: env.Real(), store: &slowStore{DB: memory.New(memory.Options{})}}
		var err error
		l.fabric, err = fabric.Open(fabric.Config{Name: "shop", DB: l.store, Env: l.env, Options: fabric.Options{Number: 1}})
		l.check(err)
		defer func() { l.check(l.fabric.Close()) }()
		l.check(l.fabric.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
		test(l)
	})
}

func (l *location) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *location) acquire(token string) (*Lock, context.Context, error) {
	return Acquire(l.Context(), Request{Fabric: l.fabric, Clock: l.env.Clock, Rand: l.env.Rand, User: "ada", Location: "fra", Token: token})
}

func (l *location) lock(token string) *Lock {
	l.Helper()
	lock, _, err := l.acquire(token)
	l.check(err)
	return lock
}

func (l *location) wantLocked(err error) {
	l.Helper()
	if err == nil || errcode.From(err).Code != errcode.ApplicationLocked {
		l.Fatalf("got %v, want application-locked", err)
	}
}

func (l *location) wantRefused(token string) {
	l.Helper()
	_, _, err := l.acquire(token)
	l.wantLocked(err)
}

func (l *location) wantState(state string) Status {
	l.Helper()
	s, err := Read(l.fabric, l.env.Clock.WallMs())
	if err != nil || s.State != state {
		l.Fatalf("got %+v, %v, want %s", s, err, state)
	}
	return s
}

// An apply can span several requests: Keep returns the token with which the next one continues. If none comes, the lease
// expires, another apply can take the lock, and the old token and holder are fenced off.
func TestLeaseIsRenewedOnlyWhileARequestRuns(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.wantState("none")
		first := l.lock("")
		l.check(first.Check(l.Context()))
		time.Sleep(3 * LeaseDuration)
		token := first.Keep()
		first.Close()
		l.wantState("applying")
		l.wantRefused("")
		time.Sleep(LeaseDuration)
		l.wantState("interrupted")

		second := l.lock("")
		l.wantRefused(token)
		l.wantLocked(first.Store(l.Context(), "a", []byte("late")))
		l.check(second.Finish(l.Context(), "v1"))
		second.Close()
		l.wantRefused(token)
		applied := l.wantState("applied")

		time.Sleep(time.Second)
		l.lock("").Close()
		idle := l.lock("")
		l.check(idle.Finish(l.Context(), "v1"))
		idle.Close()
		if again := l.wantState("applied"); !reflect.DeepEqual(again, applied) || applied.Version != "v1" || applied.User != "ada" {
			l.Errorf("an apply without changes turned %+v into %+v", applied, again)
		}
	})
}

// A retried request takes the lock over with the same token, so the open transaction of the original request cannot commit.
func TestRepeatedRequestDisplacesTheFirst(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		first, held, err := l.acquire("")
		l.check(err)
		tx, err := l.fabric.Begin(fabric.TxOptions{})
		l.check(err)
		l.check(first.SaveCheckpoint(tx, &Checkpoint{Name: "a"}))
		second := l.lock(first.token())
		defer second.Close()
		if _, err := tx.Commit(held, fabric.TxCommit{}); fabric.CodeOf(err) != fabric.Conflict {
			l.Errorf("a batch of the displaced request: %v", err)
		}
		<-held.Done()
		l.wantLocked(first.Check(held))
		first.Close()
		l.wantRefused("")
	})
}

func TestStoreReplacesAllParts(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		lock := l.lock("")
		defer lock.Close()
		for _, data := range [][]byte{bytes.Repeat([]byte{0xff}, partBytes+1), []byte("short"), nil} {
			l.check(lock.Store(l.Context(), "definition", data))
			if got, err := Load(l.fabric, "definition"); err != nil || !bytes.Equal(got, data) {
				l.Errorf("got %d bytes, %v, want %d", len(got), err, len(data))
			}
		}
	})
}

func TestStoredFormat(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.lock("").Close()
		store := func(collection, key string, format int64, text string) {
			doc := value.Object(value.Member{Name: "format", Value: value.Int(format)}, value.Member{Name: "json", Value: value.String(text)})
			_, err := l.fabric.Commit(l.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key, doc)}})
			l.check(err)
		}
		store(reserved.Application, "lock", 1, `{"updates":4,"token":"t","holder":"h","holderUser":"bo","location":"fra","expires":0,"unfinished":true,"version":"v","appliedAt":5,"user":"ada"}`)
		store(reserved.AppliedData, "migration:a", 1, `{"name":"a","digest":"d","done":false,"batches":3,"rows":7,"cursor":"3","earlier":"2"}`)
		store(reserved.AppliedData, "migration:b", 1, `{"name":"b","batches":1,"rows":2,"over":"c","regions":[{"name":"eu","done":true,"batches":1,"rows":2}],"pins":{"eu":"fra"},"relocated":true,"abandoned":true}`)
		inRegions := Checkpoint{Name: "b", Batches: 1, Rows: 2, Over: "c", Regions: []RegionProgress{{"eu", true, 1, 2}}, Pins: map[string]string{"eu": "fra"}, Relocated: true, Abandoned: true}
		want := Status{"v", 5, "ada", "interrupted", []Checkpoint{{Name: "a", Digest: "d", Batches: 3, Rows: 7, Cursor: "3", Earlier: "2"}, inRegions}}
		if got := l.wantState("interrupted"); !reflect.DeepEqual(got, want) {
			l.Errorf("got %+v, want %+v", got, want)
		}
		store(reserved.Application, "lock", 2, `{}`)
		if _, _, err := l.acquire(""); err == nil || errcode.From(err).Code != errcode.UpgradeNeeded {
			l.Errorf("a newer format: %v", err)
		}
	})
}

// slowStore delays the sync of each batch.
type slowStore struct {
	kv.DB
	delay atomic.Int64
}

func (s *slowStore) Apply(b kv.Batch) (kv.Pending, error) {
	pending, err := s.DB.Apply(b)
	return slowSync{pending, time.Now().Add(time.Duration(s.delay.Load()))}, err
}

type slowSync struct {
	kv.Pending
	until time.Time
}

func (s slowSync) Wait() error {
	time.Sleep(time.Until(s.until))
	return s.Pending.Wait()
}

// A slow commit uses up part of the lease that it writes. If the next renewal hangs, the holder's context must still end before the lease expires.
func TestContextEndsWithinTheLeaseOfASlowCommit(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.lock("").Close() // creates the collections
		l.store.delay.Store(int64(7 * time.Second))
		began := time.Now()
		lock, ctx, err := l.acquire("")
		l.check(err)
		defer lock.Close()
		l.store.delay.Store(int64(LeaseDuration))
		<-ctx.Done()
		l.store.delay.Store(0)
		if held := time.Since(began); held >= LeaseDuration {
			l.Errorf("the context ended after %v", held)
		}
	})
}

// A step that has waited, for whatever reason, commits nothing once another request has had the lock.
func TestWaitingStepIsFenced(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		old := l.lock("")
		defer old.Close()
		l.wantLocked(old.Fenced(l.Context(), func(ctx context.Context) error {
			l.check(reserved.Ensure(ctx, l.fabric, reserved.Site))
			old.Keep() // ends the renewals, as a frozen process would
			time.Sleep(LeaseDuration + time.Second)
			l.lock("").Close()
			return reserved.Ensure(ctx, l.fabric, reserved.Functions)
		}))
		if _, created := l.fabric.Collection(reserved.Functions); created {
			l.Error("the step has committed")
		}
	})
}

func TestCommitThatFreezesAfterItsFenceIsRefused(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		until := l.env.Clock.WallMs() + 1000
		l.wantLocked(reserved.Ensure(fabric.WithFence(l.Context(), func(context.Context) (int64, error) {
			if l.env.Clock.WallMs() >= until {
				return 0, errLost()
			}
			time.Sleep(2 * time.Second)
			return until, nil
		}), l.fabric, reserved.Site))
	})
}

func TestPauseEndsWithTheLease(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		lock := l.lock("")
		_, err := lock.Pause(l.Context(), []string{"f"})
		l.check(err)
		lock.Keep()
		lock.Close()
		now := l.env.Clock.WallMs()
		if !IsPaused(l.fabric, "f", now) || IsPaused(l.fabric, "g", now) || IsPaused(l.fabric, "f", now+LeaseDuration.Milliseconds()) {
			l.Error("only f must be paused, and only during the lease")
		}
	})
}
