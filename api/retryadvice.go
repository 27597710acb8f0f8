package api

import (
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
)

// advise tells the client what to do about an error that leaves the outcome of the request unknown.
func (r *Request) advise(err error) error {
	e, c, op := AsError(err), r.Call, r.Operation
	if r.mayRefuseRepeat(e) {
		doubted := *e
		doubted.InDoubt = true
		e = &doubted
	}
	if !e.MayHaveWritten() {
		return err
	}
	hasKey, ranHere := r.Envelope.Idempotency != "", c.Fabric != nil && !r.scope.split
	switch {
	case c.commits:
		return e.WithAdvice(true, "Repeat PUT /transaction/ID: a transaction is committed only once.")
	case op.Regional == operation.ByQuery && ranHere && !c.queryWrites && !hasKey:
		return e.WithAdvice(true, "The query has written nothing. Repeat it.")
	}
	return e.WithAdvice(op.RetryAdvice(hasKey, r.Transaction != ""))
}

// mayRefuseRepeat reports whether a member has refused a forwarded write without looking up its idempotency key. It does so when it
// takes no writes, as during a handover that outlasts the request.
func (r *Request) mayRefuseRepeat(e *Error) bool {
	forwardedWrite := r.Envelope.Routing.Forwarded && r.scope.region != "" && !r.Operation.ReadOnly()
	return forwardedWrite && r.Envelope.Idempotency != "" && (e.Code == ReadOnly || e.Code == ShuttingDown)
}

// QueryMayWrite is false only if a query certainly writes nothing. It needs no schema, so any machine can ask.
func QueryMayWrite(text string) bool {
	for word := range strings.FieldsFuncSeq(strings.ToUpper(text), func(r rune) bool { return r < 'A' || r > 'Z' }) {
		for _, keyword := range [...]string{"INSERT", "UPDATE", "REPLACE", "UPSERT", "REMOVE"} {
			if strings.HasSuffix(word, keyword) { // the digits of a hexadecimal number may precede it
				return true
			}
		}
	}
	return false
}

// LocationsHave reports whether all locations are known to have a feature level.
func (s *Service) LocationsHave(level uint32) bool {
	system, err := s.planet.Fabric(s.access.Home(), SystemFabric)
	return err == nil && system.FeatureLevel() >= level
}
