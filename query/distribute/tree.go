package distribute

import (
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func ref(v *ast.Variable) ast.Expr { return &ast.Ref{Name: v.Name, Var: v} }

func literal(v value.Value) ast.Expr { return &ast.Literal{Value: v} }

func call(name string, args ...ast.Expr) ast.Expr { return &ast.Call{Name: name, Args: args} }

func attribute(of ast.Expr, name string) ast.Expr { return &ast.Attribute{Of: of, Name: name} }

func element(v *ast.Variable, i int) ast.Expr {
	return &ast.Index{Of: ref(v), Index: literal(value.Int(int64(i)))}
}

func subquery(ops ...ast.Operation) *ast.Subquery { return &ast.Subquery{Body: &ast.Block{Ops: ops}} }

func collectionRef(c *rows.Collection) ast.Expr {
	return &ast.CollectionRef{Collection: ast.Collection{Name: c.Name}}
}

func returning(e ast.Expr) ast.Operation { return &ast.Return{Expr: e} }

func arrayOf(variables []*ast.Variable) ast.Expr {
	array := &ast.Array{}
	for _, v := range variables {
		array.Items = append(array.Items, ref(v))
	}
	return array
}

func is[T ast.Operation](o ast.Operation) bool {
	_, ok := o.(T)
	return ok
}

// freeVariables returns the variables that some operations need from outside.
func freeVariables(ops ...ast.Operation) ast.Set { return ast.BlockUses(&ast.Block{Ops: ops}) }

// anyExpr reports whether a test holds for some expression, at any depth.
func anyExpr(ops []ast.Operation, test func(ast.Expr) bool) (found bool) {
	ast.WalkBlock(&ast.Block{Ops: ops}, nil, func(e ast.Expr) bool {
		found = found || test(e)
		return !found
	})
	return found
}

// eachOperation visits the operations at any depth, each with those that follow it in its block.
func eachOperation(ops []ast.Operation, visit func(o ast.Operation, following []ast.Operation)) {
	ast.Walk(subquery(ops...), func(e ast.Expr) bool {
		if s, ok := e.(*ast.Subquery); ok {
			for i, o := range s.Body.Ops {
				visit(o, s.Body.Ops[i+1:])
			}
		}
		return true
	})
}

// rewriteBlocks applies change to the operations of each block, the innermost first.
func rewriteBlocks(ops []ast.Operation, change func([]ast.Operation) []ast.Operation) []ast.Operation {
	return ast.Rewrite(subquery(ops...), func(e ast.Expr) ast.Expr {
		if s, ok := e.(*ast.Subquery); ok {
			return &ast.Subquery{Pos: s.Pos, Body: &ast.Block{Pos: s.Body.Pos, Ops: change(s.Body.Ops)}}
		}
		return e
	}).(*ast.Subquery).Body.Ops
}

// rowwise reports whether an operation treats each row by itself, so that a later filter may as well run before it.
func rowwise(o ast.Operation) bool {
	switch o.(type) {
	case *ast.For, *ast.Filter, *ast.Let, *ast.Sort, *ast.Traversal, *ast.PathSearch:
		return true
	}
	return false
}

// rowwisePrefix returns the leading operations that are rowwise.
func rowwisePrefix(ops []ast.Operation) []ast.Operation {
	for i, o := range ops {
		if !rowwise(o) {
			return ops[:i]
		}
	}
	return ops
}

// functionOf returns the declaration of a checked call, or nil for another expression.
func functionOf(e ast.Expr) (*ast.Call, *fn.Function) {
	c, ok := e.(*ast.Call)
	if !ok {
		return nil, nil
	}
	f, _ := fn.Lookup(c.Name)
	return c, f
}

// repeatable reports whether operations give the same result each time, and have no effect.
func repeatable(ops ...ast.Operation) bool {
	return !anyExpr(ops, func(e ast.Expr) bool {
		_, f := functionOf(e)
		return f != nil && (callsByName(f) || !f.Deterministic && !f.Stable && !f.Reads)
	})
}

func callsByName(f *fn.Function) bool { return f.Name == "CALL" || f.Name == "APPLY" }

// drawsRandomValue reports whether e calls a random function, directly or by a literal name.
func drawsRandomValue(e ast.Expr) bool {
	c, f := functionOf(e)
	if f != nil && callsByName(f) && len(c.Args) > 0 {
		if name, ok := c.Args[0].(*ast.Literal); ok {
			f, _ = fn.Lookup(strings.ToUpper(name.Value.Str()))
		}
	}
	return f != nil && (f.Name == "RAND" || f.Name == "RANDOM_TOKEN" || f.Name == "UUID")
}
