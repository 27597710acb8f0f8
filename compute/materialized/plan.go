// Package materialized plans how the result of a query is maintained as documents change.
//
// If each row of the result, or each row that COLLECT groups, comes from one document of one collection, the plan is
// incremental (Plan.Source is set): a change subtracts the old contribution of the document and adds the new one. Any other
// query needs a full refresh (Plan.RefreshReason says why).
//
// The queries in a Plan are C8QL, with documents and groups as parameters. The query engine evaluates them, so a
// materialized query means exactly what the query itself does.
//
// # Guarantees
//
//   - Equal documents give equal rows with equal keys, at every location and in whatever order the documents have changed.
//   - Sums and averages are exact: adding a number and taking it away again leaves what was there before.
//
// The package is pure.
package materialized

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
)

// Plan describes how the result of a query is maintained.
type Plan struct {
	Source        string // the collection of an incremental plan; empty if the query needs full refreshes
	RefreshReason string // why it needs full refreshes

	// ContributionQuery returns the contributions of the documents in @documents, as arrays. The first element is the key of the document. It is
	// followed by the group values and the arguments of the aggregates if the query groups, and by the row otherwise.
	ContributionQuery string
	MultiRow          bool // a document can give several rows
	// RowQuery turns the groups in @groups, arrays of key, values, aggregates and row count, into arrays of key and row. It is empty if the
	// query does not group.
	RowQuery    string
	Aggregates  []string // the aggregate functions
	SingleGroup bool     // there is exactly one group, even without documents

	Reads         []string // the collections that the text names
	Everything    bool     // a function such as DOCUMENT can read any collection
	Traverses     bool     // it follows edges, which can lead to any collection
	TimeDependent bool     // the result depends on the time
}

// The parameters of the texts in a Plan.
const (
	Documents = "documents"
	Groups    = "groups"
)

// maxQueryBytes limits the text of a materialized query.
const maxQueryBytes = 64 << 10

// Analyse makes the plan of a query. It fails for queries that cannot be materialized at all.
func Analyse(text string) (*Plan, error) {
	parsed, err := parse.Query(text, parse.Limits{Bytes: maxQueryBytes})
	if err != nil {
		return nil, err
	}
	checked, err := check.Query(parsed, check.Env{})
	if err != nil {
		return nil, err
	}
	if len(checked.Params) > 0 {
		return nil, fmt.Errorf("parameter @%s: a materialized query has no parameters; write the value into its text", checked.Params[0])
	}
	p := &Plan{Reads: checked.Collections}
	if err := p.inspect(checked.Query.Body); err != nil {
		return nil, err
	}
	incremental := *p
	if incremental.RefreshReason = incremental.derive(checked.Query); incremental.RefreshReason != "" {
		p.RefreshReason = incremental.RefreshReason
		return p, nil
	}
	return &incremental, nil
}

// inspect refuses writes and nondeterministic functions, and records what functions read.
func (p *Plan) inspect(b *ast.Block) error {
	var firstErr error
	refuse := func(format string, args ...any) {
		if firstErr == nil {
			firstErr = fmt.Errorf(format, args...)
		}
	}
	ast.WalkBlock(b, func(o ast.Operation) bool {
		switch o.(type) {
		case *ast.Modify, *ast.Upsert:
			refuse("a materialized query only reads, and this one writes")
		case *ast.Traversal, *ast.PathSearch:
			p.Traverses = true
		}
		return true
	}, func(e ast.Expr) bool {
		call, ok := e.(*ast.Call)
		if !ok {
			return true
		}
		f, _ := fn.Lookup(call.Name)
		switch {
		case f != nil && (f.Name == "CALL" || f.Name == "APPLY"):
			refuse("%s() runs a function that the data selects; write that function into the query", f.Name)
		case f != nil && f.Name == fn.Script:
			refuse("a materialized query cannot call functions in JavaScript: write what %s computes into the query", call.Args[0].(*ast.Literal).Value.Str())
		case f == nil || f.Deterministic:
		case strings.HasPrefix(f.Name, "CURRENT_"):
			refuse("%s() depends on the caller, and a materialized query has the same rows for everybody", f.Name)
		case f.Reads:
			p.Everything = true
		case f.Stable:
			p.TimeDependent = true
		default:
			refuse("%s() gives another result each time, so no stored result would be up to date", f.Name)
		}
		return true
	})
	return firstErr
}

// shape holds the parts of a query that can be maintained incrementally.
type shape struct {
	source  *ast.For
	before  []ast.Operation // up to COLLECT, or to RETURN
	collect *ast.Collect
	after   []ast.Operation // between COLLECT and RETURN
	last    *ast.Return
}

// derive fills in the incremental plan, or returns why there is none.
func (p *Plan) derive(q *ast.Query) (reason string) {
	if p.TimeDependent {
		return "its result depends on the time"
	}
	if p.Everything {
		return "it calls a function that reads other documents"
	}
	s, reason := shapeOf(q)
	if reason != "" {
		return reason
	}
	p.Source = s.source.In.(*ast.CollectionRef).Collection.Name
	switch {
	case s.collect != nil:
		reason = p.planGrouped(&s)
	case s.last.Distinct:
		p.planDistinct(&s)
	default:
		reason = p.planUngrouped(&s)
	}
	if reason != "" {
		return reason
	}
	for _, text := range []string{p.ContributionQuery, p.RowQuery} {
		if err := checkText(text); err != nil { // a user's variable may collide with groupVariable
			return "it cannot be taken apart: " + err.Error()
		}
	}
	return ""
}

func checkText(text string) error {
	if text == "" {
		return nil
	}
	q, err := parse.Query(text, parse.Limits{})
	if err == nil {
		_, err = check.Query(q, check.Env{})
	}
	var parseErr *parse.Error
	if errors.As(err, &parseErr) {
		return errors.New(parseErr.Message)
	}
	return err
}

// shapeOf takes a query apart.
func shapeOf(q *ast.Query) (s shape, reason string) {
	collectionRefs := 0
	ast.WalkBlock(q.Body, nil, func(e ast.Expr) bool {
		if _, ok := e.(*ast.CollectionRef); ok {
			collectionRefs++
		}
		return true
	})
	for _, o := range q.Body.Ops {
		switch o := o.(type) {
		case *ast.For:
			if s.collect != nil {
				return s, "it loops after COLLECT"
			}
			if _, ok := o.In.(*ast.CollectionRef); ok && s.source == nil {
				s.source = o
				o = &ast.For{Var: o.Var, In: &ast.Param{Name: Documents}}
			}
			s.before = append(s.before, o)
		case *ast.Let, *ast.Filter:
			if s.collect != nil {
				s.after = append(s.after, o)
			} else {
				s.before = append(s.before, o)
			}
		case *ast.Sort: // the rows are found by key, and have no other order
		case *ast.Collect:
			if s.collect != nil {
				return s, "it groups twice"
			}
			s.collect = o
		case *ast.Return:
			s.last = o
		case *ast.Limit:
			return s, "LIMIT chooses rows by their place among all others"
		case *ast.Window:
			return s, "WINDOW computes rows from their neighbours"
		default:
			return s, "it walks along edges"
		}
	}
	switch {
	case s.source == nil:
		return s, "it does not begin with a loop over one collection"
	case collectionRefs > 1:
		return s, "it reads documents of several collections, or a collection several times"
	case s.last == nil:
		return s, "it has no RETURN"
	}
	return s, ""
}

// groupVariable is the variable that Plan.RowQuery adds. A query that uses this name itself needs full refreshes.
const groupVariable = "$group"

func ref(name string) ast.Expr { return &ast.Ref{Name: name} }

func array(items ...ast.Expr) ast.Expr { return &ast.Array{Items: items} }

// groupElement returns the expression for an element of a group.
func groupElement(path ...int) ast.Expr {
	e := ref(groupVariable)
	for _, at := range path {
		e = &ast.Index{Of: e, Index: literal(at)}
	}
	return e
}

func text(ops []ast.Operation, result ast.Expr) string {
	all := append(slices.Clip(ops), &ast.Return{Expr: result})
	return (&ast.Query{Body: &ast.Block{Ops: all}}).String()
}

// key is the _key of the document that a row comes from.
func (s *shape) key() ast.Expr {
	return &ast.Attribute{Of: &ast.Ref{Name: s.source.Var.Name, Var: s.source.Var}, Name: "_key"}
}

// planUngrouped plans a query that does not group.
func (p *Plan) planUngrouped(s *shape) (reason string) {
	for _, o := range s.before {
		if loop, ok := o.(*ast.For); ok && loop.Var != s.source.Var {
			p.MultiRow = true
		}
	}
	if hasKey, keyExpr := keyOf(s.last.Expr); hasKey {
		a, ok := keyExpr.(*ast.Attribute)
		if !ok || p.MultiRow || a.Name != "_key" || !isVariable(a.Of, s.source.Var) {
			return computedKeyReason
		}
	}
	p.ContributionQuery = text(s.before, array(s.key(), s.last.Expr))
	return ""
}

const computedKeyReason = "it computes the _key of its rows, so that two of them could have the same"

// keyOf returns the _key member of an object literal.
func keyOf(e ast.Expr) (hasKey bool, key ast.Expr) {
	o, ok := e.(*ast.Object)
	if !ok {
		return false, nil
	}
	for _, m := range o.Members {
		if m.Computed == nil && m.Name == "_key" {
			return true, m.Value
		}
	}
	return false, nil
}

func isVariable(e ast.Expr, v *ast.Variable) bool {
	r, ok := e.(*ast.Ref)
	return ok && r.Var == v
}

// planDistinct plans RETURN DISTINCT, with one group for each value.
func (p *Plan) planDistinct(s *shape) {
	p.ContributionQuery = text(s.before, array(s.key(), array(s.last.Expr), array()))
	p.RowQuery = text([]ast.Operation{groupLoop()}, array(groupElement(0), groupElement(1, 0)))
}

func groupLoop() ast.Operation {
	return &ast.For{Var: &ast.Variable{Name: groupVariable}, In: &ast.Param{Name: Groups}}
}

// planGrouped plans a query with COLLECT.
func (p *Plan) planGrouped(s *shape) (reason string) {
	c := s.collect
	switch {
	case c.Into != nil:
		return "INTO gathers whole rows"
	case s.last.Distinct:
		return "it groups, and then once more with DISTINCT"
	}
	if hasKey, keyExpr := keyOf(s.last.Expr); hasKey && (len(c.Groups) != 1 || !isVariable(keyExpr, c.Groups[0].Var)) {
		return computedKeyReason
	}
	var values, arguments []ast.Expr
	ops := []ast.Operation{groupLoop()}
	for i, g := range c.Groups {
		values = append(values, g.Expr)
		ops = append(ops, &ast.Let{Var: g.Var, Expr: groupElement(1, i)})
	}
	for i, a := range c.Aggregates {
		f, ok := fn.LookupAggregate(a.Func)
		if !ok || f.Ordered {
			return a.Func + "() depends on the order of the rows"
		}
		if !slices.Contains([]string{length, sum, average, minimum, maximum}, f.Name) {
			return a.Func + "() needs all rows of a group whenever one changes"
		}
		p.Aggregates = append(p.Aggregates, f.Name)
		if f.Name == length { // it counts rows, so its argument need not be stored
			a.Arg = trueLiteral()
		}
		arguments = append(arguments, a.Arg)
		ops = append(ops, &ast.Let{Var: a.Var, Expr: groupElement(2, i)})
	}
	if c.CountInto != nil {
		ops = append(ops, &ast.Let{Var: c.CountInto, Expr: groupElement(3)})
	}
	p.SingleGroup = len(c.Groups) == 0
	p.ContributionQuery = text(s.before, array(s.key(), array(values...), array(arguments...)))
	p.RowQuery = text(append(ops, s.after...), array(groupElement(0), s.last.Expr))
	return ""
}
