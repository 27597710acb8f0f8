package trigger

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

var errFired = errors.New("a timer has fired")

// firingDatabase ends runTimers at its first transaction.
type firingDatabase struct{ compute.Database }

func (firingDatabase) Transact(context.Context, compute.TxOptions, func(context.Context, compute.Tx) error) error {
	return errFired
}

func TestTimersSleepUntilOneCanFire(t *testing.T) {
	t.Parallel()
	timer := (&function.Function{Name: "f"}).SetTimer(&function.Timer{Due: 1, Subject: "eu:ana"}, 4e12, 1)
	record := region.RecordKey("eu:ana")
	move := fabric.NewWrite(fabric.Insert, reserved.Subjects, record, value.Lazy([]byte(`{"paged":true,"state":"moving"}`)))
	for event, c := range map[string]struct {
		before []fabric.Write
		wake   fabric.Write
	}{
		"a new timer":       {nil, timer},
		"the end of a move": {[]fabric.Write{timer, move}, fabric.NewWrite(fabric.Remove, reserved.Subjects, record, value.Null())},
	} {
		synctest.Test(t, func(t *testing.T) {
			check := func(err error) {
				if t.Helper(); err != nil {
					t.Fatal(err)
				}
			}
			f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Scope: fabric.Scope{Region: "eu"}})
			check(err)
			t.Cleanup(func() { check(f.Close()) })
			check(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
			check(function.EnsureTimerCollections(t.Context(), f))
			check(reserved.Ensure(t.Context(), f, reserved.Subjects))
			commit := func(writes ...fabric.Write) {
				for _, w := range writes {
					_, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
					check(err)
				}
				for range 20 {
					f.SetStable(f.Seen())
					time.Sleep(time.Second)
				}
			}
			commit()
			commit(c.before...)

			var scans atomic.Int64
			ended := make(chan error, 1)
			timers := trigger{env: compute.Env{Fabric: f, Clock: env.RealClock(), DB: firingDatabase{}}, function: "f", tag: "0"}
			go func() {
				ended <- timers.runTimers(t.Context(), function.TimerPrefix("f", "0"), func() { scans.Add(1) })
			}()
			if time.Sleep(5 * time.Minute); scans.Load() != 1 || len(ended) > 0 {
				t.Errorf("%d scans before %s, want 1", scans.Load(), event)
			}
			if commit(c.wake); len(ended) == 0 || !errors.Is(<-ended, errFired) {
				t.Errorf("no timer fires after %s", event)
			}
		})
	}
}
