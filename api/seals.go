package api

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// IncreasingField is the state of an increasing field, whose value only rises until a seal closes it to further writes.
type IncreasingField struct {
	Field string
	// Sealed is the time of the seal in Unix milliseconds, or 0 if there is none. Only earlier writes count.
	Sealed int64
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
	return s.SealStatus(ctx, c, collection, key, field, final)
}

// SealStatus returns the state of an increasing field. With final, or at the consistency level stable (c.stable), it waits
// until the result of a sealed field is final.
func (s *Service) SealStatus(ctx context.Context, c *Call, collection, key, field string, final bool) (IncreasingField, error) {
	if err := c.open(collection); err != nil {
		return IncreasingField{}, err
	}
	var state fabric.IncreasingState
	var err error
	c.work.Wait(ctx, func() { state, err = c.Fabric.Promises().AwaitIncrease(ctx, collection, key, field, final || c.stable) })
	if err != nil {
		return IncreasingField{}, AsError(err)
	}
	c.saw(c.Fabric.Seen()) // advances the session token
	return IncreasingField{Field: state.Field, Sealed: state.Sealed.Millis(), Final: state.Final, Value: state.Value}, nil
}
