package live

import (
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// ConditionsOf is Conditions for a query text and its parameters, an object or null. An invalid query has no conditions.
func ConditionsOf(text string, bind value.Value) map[string]Filter {
	checked, parameters, err := checkText(text, bind)
	if err != nil {
		return nil
	}
	return Conditions(checked, parameters)
}

// CollectionsOf returns the collections and views that a query names, and whether it may read others too.
func CollectionsOf(text string, bind value.Value) (named []string, readsAny bool) {
	checked, _, err := checkText(text, bind)
	if err != nil { // it may call a function that only the fabric knows
		return nil, true
	}
	ast.WalkBlock(checked.Query.Body, func(o ast.Operation) bool {
		switch o.(type) {
		case *ast.Traversal, *ast.PathSearch:
			readsAny = true
		}
		return true
	}, func(e ast.Expr) bool {
		if call, ok := e.(*ast.Call); ok {
			f, known := fn.Lookup(call.Name)
			readsAny = readsAny || known && (f.Reads && !NamesItsSource(call, f) || f.Name == "CALL" || f.Name == "APPLY")
		}
		return true
	})
	return checked.Collections, readsAny
}

// NamesItsSource reports whether a call belongs to a search whose view or collection is among the names in the query.
func NamesItsSource(call *ast.Call, f *fn.Function) bool {
	if f.Role != fn.Neighbours {
		return f.Role != 0
	}
	_, named := call.Args[0].(*ast.CollectionRef)
	return named
}

// MaySearch reports whether a query may read an inverted or vector index.
func MaySearch(text string, bind value.Value) bool {
	checked, _, err := checkText(text, bind)
	return err != nil || checked.Searches // it may call a function that only the fabric knows
}

// MayUseAnalyzers reports whether a query may call an analyzer that no index keeps from being replaced.
func MayUseAnalyzers(text string) bool {
	text = strings.ToUpper(text)
	return strings.Contains(text, "TOKENS") || strings.Contains(text, "HIGHLIGHT")
}

func checkText(text string, bind value.Value) (*check.Checked, map[string]value.Value, error) {
	q, err := parse.Query(text, parse.Limits{})
	if err != nil {
		return nil, nil, err
	}
	parameters := parametersOf(bind)
	checked, err := check.Query(q, check.Env{Bind: parameters})
	return checked, parameters, err
}

func parametersOf(bind value.Value) map[string]value.Value {
	parameters := map[string]value.Value{}
	for _, m := range bind.Members() {
		parameters[m.Name] = m.Value
	}
	return parameters
}

// Conditions returns which documents can affect the result of a query. For a collection in the map, only documents that
// pass its filter can. For any other collection every document can, even if the query text does not name it.
//
// Conditions come from the FILTER operations after a loop over a collection.
func Conditions(q *check.Checked, bind map[string]value.Value) map[string]Filter {
	s := conditionFinder{bind: bind, found: map[string]Filter{}, loops: map[string]int{}, mentions: map[string]int{}}
	s.visitBlock(q.Query.Body)
	if s.unsupported || q.Searches || len(q.Query.With) > 0 { // any document can change the scores of a search
		return nil
	}
	for name := range s.found {
		if s.loops[name] != s.mentions[name] {
			delete(s.found, name)
		}
	}
	return s.found
}

// conditionFinder walks a query and collects the conditions for each collection.
type conditionFinder struct {
	bind        map[string]value.Value
	found       map[string]Filter
	loops       map[string]int // how many loops over a collection have conditions
	mentions    map[string]int // how often the text names a collection
	unsupported bool           // the query reads in a way that this analysis does not cover
}

func (s *conditionFinder) visitBlock(b *ast.Block) {
	for i, o := range b.Ops {
		switch o := o.(type) {
		case *ast.Traversal, *ast.PathSearch:
			s.unsupported = true
		case *ast.For:
			if ref, ok := o.In.(*ast.CollectionRef); ok {
				if found := s.filters(o.Var, b.Ops[i+1:]); found != nil {
					name := ref.Collection.Name
					if s.loops[name] > 0 {
						found = found.or(s.found[name])
					}
					s.found[name] = found
					s.loops[name]++
				}
			}
		}
		ast.Expressions(o, func(e ast.Expr) { ast.Walk(e, s.visit) })
	}
}

func (s *conditionFinder) visit(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.CollectionRef:
		s.unsupported = s.unsupported || e.Collection.Name == ""
		s.mentions[e.Collection.Name]++
	case *ast.Subquery:
		s.visitBlock(e.Body)
		return false
	}
	return true
}

// filters returns the filter of the operations after a loop.
func (s *conditionFinder) filters(v *ast.Variable, after []ast.Operation) (out Filter) {
	for _, o := range after {
		switch o := o.(type) {
		case *ast.For, *ast.Let, *ast.Sort:
		case *ast.Filter:
			out = out.and(s.filter(v, o.Cond))
		default: // this operation may depend on rows that a later FILTER removes
			return out
		}
	}
	return out
}

// filter returns a filter on v that e implies.
func (s *conditionFinder) filter(v *ast.Variable, e ast.Expr) Filter {
	if q, ok := e.(*ast.Quantified); ok {
		return s.anyElement(v, q)
	}
	b, ok := e.(*ast.Binary)
	if !ok {
		return nil
	}
	switch b.Op {
	case ast.OpAnd:
		return s.filter(v, b.L).and(s.filter(v, b.R))
	case ast.OpOr:
		return s.filter(v, b.L).or(s.filter(v, b.R))
	}
	if clause := s.comparison(v, b); clause != nil {
		return Filter{clause}
	}
	return nil
}

// anyElement returns the filter for `v.list ANY == constant` and `v.list ANY IN constant`.
func (s *conditionFinder) anyElement(v *ast.Variable, q *ast.Quantified) Filter {
	list := q.L
	if x, ok := list.(*ast.Expansion); ok && x.Levels == 1 && x.Filter == nil && x.Count == nil && x.Return == nil && x.Then == nil {
		list = x.Of
	}
	path := pathOf(v, list)
	wanted, ok := s.constant(q.R)
	if !ok || path == nil || holdsKey(path) || q.Quant != ast.QuantAny || q.Op != ast.OpEqual && q.Op != ast.OpIn {
		return nil
	}
	if q.Op == ast.OpEqual {
		wanted = value.Array(wanted)
	}
	clause := inList(path, wanted)
	if clause == nil {
		return nil
	}
	for i := range clause {
		clause[i].Elements = true
	}
	return Filter{clause}
}

// comparison returns the clause for a comparison between a field of v and a constant, or nil if b is something else.
func (s *conditionFinder) comparison(v *ast.Variable, b *ast.Binary) Clause {
	op, path, side := b.Op, pathOf(v, b.L), b.R
	swapped := path == nil
	if swapped {
		op, path, side = swapOperands(b.Op), pathOf(v, b.R), b.L
	}
	if holdsKey(path) && (op == ast.OpEqual || op == ast.OpIn && !swapped) {
		side = unconverted(side, op)
	}
	constant, ok := s.constant(side)
	if path == nil || !ok {
		return nil
	}
	if op == ast.OpIn && !swapped {
		return inList(path, constant)
	}
	key, wholeKey := value.AppendKey(nil, constant), holdsKey(path) && fn.NamesShard(constant)
	switch op {
	case ast.OpIn:
		return Clause{{Path: path, Elements: true, Low: key, High: key}}
	case ast.OpEqual:
		return Clause{equalTo(path, constant)}
	case ast.OpLess, ast.OpLessEqual:
		return Clause{{Path: path, High: key, wholeKey: wholeKey}}
	case ast.OpGreater, ast.OpGreaterEqual:
		return Clause{{Path: path, Low: key, wholeKey: wholeKey}}
	}
	return nil
}

// equalTo leaves the shard out of a key, because a query finds a row under both forms.
func equalTo(path []string, v value.Value) Condition {
	if holdsKey(path) && v.Kind() == value.KindString {
		v = value.String(region.BareKey(v.Str()))
	}
	key := value.AppendKey(nil, v)
	return Condition{Path: path, Low: key, High: key}
}

// unconverted removes the call that gives the other forms of sharded keys in a row rule, because equalTo matches all forms.
func unconverted(e ast.Expr, op ast.Op) ast.Expr {
	call, ok := e.(*ast.Call)
	if ok && (op == ast.OpEqual && call.Name == fn.ShardKey || op == ast.OpIn && (call.Name == fn.ShardKeys || call.Name == fn.VertexIDs)) {
		return call.Args[0]
	}
	return e
}

func holdsKey(path []string) bool {
	return len(path) == 1 && (path[0] == "_key" || path[0] == "_id" || path[0] == "_from" || path[0] == "_to")
}

func inList(path []string, list value.Value) Clause {
	if list.Kind() != value.KindArray || list.Len() > maxConditions {
		return nil
	}
	out := make(Clause, 0, list.Len())
	for _, v := range list.Items() {
		out = append(out, equalTo(path, v))
	}
	return out
}

// swapOperands returns the comparison that is equivalent to op when its operands are exchanged.
func swapOperands(op ast.Op) ast.Op {
	switch op {
	case ast.OpLess:
		return ast.OpGreater
	case ast.OpLessEqual:
		return ast.OpGreaterEqual
	case ast.OpGreater:
		return ast.OpLess
	case ast.OpGreaterEqual:
		return ast.OpLessEqual
	}
	return op
}

// pathOf returns the path of an attribute of v, or nil if e is something else.
func pathOf(v *ast.Variable, e ast.Expr) []string {
	a, ok := e.(*ast.Attribute)
	if !ok {
		return nil
	}
	if r, ok := a.Of.(*ast.Ref); ok && r.Var == v {
		if a.Name == "_rev" {
			return nil
		}
		return []string{a.Name}
	}
	if before := pathOf(v, a.Of); before != nil {
		return append(before, a.Name)
	}
	return nil
}

// constant returns the value of a literal, a parameter, or an array or attribute of those.
func (s *conditionFinder) constant(e ast.Expr) (value.Value, bool) {
	switch e := e.(type) {
	case *ast.Literal:
		return e.Value, true
	case *ast.Param:
		v, ok := s.bind[e.Name]
		return v, ok
	case *ast.Attribute:
		of, ok := s.constant(e.Of)
		v, _ := of.Get(e.Name)
		return v, ok
	case *ast.Array:
		items := make([]value.Value, len(e.Items))
		for i, item := range e.Items {
			var ok bool
			if items[i], ok = s.constant(item); !ok {
				return value.Value{}, false
			}
		}
		return value.Array(items...), true
	}
	return value.Value{}, false
}
