package node

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query/predicate"
)

// compileCheck compiles the check expression of a collection, so that package fabric need
// not import the query language.
func compileCheck(text string) (*fabric.Predicate, error) {
	p, err := predicate.Compile(text)
	if err != nil {
		return nil, err
	}
	return &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds, Failure: p.Failure}, nil
}
