package functions

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// runFunctionTx is RunTx for code that can catch errors. Collection constraints ("promises") are checked at commit, so a
// transaction need only be valid at its end. If the commit violates one, the code runs again and the offending write throws. If
// the code does not catch that error, the call fails with the error of the commit. revise puts the committed revisions into
// JSON that contains documents of the transaction.
func runFunctionTx(ctx context.Context, s *api.Service, c *api.Call, acks stream.Acks, do func() error) (revise func([]byte) []byte, err error) {
	var refusals fabric.Refusals
	for {
		var codeErr error
		revise, err = s.RunTx(ctx, c, acks, func() error {
			refusals.EnableChecks(c.Tx())
			codeErr = do()
			return codeErr
		})
		if thrown := (*quickjs.Error)(nil); errors.As(err, &thrown) {
			for _, refusal := range refusals {
				if api.AsError(refusal).Code == api.Code(thrown.Code) {
					return nil, refusal
				}
			}
		}
		if err == nil || codeErr != nil || acks.Len() > 1 || !refusals.Add(err) { // a batch of several messages is not rerun here: its consumer splits it first
			return revise, err
		}
	}
}

// atomicQuery runs a query for a function. A query that violates a constraint is rolled back as a whole, so that the function
// can catch the error and continue.
func (h *functionHost) atomicQuery(r *api.QueryRequest) (api.Batch, error) {
	if h.trial != nil && h.function.Action { // the dry run of an action already uses a savepoint, and savepoints do not nest
		return h.service.Query(h.ctx, h.call, r)
	}
	savepoint := h.call.Savepoint()
	defer savepoint.Release()
	b, err := h.service.Query(h.ctx, h.call, r)
	mayRunAgain := h.router != nil && (hasCode(err, api.WrongScope) || hasCode(err, api.OutsideRegion))
	if mayRunAgain || err != nil && isConstraintViolation(api.AsError(err).Code) {
		savepoint.Rollback()
	}
	return b, err
}

func isConstraintViolation(code api.Code) bool {
	switch code {
	case api.UniqueViolated, api.OutOfBounds, api.InvariantBroken, api.ReferenceMissing, api.StillReferenced, api.NotRaised, api.Sealed:
		return true
	}
	return false
}
