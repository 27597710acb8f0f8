package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// promises reads a collection's constraints, which the API calls promises, from a request body: "strong" (linearizable documents) and
// "invariants" (such as unique keys).
//
// The gateway also serves the API of another database service, whose clients send strongConsistency or isSpot instead of "strong".
// They send them even when false, so only true counts. explicit is false only if p.Strong comes from one of those two aliases.
func (f *fields) promises() (p api.PromisesRequest, explicit bool) {
	if v, given := f.of.Get("invariants"); given {
		p.Invariants = &v
	}
	if v, given := f.of.Get("baseInvariants"); given {
		p.Base = &v
	}
	if v, given := f.of.Get("strong"); given {
		p.Strong = &v
		return p, true
	}
	if f.flag("strongConsistency", false) || f.flag("isSpot", false) {
		strong := value.Bool(true)
		p.Strong = &strong
	}
	return p, p.Strong == nil
}
