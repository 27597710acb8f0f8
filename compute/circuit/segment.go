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
	maxRows      = 19_999
	maxRowBytes  = 32 << 20
	maxKeyBytes  = 4 << 20 // of the values that go into the keys of cells
	maxAllocated = 128 << 20
)

var (
	errTooManyRows = errors.New("it makes too many rows")
	errTooLarge    = errors.New("its contribution is too large to be stored")
)

// segment is a sequence of FILTER, LET, SORT and loops over arrays, followed by a projection. It has no state.
type segment struct {
	slots   int // for its variables; the values of the incoming row take the first ones
	steps   []step
	outputs []closure.Eval
	keys    int // how many of the first outputs go into the keys of cells
}

// step is one operation. It calls e.run(next, id) for each row that it yields.
type step func(e *evaluation, next int, id string)

// evaluation is the state of a segment while it processes one input row.
type evaluation struct {
	*segment
	circuit   *Circuit
	document  string // the key, in a source
	variables []value.Value
	rows      []row
	bytes     int
}

// evaluate returns all rows that follow from one, or none if it fails.
func (s *segment) evaluate(c *Circuit, in row, document string) (out []row, failure error) {
	e := evaluation{segment: s, circuit: c, document: document, variables: make([]value.Value, s.slots)}
	copy(e.variables, in.values)
	c.failure, c.allocated = c.yield(), 0
	if e.run(0, in.id); c.failure != nil {
		c.resetEnv()
		return nil, c.failure
	}
	return e.rows, nil
}

func (e *evaluation) run(step int, id string) {
	switch {
	case e.circuit.failure != nil:
	case step < len(e.steps):
		e.steps[step](e, step+1, id)
	default:
		e.project(id)
	}
}

func (e *evaluation) value(of closure.Eval) value.Value { return of(&e.circuit.env, e.variables) }

func (e *evaluation) project(id string) {
	r := row{id: id, values: make([]value.Value, len(e.outputs)), ordinal: len(e.rows)}
	size, keySize := len(id), len(id)
	for i, output := range e.outputs {
		r.values[i] = e.value(output)
		if size += textSize(r.values[i], maxRowBytes); i < e.keys {
			keySize = size
		}
	}
	if e.rows, e.bytes = append(e.rows, r), e.bytes+size; len(e.rows) > maxRows {
		e.circuit.fail(errTooManyRows)
	}
	if e.bytes > maxRowBytes || keySize > maxKeyBytes {
		e.circuit.fail(errTooLarge)
	}
}

// textSize estimates the length of a value as JSON, and stops counting beyond limit. Unlike its size in memory, this is the same
// for a value that was read from a cell.
func textSize(v value.Value, limit int) int {
	size := 2
	switch v.Kind() {
	case value.KindString:
		size += len(v.Str())
	case value.KindArray:
		for items := v.Items(); len(items) > 0 && size <= limit; items = items[1:] {
			size += textSize(items[0], limit-size)
		}
	case value.KindObject:
		for members := v.Members(); len(members) > 0 && size <= limit; members = members[1:] {
			size += len(members[0].Name) + textSize(members[0].Value, limit-size)
		}
	default:
		size = 8
	}
	return size
}

// documentStep is the loop over a collection. It adds the document's key to the row ID.
func documentStep(e *evaluation, next int, id string) { e.run(next, id+e.document+"\x00") }

func filterStep(holds closure.Test) step {
	return func(e *evaluation, next int, id string) {
		if holds(&e.circuit.env, e.variables) {
			e.run(next, id)
		}
	}
}

func letStep(slot int, expression closure.Eval) step {
	return func(e *evaluation, next int, id string) {
		e.variables[slot] = e.value(expression)
		e.run(next, id)
	}
}

func unnestStep(slot int, array closure.Eval) step {
	return func(e *evaluation, next int, id string) {
		c, list := e.circuit, e.value(array)
		if list.Kind() != value.KindArray {
			c.fail(fmt.Errorf("array expected: FOR goes over a collection or an array, not over a value of type %s", list.Kind()))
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
			start, v := len(order), e.value(values[i])
			if start+textSize(v, maxKeyBytes) > maxKeyBytes {
				e.circuit.fail(errTooLarge)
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
