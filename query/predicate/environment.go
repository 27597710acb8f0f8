package predicate

import (
	"fmt"

	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// These limit the memory that an expression takes for one document.
const (
	maxAllocationBytes = 16 << 20  // a single allocation
	maxEvaluationBytes = 256 << 20 // all allocations together; the default limit of a query
)

// environment is the reusable state in which a compiled expression runs, for one document at a time.
type environment struct{ closure.Env }

// newEnvironment returns an environment with the given bind parameters.
func newEnvironment(shape *closure.Shape, bind value.Value) *environment {
	e := new(environment)
	e.Failed, e.Grow, e.Context = new(error), e.allocate, &fn.Context{Grow: e.allocate, Fail: e.fail, Analyzers: noCustomAnalyzers{}}
	shape.Begin(&e.Env, bind)
	return e
}

// noCustomAnalyzers fails an expression that names a custom analyzer. TOKENS would otherwise give null, which could make it hold.
type noCustomAnalyzers struct{}

func (noCustomAnalyzers) Analyzer(name string) (*text.Analyzer, error) {
	return nil, fmt.Errorf("checks and row rules can use only built-in analyzers, not %.64q", name)
}

// passes reports whether a test is true of a row, and ran without an error.
func (e *environment) passes(test closure.Test, row []value.Value) bool {
	return test(&e.Env, row) && *e.Failed == nil
}

// reset prepares for the next document. After an error it reports false, and the caller must drop the environment,
// which may have cached a half-computed value.
func (e *environment) reset() bool {
	e.Allocated = 0
	return *e.Failed == nil
}

func (e *environment) fail(err error) { *e.Failed = err }

func (e *environment) allocate(bytes int) error {
	if used := e.Allocated + e.Cached; bytes > maxAllocationBytes || bytes > maxEvaluationBytes-used {
		e.fail(fmt.Errorf("memory limit: the expression needs %d bytes in addition to %d", bytes, used))
		return *e.Failed
	}
	e.Allocated += bytes
	return nil
}
