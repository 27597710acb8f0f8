package api

import (
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// advise tells the client what to do about an error that leaves the outcome of the request unknown.
func (r *Request) advise(err error) error {
	e, c, op := AsError(err), r.Call, r.Operation
	if !e.MayHaveWritten() {
		return err
	}
	hasKey, ranHere := r.Envelope.Idempotency != "", c.Fabric != nil && c.remote == nil && r.Placement == nil
	switch {
	case c.commits:
		return e.WithAdvice(true, "Repeat PUT /transaction/ID: a transaction is committed only once.")
	case op.Regional == operation.ByQuery && ranHere && !c.queryWrites && !hasKey:
		return e.WithAdvice(true, "The query has written nothing. Repeat it.")
	case hasKey && !ranHere && op.KeyNeedsUpgrade() && r.service.hasOlderLocations():
		return e.WithAdvice(false, "The request may have taken effect at a location whose version ignores its key. Check its effect before you repeat it.")
	}
	return e.WithAdvice(op.RetryAdvice(hasKey, r.Transaction != ""))
}

// hasOlderLocations reports whether some location may ignore the keys of queries.
func (s *Service) hasOlderLocations() bool {
	system, err := s.planet.Fabric(s.access.Home(), SystemFabric)
	return err != nil || system.FeatureLevel() < feature.KeyedWrites
}
