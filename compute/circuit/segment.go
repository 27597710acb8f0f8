package circuit

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/value"
)

// Limits for the output and the memory of a segment per input row.
const (
	maxRows           = 19_999
	maxRowBytes       = 32 << 20
	maxKeyBytes       = 4 << 20 // limits the values that become keys of the stored state
	maxAllocatedBytes = 128 << 20
)

var (
	errTooManyRows = errors.New("it produces too many rows")
	errTooLarge    = errors.New("its contribution is too large to be stored")
)

// segment is a sequence of FILTER, LET, SORT and loops over arrays, followed by a projection. It is the stateless part of a
// Circuit, the chain of operators that maintains a query's result incrementally.
//
// Each row has an ID, a byte string that both identifies it and sorts in result order. The steps build it: a loop appends the document's
// key or the array index, and SORT prepends its keys.
type segment struct {
	slots   int // the number of variables; the values of the input row fill the first slots
	steps   []step
	outputs []closure.Eval
	numKeys int // how many leading outputs become keys of the stored state
}

// step is one operation. It calls e.run(next, id) for each row that it yields.
type step func(e *evaluation, next int, id string)

// evaluation is the state of a segment while it processes one input row.
type evaluation struct {
	*segment
	circuit     *Circuit
	documentKey string // empty unless the segment reads the documents of a collection
	variables   []value.Value
	rows        []row
	bytes       int
	converted   int // the bytes that LET variables now retain from conversions to strings and copies of objects
}

// evaluate returns the output rows for one input row, or none if the evaluation fails.
func (s *segment) evaluate(c *Circuit, in row, documentKey string) (out []row, failure error) {
	e := evaluation{segment: s, circuit: c, documentKey: documentKey, variables: make([]value.Value, s.slots)}
	copy(e.variables, in.values)
	c.rowErr, c.allocatedBytes = c.yield(), 0
	if e.run(0, in.id); c.rowErr != nil {
		c.resetEnv()
		return nil, c.rowErr
	}
	return e.rows, nil
}

func (e *evaluation) run(step int, id string) {
	switch {
	case e.circuit.rowErr != nil:
	case step < len(e.steps):
		e.steps[step](e, step+1, id)
	default:
		e.project(id)
	}
}

func (e *evaluation) eval(expression closure.Eval) value.Value {
	return expression(&e.circuit.env, e.variables)
}

func (e *evaluation) project(id string) {
	r := row{id: id, values: make([]value.Value, len(e.outputs)), ordinal: len(e.rows)}
	size, keySize := len(id), len(id)
	for i, output := range e.outputs {
		r.values[i] = e.eval(output)
		if size += estimateJSONSize(r.values[i], maxRowBytes); i < e.numKeys {
			keySize = size
		}
	}
	if e.rows, e.bytes = append(e.rows, r), e.bytes+size; len(e.rows) > maxRows {
		e.circuit.failRow(errTooManyRows)
	}
	if e.bytes > maxRowBytes || keySize > maxKeyBytes {
		e.circuit.failRow(errTooLarge)
	}
}

// estimateJSONSize estimates the length of a value as JSON, and stops counting beyond limit. Unlike the size in memory, the
// estimate does not change when a value is stored and read back.
func estimateJSONSize(v value.Value, limit int) int {
	size := 2
	switch v.Kind() {
	case value.KindString:
		size += len(v.Str())
	case value.KindArray:
		for items := v.Items(); len(items) > 0 && size <= limit; items = items[1:] {
			size += estimateJSONSize(items[0], limit-size)
		}
	case value.KindObject:
		for members := v.Members(); len(members) > 0 && size <= limit; members = members[1:] {
			size += len(members[0].Name) + estimateJSONSize(members[0].Value, limit-size)
		}
	default:
		size = 8
	}
	return size
}

// documentStep is the loop over a collection. It adds the document's key to the row ID.
func documentStep(e *evaluation, next int, id string) { e.run(next, id+e.documentKey+"\x00") }

func filterStep(predicate closure.Test) step {
	return func(e *evaluation, next int, id string) {
		if predicate(&e.circuit.env, e.variables) {
			e.run(next, id)
		}
	}
}

func letStep(slot int, expression closure.Eval) step {
	return func(e *evaluation, next int, id string) {
		v, converted := e.circuit.env.EvalKept(expression, e.variables)
		e.variables[slot] = v
		if e.converted += converted; e.circuit.env.CheckSize(e.converted) {
			e.run(next, id)
		}
		e.converted -= converted
	}
}

func unnestStep(slot int, array closure.Eval) step {
	return func(e *evaluation, next int, id string) {
		c, list := e.circuit, e.eval(array)
		if list.Kind() != value.KindArray {
			c.failRow(fmt.Errorf("array expected: FOR goes over a collection or an array, not over a value of type %s", list.Kind()))
		}
		for i, item := range list.Items() {
			if c.grow(1) != nil { // this also bounds the work of nested loops
				return
			}
			e.variables[slot] = item
			e.run(next, string(binary.BigEndian.AppendUint32([]byte(id), uint32(i))))
		}
	}
}

// sortStep puts the sort keys before the ID, so ties keep their order.
func sortStep(keys []ast.SortKey, values []closure.Eval) step {
	return func(e *evaluation, next int, id string) {
		var order []byte
		for i, key := range keys {
			start, v := len(order), e.eval(values[i])
			if start+estimateJSONSize(v, maxKeyBytes) > maxKeyBytes {
				e.circuit.failRow(errTooLarge)
				return
			}
			order = value.AppendKey(order, v)
			for at := start; key.Desc && at < len(order); at++ {
				order[at] = ^order[at]
			}
		}
		e.run(next, string(order)+id)
	}
}
