package plan

import (
	"cmp"
	"fmt"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// optionValue evaluates a name or value of a query's OPTIONS {...} clause during planning. The result is
// safe in a cached plan: package check allows only deterministic expressions there, and adds their bind parameters to the cache key.
func (l *lowering) optionValue(e ast.Expr) (value.Value, error) {
	// A small constant is used as it is. A larger one goes through compute, which enforces a memory limit.
	if v, ok := l.constant(e); ok && v.Memory() <= foldedMemory {
		return v, nil
	}
	v, err := l.compute(e)
	if err != nil {
		return v, fmt.Errorf("an option cannot be computed: %w; pass its value as a bind parameter", err)
	}
	return v, nil
}

// compute evaluates an expression of constants and bind parameters, within the memory limit of constant folding (foldedBytes). Its
// warnings become those of the plan. The compiler's Shape describes the parameters and other slots that the expression needs.
func (l *lowering) compute(e ast.Expr) (value.Value, error) {
	compiler := closure.Compiler{Shape: &closure.Shape{}, Slot: func(*ast.Variable) int { return -1 }}
	eval, err := compiler.Eval(e)
	if err != nil {
		return value.Null(), err
	}
	var bind []value.Member
	for _, name := range compiler.Shape.Params.Names {
		bind = append(bind, value.Member{Name: name, Value: l.b.Bind[name]})
	}
	used := 0
	grow := func(bytes int) error {
		if used += bytes; used > foldedBytes && err == nil {
			err = fmt.Errorf("it takes more than %d bytes", foldedBytes)
		}
		return err
	}
	env := &closure.Env{Failed: &err, Grow: grow, Context: &fn.Context{
		Grow: grow, Fits: grow, Check: l.b.Stop,
		Warn: func(number int, text string) { l.warned(number, e.At(), text) },
		Fail: func(cause error) { err = cmp.Or(err, cause) },
	}}
	compiler.Shape.Begin(env, value.Object(bind...)) // binds the parameters in env
	v := eval(env, nil)
	return v, err
}
