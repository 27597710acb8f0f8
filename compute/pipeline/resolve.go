package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// resolver binds the names in the expressions of one streaming SQL query to variables. The input is a stream, a join, or a pattern: a
// sequence of named events (stages), as in MATCH_RECOGNIZE. Without a window, names refer to the fields of an input row. With one, SELECT
// and HAVING see the result row of a group instead, which holds the grouping keys and then the aggregates.
type resolver struct {
	*checker
	query *Query
	stage string // the pattern stage or join side whose fields need no qualifier
}

// inputExpr resolves an expression over a row of the input.
func (r *resolver) inputExpr(e ast.Expr) ast.Expr {
	return r.walk(e, func(e ast.Expr) (ast.Expr, bool) {
		if call, ok := e.(*ast.Call); ok {
			if _, aggregate := aggregateTable[strings.ToLower(call.Name)]; aggregate {
				r.fail(call.Pos.Offset, call.Name+"() is an aggregate, but this expression is evaluated for each row", "put conditions on aggregates after HAVING")
			}
			if strings.EqualFold(call.Name, "windowStart") {
				r.fail(call.Pos.Offset, "there is no window", "write WINDOW TUMBLING_TIME(5 sec) after the input")
			}
		}
		return nil, false
	})
}

// resultExpr resolves an expression in the scope of SELECT: a row of the input, or the result row of a group.
func (r *resolver) resultExpr(e ast.Expr) ast.Expr {
	if r.query.Window == nil {
		return r.inputExpr(e)
	}
	return r.walk(e, r.groupExpr)
}

// groupExpr resolves an expression that is a key or an aggregate of the group.
func (r *resolver) groupExpr(e ast.Expr) (ast.Expr, bool) {
	w := r.query.Window
	if call, ok := e.(*ast.Call); ok {
		kind := strings.ToLower(call.Name)
		t, aggregate := aggregateTable[kind]
		if kind == "list:collect" && len(call.Args) == 2 {
			t.args, t.expression = 2, "@other ? UNIQUE(@total) : @total"
		}
		if aggregate {
			if len(call.Args) != t.args && (kind != "count" || len(call.Args) > 1) && (t.defaultArgument == "" || len(call.Args) != 1) {
				r.fail(call.Pos.Offset, call.Name+"() has the wrong number of arguments", "write "+t.signature)
				return e, true
			}
			accumulated := AggregateCall{Kind: cmp.Or(t.kind, kind)}
			if len(call.Args) > 0 {
				accumulated.Arg = r.inputExpr(call.Args[0])
			}
			return t.result(call.Pos, r.aggregateVariable(call.Pos, accumulated), call.Args, r.resultExpr), true
		}
		switch kind {
		case "windowstart":
			return ref(call.Pos, w.Start), true
		case "eventtimestamp":
			return ref(call.Pos, w.EventTime), true
		}
	}
	if _, constant := e.(*ast.Literal); constant {
		return e, true
	}
	if call, ok := e.(*ast.Call); ok && len(call.Args) == 0 {
		return nil, false
	}
	if overInput := r.tryInputExpr(e); overInput != nil {
		for i, key := range w.Keys {
			if sameText(overInput, key) {
				return ref(e.At(), w.Row[i]), true
			}
		}
	}
	if r.refersToRow(e) { // a field that is not a key has the value of the group's last row
		kind := "last"
		if w.Events != CurrentEvents { // the window emits expired events
			kind = OwnValue // the value of the row that enters or leaves the window
		}
		return r.aggregateVariable(e.At(), AggregateCall{Kind: kind, Arg: r.inputExpr(e)}), true
	}
	return nil, false
}

// tryInputExpr resolves an expression over a row of the input, or returns nil when it refers to anything else.
func (r *resolver) tryInputExpr(e ast.Expr) ast.Expr {
	c := *r.checker
	c.err, c.callTypes = nil, map[ast.Expr]Type{}
	out := (&resolver{checker: &c, query: r.query}).inputExpr(e)
	if c.err != nil {
		return nil
	}
	return out
}

func ref(pos ast.Pos, v *ast.Variable) ast.Expr { return &ast.Ref{Pos: pos, Name: v.Name, Var: v} }

// aggregateVariable returns the variable of an aggregate. Equal aggregates share one.
func (r *resolver) aggregateVariable(pos ast.Pos, t AggregateCall) ast.Expr {
	w := r.query.Window
	for i, existing := range w.Aggregates {
		if existing.Kind == t.Kind && (existing.Arg == nil) == (t.Arg == nil) && (t.Arg == nil || sameText(existing.Arg, t.Arg)) {
			return ref(pos, w.Row[len(w.Keys)+i])
		}
	}
	w.Aggregates, w.Row = append(w.Aggregates, t), append(w.Row, &ast.Variable{Name: t.Kind})
	return ref(pos, w.Row[len(w.Row)-1])
}

// havingExpr resolves an expression that can name columns of the result.
func (r *resolver) havingExpr(e ast.Expr) ast.Expr {
	return r.walk(e, func(e ast.Expr) (ast.Expr, bool) {
		if x, ok := e.(*ast.Ref); ok {
			for _, column := range r.query.Select {
				if column.Name == x.Name {
					return column.Expr, true
				}
			}
		}
		if r.query.Window != nil {
			return r.groupExpr(e)
		}
		return nil, false
	})
}

// resolveWhere resolves WHERE in a query with a window. The condition filters input rows, or result rows if it refers to results.
func (r *resolver) resolveWhere(s *statement) {
	if filter := r.tryInputExpr(s.where); filter != nil {
		r.query.Filter = conjoin(r.query.Filter, simplifyCondition(filter))
		return
	}
	r.query.Having = simplifyCondition(r.havingExpr(s.where))
}

// walk resolves an expression top-down. It offers each node to override first, and resolves the rest as input fields, operators and function calls.
func (r *resolver) walk(e ast.Expr, override func(ast.Expr) (ast.Expr, bool)) ast.Expr {
	if e == nil || r.err != nil {
		return e
	}
	if out, ok := override(e); ok {
		return out
	}
	resolve := func(e ast.Expr) ast.Expr { return r.walk(e, override) }
	switch e := e.(type) {
	case *ast.Ref:
		return r.resolveField(e)
	case *ast.Index:
		return &ast.Index{Pos: e.Pos, Of: resolve(e.Of), Index: resolve(e.Index)}
	case *ast.Attribute:
		if row := r.resolveIndexedRow(e); row != nil { // stage[i].field in a pattern
			return row
		}
		if owner, ok := e.Of.(*ast.Ref); ok {
			if i := r.query.From.stageFieldIndex(owner.Name, e.Name); i >= 0 { // readings.temperature
				return ref(e.Pos, r.query.From.Row[i])
			}
			if owner.Name != "" && r.query.From.fieldIndex(owner.Name) < 0 {
				if fields := r.query.From.fieldsOf(owner.Name); len(fields) > 0 {
					r.fail(e.Pos.Offset, owner.Name+" has no field "+abbreviate(e.Name), didYouMean(e.Name, fieldNames(fields), "it has "+formatFieldNames(fields)))
					return e
				}
			}
		}
		return &ast.Attribute{Pos: e.Pos, Of: resolve(e.Of), Name: e.Name}
	case *ast.Unary:
		if e.Op == ast.OpNot && r.Language == 2 {
			return callOf(e.Pos, logicNot, resolve(e.X))
		}
		return &ast.Unary{Pos: e.Pos, Op: e.Op, X: resolve(e.X)}
	case *ast.Binary:
		if e.Op == ast.OpEqual || e.Op == ast.OpNotEqual {
			if row := r.resolveRowIsNull(e); row != nil { // IS NULL on a whole row of a pattern or join
				return row
			}
		}
		return r.binary(e.Pos, e.Op, resolve(e.L), resolve(e.R))
	case *ast.Array:
		items := make([]ast.Expr, len(e.Items))
		for i := range items {
			items[i] = resolve(e.Items[i])
		}
		return &ast.Array{Pos: e.Pos, Items: items}
	case *ast.Ternary:
		return &ast.Ternary{Pos: e.Pos, Cond: simplifyCondition(resolve(e.Cond)), Then: resolve(e.Then), Else: resolve(e.Else)}
	case *ast.Call:
		args := make([]ast.Expr, len(e.Args))
		for i := range args {
			args[i] = resolve(e.Args[i])
		}
		return r.expandCall(e, args)
	}
	return e
}

// resolveField finds a field of the input by its name alone.
func (r *resolver) resolveField(e *ast.Ref) ast.Expr {
	from := r.query.From
	i := from.stageFieldIndex(r.stage, e.Name)
	if r.stage == "" || i < 0 {
		i = from.fieldIndex(e.Name)
		if i >= 0 && slices.ContainsFunc(from.Fields[i+1:], func(f Field) bool { return f.Name == e.Name }) {
			r.fail(e.Pos.Offset, "several rows of the pattern have a field "+abbreviate(e.Name), "write which one: "+from.Fields[i].qualifier+"."+e.Name)
		}
	}
	if i < 0 {
		hint := didYouMean(e.Name, fieldNames(from.Fields), "it has "+formatFieldNames(from.Fields))
		if t := r.stream(e.Name); t != nil && t.Table {
			hint = "to look for documents of a table, write JOIN " + e.Name + " ON ..."
		}
		r.fail(e.Pos.Offset, from.Name+" has no field "+abbreviate(e.Name), hint)
		return e
	}
	return ref(e.Pos, from.Row[i])
}

// expandCall replaces a call by the expression that implements it. Built-in functions are expanded like macros.
func (r *resolver) expandCall(e *ast.Call, args []ast.Expr) ast.Expr {
	if strings.EqualFold(e.Name, "eventTimestamp") && len(args) == 0 {
		return ref(e.Pos, r.query.From.EventTime)
	}
	if i := r.scriptIndex(e.Name); i >= 0 {
		out := r.Scripts[i].call(e.Pos, args)
		r.callTypes[out] = r.Scripts[i].Returns.widened()
		return out
	}
	f := r.lookupFunction(e)
	if f == nil || r.err != nil {
		return e
	}
	r.noteCacheCall(f, e.Pos.Offset)
	r.checkPath(f, args)
	if f.Definition == convertDefinition { // a type conversion
		args[1] = r.conversionType(e.Pos, args[1])
	}
	switch {
	case f.Family == "time":
		r.checkTimeArguments(f, args)
	case f.Family == "pii":
		r.checkPseudonym(e.Pos.Offset, args)
	case r.Language == 1: // the remaining cases apply to version 2 of the language only
	case f.Name == "between":
		return callOf(e.Pos, logicBetween, args...)
	case f.Name == "ifThenElse":
		args[0] = simplifyCondition(args[0])
	case f.Definition == convertDefinition && r.resultType(f, args) == Object:
		return args[0]
	case f.Params == "json, path" && r.typeOf(args[0]) == String:
		r.recordDifference(parsesJSON) // notes that the language versions differ for this program
		args[0] = callOf(e.Pos, "JSON_PARSE", args[0])
	}
	// An expansion can repeat its arguments, so nested calls grow exponentially. The null checks that the compiler inserts (guards) do not
	// count towards maxExprNodes, because programs that are already deployed were checked without them.
	out := f.expandCall(e.Pos, args)
	if exceedsNodes(out, maxGuardedNodes) || exceedsNodes(withoutGuards(out), maxExprNodes) {
		r.fail(e.Pos.Offset, fmt.Sprintf(tooManyNodesFormat, maxExprNodes)+" once "+f.qualifiedName()+"() is expanded", "compute a part of it in an upstream query")
	}
	if r.Language == 2 {
		r.callTypes[out] = r.resultType(f, args)
	}
	return out
}

// exceedsNodes reports whether an expression has more nodes than the limit.
func exceedsNodes(e ast.Expr, limit int) bool {
	nodes := 0
	ast.Walk(e, func(ast.Expr) bool { nodes++; return nodes <= limit })
	return nodes > limit
}
