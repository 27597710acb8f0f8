// Package predicate compiles conditions over the fields of one document: the checks that a
// collection declares, such as "end > start" (Predicate), and the row-level security rules of roles, such
// as "d.owner == @user" (Condition).
//
// They differ on missing fields: a check then holds, but a missing field never makes a condition hold.
//
// A predicate is an expression of the query language, C8QL, whose names are fields of the document. Like a CHECK
// constraint in SQL, it holds if it is true or a field is missing or null: only the conjuncts whose fields are all
// present are evaluated.
//
// Guarantees: a document gives the same answer at every location and time. Subqueries and
// functions that read data, the clock or random numbers are therefore refused, and only a
// Condition has parameters. A Predicate is safe for concurrent use.
//
// Errors say what is wrong in the text, and where.
package predicate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// Predicate is a compiled check of a collection.
type Predicate struct {
	fields []value.Path
	names  []string // the top-level fields, in the order in which compiled tests expect their values
	shape  closure.Shape
	parts  []part
	envs   sync.Pool // of *environment, one per running evaluation
}

// part is one conjunct.
type part struct {
	fields []value.Path
	test   closure.Test
}

// Compile parses and compiles a predicate.
func Compile(text string) (*Predicate, error) {
	e, err := parse.Expression(text, parse.Limits{Bytes: 1 << 16, Depth: 100, Chain: 500, Items: 10_000})
	if err != nil {
		return nil, err
	}
	if err := validateCheck(text, e); err != nil {
		return nil, err
	}
	p := &Predicate{names: freeNames(e)}
	if len(p.names) == 0 {
		return nil, errors.New("it names no field of the document")
	}
	e, vars, err := resolve(text, e, p.names)
	if err != nil {
		return nil, err
	}
	compiler := &closure.Compiler{Shape: &p.shape, Slot: func(v *ast.Variable) int { return slices.Index(vars, v) }}
	for _, condition := range conjuncts(e, nil) {
		test, err := compiler.Test(condition)
		if err != nil {
			return nil, err
		}
		conjunct := part{fields: fieldsOf(condition, vars, nil), test: test}
		p.parts = append(p.parts, conjunct)
		for _, path := range conjunct.fields {
			if !slices.ContainsFunc(p.fields, func(known value.Path) bool { return slices.Equal(known, path) }) {
				p.fields = append(p.fields, path)
			}
		}
	}
	return p, nil
}

// Fields returns the paths that the predicate reads.
func (p *Predicate) Fields() []value.Path { return p.fields }

// Holds reports whether a document satisfies the predicate. It returns false if the evaluation fails.
func (p *Predicate) Holds(doc value.Value) bool {
	holds, _ := p.evaluate(doc)
	return holds
}

// Failure returns why the evaluation fails for a document, or nil. It may need too much memory, or a custom analyzer.
func (p *Predicate) Failure(doc value.Value) error {
	_, err := p.evaluate(doc)
	return err
}

func (p *Predicate) evaluate(doc value.Value) (bool, error) {
	env, _ := p.envs.Get().(*environment)
	if env == nil {
		env = newEnvironment(&p.shape, value.Object())
	}
	defer func() {
		if env.reset() {
			p.envs.Put(env)
		}
	}()
	row := make([]value.Value, len(p.names))
	for i, name := range p.names {
		row[i], _ = doc.Get(name)
	}
	for i := range p.parts {
		conjunct := &p.parts[i]
		absent := slices.ContainsFunc(conjunct.fields, func(path value.Path) bool {
			v, exists := doc.At(path)
			return !exists || v.IsNull()
		})
		if !absent && !env.passes(conjunct.test, row) {
			return false, *env.Failed
		}
	}
	return true, nil
}

// freeNames lists the names that stand for fields, sorted. CURRENT is not one: it is the element in an array filter.
func freeNames(e ast.Expr) []string {
	var names []string
	ast.Walk(e, func(x ast.Expr) bool {
		if r, ok := x.(*ast.Ref); ok && r.Var == nil && !strings.EqualFold(r.Name, "CURRENT") && !slices.Contains(names, r.Name) {
			names = append(names, r.Name)
		}
		return true
	})
	slices.Sort(names)
	return names
}

// resolve checks the expression as the RETURN of a query that declares each field as a variable.
func resolve(text string, e ast.Expr, names []string) (ast.Expr, []*ast.Variable, error) {
	q := &ast.Query{Text: text, Body: &ast.Block{}}
	for _, name := range names {
		q.Body.Ops = append(q.Body.Ops, &ast.Let{Var: &ast.Variable{Name: name}, Expr: &ast.Literal{Value: value.Null()}})
	}
	q.Body.Ops = append(q.Body.Ops, &ast.Return{Expr: e})
	checked, err := check.Query(q, check.Env{})
	if err != nil {
		return nil, nil, err
	}
	ops := checked.Query.Body.Ops
	vars := make([]*ast.Variable, len(names))
	for i := range names {
		let, ok := ops[i].(*ast.Let)
		if !ok {
			return nil, nil, fmt.Errorf("internal error: got %T in place of a field's LET", ops[i])
		}
		vars[i] = let.Var
	}
	end, ok := ops[len(ops)-1].(*ast.Return)
	if !ok {
		return nil, nil, errors.New("it is not an expression")
	}
	return end.Expr, vars, nil
}

// validateCheck refuses null and anything that depends on more than the document.
func validateCheck(text string, e ast.Expr) (err error) {
	refuse := func(at ast.Expr, message, hint string) {
		if err == nil {
			err = parse.Fault(text, at.At(), parse.Syntax, message, hint)
		}
	}
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Param, *ast.AttributeParam:
			refuse(x, "a check has no parameters", "write the value")
		case *ast.Subquery, *ast.CollectionRef:
			refuse(x, "a check is about one document, not about a collection", "name its fields only")
		case *ast.Literal:
			if x.Value.IsNull() {
				refuse(x, "a check passes when a field is missing or null, so it cannot compare with null", "require fields in the schema of the collection")
			}
		case *ast.Call:
			if f, ok := fn.Lookup(x.Name); ok && (!f.Deterministic || f.Reads || x.Name == "CALL" || x.Name == "APPLY") { // package check reports unknown ones
				refuse(x, x.Name+"() can give another result at another time or location", "use a function of the document alone")
			}
		}
		return err == nil
	})
	return err
}

// conjuncts splits an expression at AND.
func conjuncts(e ast.Expr, list []ast.Expr) []ast.Expr {
	if b, ok := e.(*ast.Binary); ok && b.Op == ast.OpAnd {
		return conjuncts(b.R, conjuncts(b.L, list))
	}
	return append(list, e)
}

// fieldsOf appends the longest attribute paths that an expression names.
func fieldsOf(e ast.Expr, vars []*ast.Variable, list []value.Path) []value.Path {
	if path := pathOf(e, vars); path != nil {
		if slices.ContainsFunc(list, func(known value.Path) bool { return slices.Equal(known, path) }) {
			return list
		}
		return append(list, path)
	}
	ast.Children(e, func(child ast.Expr) { list = fieldsOf(child, vars, list) })
	return list
}

// pathOf returns the path that an expression denotes, or nil.
func pathOf(e ast.Expr, vars []*ast.Variable) value.Path {
	switch e := e.(type) {
	case *ast.Ref:
		if slices.Contains(vars, e.Var) {
			return value.Path{e.Name}
		}
	case *ast.Attribute:
		if base := pathOf(e.Of, vars); base != nil {
			return append(base, e.Name)
		}
	}
	return nil
}
