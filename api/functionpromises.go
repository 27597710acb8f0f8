package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/fabric"
)

// functionStep is step for code that can catch errors. Promises are checked at the commit, so that a transaction need only be valid at its end.
// When the commit is refused, the code runs again, and the write that breaks the promise throws. If the code does not catch that error, the
// step fails with the refusal of the commit.
func functionStep(ctx context.Context, s *Service, c *Call, done handled, do func() error) (revise func([]byte) []byte, err error) {
	var refusals fabric.Refusals
	for {
		var failed error
		revise, err = step(ctx, s, c, done, func() error {
			refusals.CheckIn(c.joined.state.Tx())
			failed = do()
			return failed
		})
		if thrown := (*quickjs.Error)(nil); errors.As(err, &thrown) {
			for _, refusal := range refusals {
				if AsError(refusal).Code == Code(thrown.Code) {
					return nil, refusal
				}
			}
		}
		if err == nil || failed != nil || done.count() > 1 || !refusals.Add(err) { // the worker divides several messages first
			return revise, err
		}
	}
}

// count is the number of messages.
func (h handled) count() (n int) {
	for i := range h {
		n += len(h[i].claims)
	}
	return n
}

// atomicQuery runs a query of a function. One that breaks a promise is undone as a whole, so that the function can catch the error and continue.
func (h *functionHost) atomicQuery(r *QueryRequest) (Batch, error) {
	j := h.call.joined
	doomed, savepoint := j.doomed, fabric.NewSavepoint(j.state.Tx())
	defer savepoint.Release()
	b, err := h.service.Query(h.ctx, h.call, r)
	if err != nil && breaksPromise(AsError(err).Code) {
		savepoint.Rollback()
		j.doomed = doomed
	}
	return b, err
}

func breaksPromise(code Code) bool {
	switch code {
	case UniqueViolated, OutOfBounds, InvariantBroken, ReferenceMissing, StillReferenced, NotRaised, Sealed:
		return true
	}
	return false
}
