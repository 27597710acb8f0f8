package closure

import (
	"fmt"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// baseValueBytes is the expanded size that an array or object may have in every Env.
//
// Arrays and objects share their elements, so a short expression can build a value whose expanded size (value.Memory) is
// exponential. Refusing to build it bounds the work of everything that encodes, compares or clones values. The size is
// not charged, and a lower memory limit does not lower this bound, because sharing itself takes no memory.
const baseValueBytes = 256 << 20

// CheckSize reports whether a value may have this expanded size. If not, it ends the evaluation with an error.
func (e *Env) CheckSize(bytes int) bool { return bytes <= baseValueBytes || e.checkLargeSize(bytes) }

func (e *Env) checkLargeSize(bytes int) bool {
	limit := max(baseValueBytes, e.MemoryLimit)
	if int64(bytes-e.bindBytes) <= limit {
		return true
	}
	if *e.Failed == nil {
		*e.Failed = &fn.Error{Number: fn.ErrorLimit, Text: fmt.Sprintf(
			"resource limit exceeded: a value would be larger than %d MiB, counting shared elements each time they occur", limit>>20)}
	}
	return false
}

// checkRow reports whether a partly encoded result row stays within the memory limit with the JSON of v.
// If not, it ends the query. A row is charged only after it is encoded, and other memory may be released by then, so
// the row is compared with the whole limit.
func (e *Env) checkRow(written int, v value.Value) bool {
	room := e.MemoryLimit - int64(written)
	if e.ErrMemory == nil || room >= 0 && !fn.JSONExceeds(v, room) {
		return true
	}
	if *e.Failed == nil {
		*e.Failed = e.ErrMemory
	}
	return false
}

// checked returns the value, or null if it is too large, so that no caller walks it before it notices the error.
func (e *Env) checked(v value.Value) value.Value {
	if !e.CheckSize(v.Memory()) {
		return value.Null()
	}
	return v
}

// EvalKept evaluates an expression whose value the caller keeps. It also returns an upper bound on the bytes that the value
// retains from string conversions and object copies. The caller must charge them to the memory limit.
func (e *Env) EvalKept(eval Eval, row []value.Value) (v value.Value, converted int) {
	before := e.convertedBytes()
	v = eval(e, row)
	return v, min(e.convertedBytes()-before, v.Memory())
}
