package api

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// IncreasingField is the state of a field that only rises, such as the highest bid of an auction. A seal closes it to further writes. Bids
// made before the seal may still arrive from other locations, so the value becomes final only later.
type IncreasingField struct {
	Field  string
	Sealed int64       // the time of the seal in Unix milliseconds, or 0 if there is none; only earlier writes count
	Final  bool        // every location has this value, and it cannot change
	Value  value.Value // null if the field was never written
}

// Seal closes an increasing field of a document, unless it is sealed already. An empty field selects the only one that the collection
// declares. With final, Seal waits until the result is final.
func (s *Service) Seal(ctx context.Context, c *Call, collection, key, field string, final bool) (IncreasingField, error) {
	if err := c.open(collection); err != nil { // refuses a collection that is hidden from the caller
		return IncreasingField{}, err
	}
	receipt, err := c.Fabric.Promises().Seal(ctx, collection, key, field)
	if err != nil {
		e := AsError(err)
		e.Index = -1 // the error is not about an item of a bulk request
		return IncreasingField{}, e
	}
	c.recordCommit(&receipt)
	state, err := s.SealStatus(ctx, c, collection, key, field, final)
	if err != nil && AsError(err).Code == DeputyUnreachable { // that would say that nothing was written
		err = Fail(DeadlineExceeded, "the field is sealed, but no deputy has confirmed its final value")
	}
	return state, err
}

// SealStatus returns the state of an increasing field. It waits until the value of a sealed field is final if final is set, or if the
// request asks to read only what every location has (c.stable).
func (s *Service) SealStatus(ctx context.Context, c *Call, collection, key, field string, final bool) (IncreasingField, error) {
	if err := c.open(collection); err != nil {
		return IncreasingField{}, err
	}
	var state fabric.IncreasingState
	var err error
	c.work.Wait(ctx, func() {
		state, err = c.Fabric.Promises().AwaitIncreasingState(ctx, collection, key, field, final || c.stable)
	})
	if err != nil {
		return IncreasingField{}, AsError(err)
	}
	c.saw(c.Fabric.Seen()) // advances the client's session token, for monotonic reads
	return IncreasingField{Field: state.Field, Sealed: state.Sealed.Millis(), Final: state.Final, Value: state.Value}, nil
}
