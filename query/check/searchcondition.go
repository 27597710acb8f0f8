package check

import (
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
)

// conditionChecker splits a SEARCH condition into what the index answers, and the operands that are evaluated before.
type conditionChecker struct {
	*checker
	search *ast.Search
	doc    *ast.Variable
}

// condition resolves a parsed condition. The methods that it calls with a leaf take checked expressions.
func (c conditionChecker) condition(e ast.Expr) ast.Expr {
	if c.err != nil {
		return e
	}
	switch e := e.(type) {
	case *ast.Binary:
		if e.Op == ast.OpAnd || e.Op == ast.OpOr {
			return &ast.Binary{Pos: e.Pos, Op: e.Op, L: c.condition(e.L), R: c.condition(e.R)}
		}
	case *ast.Unary:
		if e.Op == ast.OpNot {
			return &ast.Unary{Pos: e.Pos, Op: e.Op, X: c.condition(e.X)}
		}
	case *ast.Ternary:
		if e.Then != nil {
			return &ast.Ternary{Pos: e.Pos, Cond: c.operand(c.expr(e.Cond)), Then: c.condition(e.Then), Else: c.condition(e.Else)}
		}
	case *ast.Call:
		if f, ok := fn.Lookup(e.Name); ok && (f.Role == fn.Condition || f.Name == "MIN_MATCH") {
			return c.conditionCall(e)
		}
	}
	return c.leaf(c.expr(e))
}

func (c conditionChecker) conditionCall(e *ast.Call) ast.Expr {
	if c.function(e); c.err != nil {
		return e
	}
	out, last := &ast.Call{Pos: e.Pos, Name: e.Name}, len(e.Args)-1
	if e.Name != "ANALYZER" && e.Name != "BOOST" && e.Name != "MIN_MATCH" {
		out.Args = c.exprs(e.Args)
		return c.fieldCall(out)
	}
	for _, arg := range e.Args[:last] {
		out.Args = append(out.Args, c.condition(arg))
	}
	out.Args = append(out.Args, c.operand(c.expr(e.Args[last])))
	return out
}

func (c conditionChecker) usesDocument(e ast.Expr) bool { return ast.CountUses(e, c.doc) > 0 }

func (c conditionChecker) leaf(e ast.Expr) ast.Expr {
	if !c.usesDocument(e) {
		return c.operand(e)
	}
	switch e := e.(type) {
	case *ast.Binary:
		isIn := e.Op == ast.OpIn || e.Op == ast.OpNotIn
		compares := isIn || e.Op >= ast.OpEqual && e.Op <= ast.OpGreaterEqual
		switch span, isRange := e.R.(*ast.Range); {
		case isIn && isRange:
			return &ast.Binary{Pos: e.Pos, Op: e.Op, L: c.field(e.L), R: &ast.Range{Pos: span.Pos, From: c.operand(span.From), To: c.operand(span.To)}}
		case compares && !c.usesDocument(e.L):
			return &ast.Binary{Pos: e.Pos, Op: e.Op, L: c.operand(e.L), R: c.field(e.R)}
		case compares || e.Op == ast.OpLike || e.Op == ast.OpNotLike:
			return &ast.Binary{Pos: e.Pos, Op: e.Op, L: c.field(e.L), R: c.operand(e.R)}
		}
	case *ast.Quantified:
		if c.usesDocument(e.L) {
			c.fail(e.Pos, fn.ErrorSearch, "write values ANY == d.field", "in SEARCH, the field of an array comparison is on the right")
		}
		return &ast.Quantified{Pos: e.Pos, Quant: e.Quant, Least: c.operand(e.Least), Op: e.Op, L: c.operand(e.L), R: c.field(e.R)}
	case *ast.Call:
		if e.Name == "STARTS_WITH" || e.Name == "LIKE" || e.Name == "IN_RANGE" {
			return c.fieldCall(e)
		}
	}
	return c.refuse(e, "this is no comparison of a field, and no search function")
}

func (c conditionChecker) refuse(e ast.Expr, reason string) ast.Expr {
	c.fail(e.At(), fn.ErrorSearch, "move the condition to a FILTER", "the index cannot answer this SEARCH: %s", reason)
	return e
}

// fieldCall splits a call whose first argument is a field, or for MATCHES_TEXT the document.
func (c conditionChecker) fieldCall(e *ast.Call) ast.Expr {
	if c.err != nil {
		return e
	}
	out := &ast.Call{Pos: e.Pos, Name: e.Name, Args: []ast.Expr{e.Args[0]}}
	if e.Name != "MATCHES_TEXT" {
		out.Args[0] = c.field(e.Args[0])
	} else if r, ok := e.Args[0].(*ast.Ref); !ok || r.Var != c.doc {
		c.fail(e.Pos, fn.ErrorSearch, "write MATCHES_TEXT("+c.doc.Name+", input)", "MATCHES_TEXT() takes the variable of the search")
	}
	for _, arg := range e.Args[1:] {
		out.Args = append(out.Args, c.operand(arg))
	}
	return out
}

func (c conditionChecker) operand(e ast.Expr) ast.Expr {
	if e == nil {
		return nil
	}
	if c.usesDocument(e) {
		return c.refuse(e, "this value depends on '"+c.doc.Name+"'")
	}
	c.search.Operands = append(c.search.Operands, e)
	return &ast.Operand{Pos: e.At(), Index: len(c.search.Operands) - 1}
}

func (c conditionChecker) field(e ast.Expr) ast.Expr {
	out := c.path(e)
	if _, whole := out.(*ast.Ref); whole {
		return c.refuse(e, "a field of '"+c.doc.Name+"' is expected")
	}
	return out
}

// path drops each [*], because a field matches if one of its elements does.
func (c conditionChecker) path(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.Ref:
		if e.Var == c.doc {
			return e
		}
	case *ast.Attribute:
		return &ast.Attribute{Pos: e.Pos, Of: c.path(e.Of), Name: e.Name}
	case *ast.AttributeParam:
		return &ast.AttributeParam{Pos: e.Pos, Of: c.path(e.Of), Param: e.Param}
	case *ast.Index:
		if p, ok := e.Index.(*ast.Param); ok && c.env.Reader != nil { // it may name a sharded key
			if name := c.boundValue(p).Str(); name != "" {
				return &ast.Attribute{Pos: e.Pos, Of: c.path(e.Of), Name: name}
			}
		}
		return &ast.Index{Pos: e.Pos, Of: c.path(e.Of), Index: c.operand(e.Index)}
	case *ast.Expansion:
		if e.Filter != nil || e.Count != nil || e.Return != nil {
			break
		}
		if e.Then == nil {
			return c.path(e.Of)
		}
		return c.path(ast.Substitute(e.Then, map[*ast.Variable]ast.Expr{e.Element: e.Of}))
	}
	return c.refuse(e, "a field of '"+c.doc.Name+"' is expected")
}
