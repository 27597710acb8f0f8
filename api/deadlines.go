package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/timeout"
)

// TimeoutOf returns the time that an operation gets, given the caller's deadline, which may be empty.
func (s *Service) TimeoutOf(op *operation.Spec, given string) (time.Duration, error) {
	if op.Class == operation.Queries {
		return s.QueryTimeout(given)
	}
	return s.Timeout(given)
}

// WithDeadline returns the context of a request, given the caller's deadline, which may be empty.
func (s *Service) WithDeadline(parent context.Context, op *operation.Spec, given string) (ctx context.Context, cancel context.CancelFunc, err error) {
	d, err := s.TimeoutOf(op, given)
	switch {
	case err != nil:
	case given == "":
		ctx, cancel = s.WithDefaultDeadline(parent, op, d)
	default:
		ctx, cancel = timeout.After(parent, s.realClock, d)
	}
	return ctx, cancel, err
}

// WithDefaultDeadline returns the context of a request whose caller has set no deadline. The request fails early if it needs a location
// that is known to be unreachable.
func (s *Service) WithDefaultDeadline(parent context.Context, op *operation.Spec, d time.Duration) (ctx context.Context, cancel context.CancelFunc) {
	switch {
	case op.LongRunning:
		ctx, cancel = suspendable.After(parent, s.realClock, d)
	case op.Stepwise:
		ctx, cancel = suspendable.Fixed(parent, s.realClock, d)
	default:
		ctx, cancel = timeout.After(parent, s.realClock, d)
	}
	return FailFast(ctx), cancel
}
