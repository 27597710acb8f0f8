// Package circuit maintains the result of a query incrementally: it turns changes of documents into changes of the result.
//
// A change is a row with the weight 1 or -1, as in DBSP. A circuit is a chain of stateful operators (source, join, group and
// top-k, which also serves DISTINCT). Between two of them lies a segment: the stateless operations, such as filters and
// projections.
//
// Operators keep their state in cells: the entries of an ordered key-value table that the caller provides.
//
// Each row has an ID that is unique among the rows of its stage of the chain and sorts as the query orders its rows. Where the query leaves the
// order open, the keys of the documents decide.
//
// # Guarantees
//
//   - After Flush, the changes so far add up to the result of the query over the documents that were set, in any order.
//   - After Flush, all state is in the cells. Their keys begin with a byte below FreePrefix.
//   - A row is retracted before another one with its ID is added.
//
// The package is pure.
package circuit

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// Version changes with the layout of the cells or the plan of any query. Cells of another version must be rebuilt.
	Version = 1
	// FreePrefix divides the state table: keys that begin with this byte or a higher one belong to the caller.
	FreePrefix = 0xf0
)

// ErrDamaged means that the stored state is corrupt.
var ErrDamaged = errors.New("the state of an incremental query is damaged")

// Change adds a row to the result or retracts it.
type Change struct {
	ID      string
	Value   value.Value
	Weight  int64
	Ordinal int // the number of the row among those of its document, if the only operator is a source
}

// Failure is a document or an intermediate row that the query cannot be evaluated for. It adds nothing to the result.
type Failure struct {
	Collection, Key string      // identify the failed document
	Row             value.Value // the values of an intermediate row, if Key is empty
	Err             error       // nil to retract an earlier failure
}

// Output receives what a circuit computes. An error stops the circuit.
type Output interface {
	Change(Change) error
	Failure(Failure) error
}

// Host schedules a circuit and evaluates its subqueries.
type Host interface {
	// Yield is called often, and never during a scan, so the host may commit the cells. A new circuit cannot continue from such a
	// commit. An error stops the circuit.
	Yield() error
	// Subquery returns the only row of a query that reads no collection. failure is deterministic and fails one row, while err
	// stops the circuit.
	Subquery(text string, bind value.Value) (result value.Value, failure, err error)
}

// Circuit runs a plan. It belongs to one goroutine. After an error it must be dropped, with the cells that were not committed.
type Circuit struct {
	plan   *Plan
	cells  aggregate.Cells
	host   Host
	output Output
	inputs []receiver       // where the rows of each source go
	groups []*groupOperator // in the order of the chain
	err    error            // the first error that stopped the circuit

	// The state of the current evaluation of a segment for one row.
	env            closure.Env
	rowErr         error
	allocatedBytes int
}

// row is what operators exchange. The plan knows what its values mean.
type row struct {
	id      string
	values  []value.Value
	ordinal int
}

// receiver is the input of an operator.
type receiver func(r row, weight int64)

// New returns a circuit that continues from the cells, which are empty at first.
func New(plan *Plan, cells aggregate.Cells, host Host, output Output) *Circuit {
	c := &Circuit{plan: plan, cells: cells, host: host, output: output, inputs: make([]receiver, len(plan.sources))}
	next := c.emit
	for i := len(plan.stages) - 1; i >= 0; i-- {
		s := plan.stages[i]
		next = s.operator.connect(c, c.withSegment(s.segment, next))
	}
	c.inputs[0] = next
	c.resetEnv()
	return c
}

// Set reports the current content of a document, or null if it does not exist. Setting the same content again changes nothing.
func (c *Circuit) Set(collection, key string, document value.Value) error {
	for i, s := range c.plan.sources {
		if s.collection == collection && c.err == nil {
			s.set(c, key, document, c.inputs[i])
		}
	}
	return c.err
}

// Flush emits the changes that the group operators have buffered.
func (c *Circuit) Flush() error {
	for _, g := range c.groups {
		g.flush()
	}
	return c.err
}

func (c *Circuit) emit(r row, weight int64) {
	if c.yield() == nil {
		c.stop(c.output.Change(Change{ID: r.id, Value: r.values[0], Weight: weight, Ordinal: r.ordinal}))
	}
}

// withSegment returns a receiver that evaluates s for each row and passes the results to next. A row that failed when it was
// added fails again when it is retracted, which retracts its Failure.
func (c *Circuit) withSegment(s *segment, next receiver) receiver {
	return func(in row, weight int64) {
		out, failure := s.evaluate(c, in, "")
		if failure != nil && c.err == nil {
			if weight < 0 {
				failure = nil
			}
			c.stop(c.output.Failure(Failure{Row: value.Array(in.values...), Err: failure}))
		}
		for _, r := range out {
			next(r, weight)
		}
	}
}

// stop records an error that ends the whole circuit. A nil error has no effect.
func (c *Circuit) stop(err error) {
	if c.err == nil {
		c.err = err
	}
}

// failRow records an error that affects only the row being evaluated. A nil error has no effect.
func (c *Circuit) failRow(failure error) {
	if c.rowErr == nil {
		c.rowErr = failure
	}
}

func (c *Circuit) yield() error {
	if c.err == nil {
		c.err = c.host.Yield()
	}
	return c.err
}

// grow accounts for memory that an expression is about to allocate.
func (c *Circuit) grow(bytes int) error {
	if c.allocatedBytes += bytes; bytes > maxAllocatedBytes || c.allocatedBytes > maxAllocatedBytes {
		c.failRow(fmt.Errorf("its expressions take more than %d MiB", maxAllocatedBytes>>20))
	}
	c.failRow(c.yield())
	return c.rowErr
}

// resetEnv discards the cached values of constant expressions, which may be invalid after a failure.
func (c *Circuit) resetEnv() {
	c.env = closure.Env{Failed: &c.rowErr, Grow: c.grow, Task: c, Context: &fn.Context{Grow: c.grow, Fail: c.failRow, Check: c.yield, Analyzers: computedAnalyzers{c}}}
	c.plan.shape.Begin(&c.env, value.Null())
}

// appendKeys appends values so that equal ones give equal bytes, and no result is a prefix of another.
func appendKeys(key []byte, values []value.Value) []byte {
	for _, v := range values {
		key = value.AppendKey(key, v)
	}
	return key
}
