package circuit

import (
	"maps"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// A circuit keeps a query's result up to date incrementally: changed documents flow through stateful operators, such as joins and
// aggregations. Between them lie segments: stateless runs of FILTER, LET, SORT and loops over arrays, which end in a projection. This
// file compiles a segment into Go closures.

// segmentBuilder collects the operations of a segment until its projection is known.
type segmentBuilder struct {
	segment   *segment
	variables []*ast.Variable // a variable's index here is its slot: the index of its value at run time
	ops       []ast.Operation
}

func (b *segmentBuilder) slot(v *ast.Variable) int { return slices.Index(b.variables, v) }

func (b *segmentBuilder) add(o ast.Operation) {
	b.ops = append(b.ops, o)
	if collectionOf(o) == "" { // a loop over a collection gets its document from the input row
		b.variables = append(b.variables, ast.Declares(o)...)
	}
}

// bindsAll reports whether all variables of e are bound in the segment.
func (b *segmentBuilder) bindsAll(e ast.Expr) bool {
	for v := range ast.Uses(e) {
		if b.slot(v) < 0 {
			return false
		}
	}
	return true
}

// compile finishes the segment. Its output rows consist of the values of keys, followed by those of others.
func (b *segmentBuilder) compile(shape *closure.Shape, keys, others []ast.Expr) (err error) {
	compiler := &closure.Compiler{Shape: shape, Slot: b.slot, Subquery: compileSubquery}
	s := b.segment
	s.slots, s.numKeys, s.steps = len(b.variables), len(keys), make([]step, len(b.ops))
	for i, o := range b.ops {
		if s.steps[i], err = compileStep(compiler, o); err != nil {
			return err
		}
	}
	s.outputs, err = compiler.Evals(slices.Concat(keys, others))
	return err
}

func compileStep(c *closure.Compiler, o ast.Operation) (step, error) {
	switch o := o.(type) {
	case *ast.Filter:
		predicate, err := c.Test(o.Cond)
		return filterStep(predicate), err
	case *ast.Let:
		expression, err := c.Eval(o.Expr)
		return letStep(c.Slot(o.Var), expression), err
	case *ast.Sort:
		var keys []ast.Expr
		ast.Expressions(o, func(e ast.Expr) { keys = append(keys, e) })
		values, err := c.Evals(keys)
		return sortStep(o.Keys, values), err
	case *ast.For:
		if collectionOf(o) == "" {
			array, err := c.Eval(o.In)
			return unnestStep(c.Slot(o.Var), array), err
		}
	}
	return documentStep, nil
}

// compileSubquery turns a subquery over arrays into a standalone query, with its outer variables as parameters. It is not incremental:
// each evaluation passes its text to circuit.host, which runs it.
func compileSubquery(s *ast.Subquery, c *closure.Compiler) (closure.Eval, error) {
	body, bind, unnamed := &ast.Block{}, &ast.Object{}, map[*ast.Variable]ast.Expr{}
	for i, v := range slices.SortedFunc(maps.Keys(ast.Uses(s)), func(a, b *ast.Variable) int { return a.ID - b.ID }) {
		parameter := &ast.Param{Name: "v" + strconv.Itoa(i)}
		bind.Members = append(bind.Members, ast.ObjectMember{Name: parameter.Name, Value: ref(v)})
		if c.Slot(v) < 0 { // the current element of an array expansion, as in list[*]
			unnamed[v] = parameter
		} else {
			body.Ops = append(body.Ops, &ast.Let{Var: v, Expr: parameter})
		}
	}
	body.Ops = append(body.Ops, &ast.Return{Expr: ast.Substitute(s, unnamed)})
	text := (&ast.Query{Body: body}).String()
	if _, err := parseAndCheck(text, nil); err != nil {
		return nil, err
	}
	parameters, err := c.Eval(bind)
	return func(env *closure.Env, variables []value.Value) value.Value {
		circuit := env.Task.(*Circuit)
		result, failure, err := circuit.host.Subquery(text, parameters(env, variables))
		// A non-nil err ends the whole circuit. A failure, or a result that needs too much memory, fails only the current row.
		circuit.stop(err)
		circuit.failRow(failure)
		circuit.failRow(circuit.grow(estimateJSONSize(result, maxAllocatedBytes)))
		return result
	}, err
}

func parseAndCheck(text string, bind map[string]value.Value) (*check.Checked, error) {
	parsed, err := parse.Query(text, parse.Limits{})
	if err != nil {
		return nil, err
	}
	return check.Query(parsed, check.Env{Bind: bind})
}

func ref(v *ast.Variable) ast.Expr { return &ast.Ref{Name: v.Name, Var: v} }

// projectUsedFields returns an object with the fields of v that ops read, v itself if they use it whole, or nil if they do not use it.
func projectUsedFields(v *ast.Variable, ops []ast.Operation) ast.Expr {
	whole, fields := false, &ast.Object{}
	ast.WalkBlock(&ast.Block{Ops: ops}, nil, func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Ref:
			whole = whole || e.Var == v
		case *ast.Attribute:
			if of, ok := e.Of.(*ast.Ref); ok && of.Var == v {
				if !slices.ContainsFunc(fields.Members, func(m ast.ObjectMember) bool { return m.Name == e.Name }) {
					fields.Members = append(fields.Members, ast.ObjectMember{Name: e.Name, Value: e})
				}
				return false
			}
		}
		return !whole
	})
	switch {
	case whole:
		return ref(v)
	case len(fields.Members) > 0:
		return fields
	}
	return nil
}
