package api

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
)

func TestBulkRemovalKeepsItsDeadlineUntilRestarted(t *testing.T) {
	t.Parallel()
	s := &Service{realClock: env.RealClock()}
	ctx, cancel := s.WithDefaultDeadline(t.Context(), operation.Find("removeDocuments"), time.Hour)
	defer cancel()
	want, _ := ctx.Deadline()
	suspendable.Suspend(ctx)()
	if got, ok := ctx.Deadline(); !ok || !got.Equal(want) {
		t.Errorf("the deadline is %v, %v; want %v", got, ok, want)
	}
	suspendable.Restart(ctx)
	if _, ok := ctx.Deadline(); ok {
		t.Error("the deadline is still fixed")
	}
}
