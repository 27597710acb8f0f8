package timeout

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestEndsLikeStandardContext(t *testing.T) {
	t.Parallel()
	errClientGone := errors.New("the client is gone")
	uses := map[string]func(context.Context){
		"unused":  func(context.Context) {},
		"polled":  func(c context.Context) { _ = c.Err() },
		"awaited": func(c context.Context) { c.Done() },
	}
	for name, use := range uses {
		for _, end := range []string{"none", "time", "cancel", "parent", "cancel, then time"} {
			synctest.Test(t, func(t *testing.T) {
				parent, cancelParent := context.WithCancelCause(t.Context())
				defer cancelParent(nil)
				want, cancelWant := context.WithTimeout(parent, 2*time.Second)
				defer cancelWant()
				got, cancel := After(parent, env.RealClock(), 2*time.Second)
				defer cancel()
				time.Sleep(time.Second)
				use(got)
				switch end {
				case "cancel", "cancel, then time":
					cancel()
					cancelWant()
				case "parent":
					cancelParent(errClientGone)
				}
				if end == "time" || end == "cancel, then time" {
					time.Sleep(time.Second)
				}
				synctest.Wait()
				if cause, err := context.Cause(got), got.Err(); cause != context.Cause(want) || err != want.Err() {
					t.Errorf("%s, %s: error %v with cause %v, want %v with %v", name, end, err, cause, want.Err(), context.Cause(want))
				}
				wantAt, _ := want.Deadline()
				if at, ok := got.Deadline(); !ok || !at.Equal(wantAt) {
					t.Errorf("%s, %s: deadline %v, want %v", name, end, at, wantAt)
				}
				<-got.Done()
			})
		}
	}
}

func TestCancelEndsDerivedContextAtOnce(t *testing.T) {
	t.Parallel()
	type key struct{}
	ctx, cancel := After(context.WithValue(t.Context(), key{}, 1), env.RealClock(), time.Hour)
	if ctx.Value(key{}) != 1 || ctx.Err() != nil || ctx.(*lazyContext).started.Load() {
		t.Error("Value and Err must answer without a timer")
	}
	child, stop := context.WithCancel(ctx)
	defer stop()
	if cancel(); child.Err() != context.Canceled || child.Value(key{}) != 1 {
		t.Errorf("the derived context has error %v and value %v", child.Err(), child.Value(key{}))
	}
}
