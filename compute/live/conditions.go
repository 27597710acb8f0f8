package live

import (
	"bytes"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Condition matches the documents whose field at Path is in a closed range. Live queries use conditions to skip changes that
// cannot affect their results.
type Condition struct {
	Path      []string
	Low, High []byte // as value.AppendKey encodes them; a nil High means no bound
}

func (c *Condition) isPoint() bool { return c.High != nil && bytes.Equal(c.Low, c.High) }

// ConditionsOf is Conditions for a query text and its parameters, an object or null. An invalid query has no conditions.
func ConditionsOf(text string, bind value.Value) map[string][]Condition {
	checked, parameters, err := checkText(text, bind)
	if err != nil {
		return nil
	}
	return Conditions(checked, parameters)
}

// CollectionsOf returns the collections that a query names, and whether it may read others too.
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
			readsAny = readsAny || known && (f.Reads || f.Name == "CALL" || f.Name == "APPLY")
		}
		return true
	})
	return checked.Collections, readsAny
}

func checkText(text string, bind value.Value) (*check.Checked, map[string]value.Value, error) {
	q, err := parse.Query(text, parse.Limits{})
	if err != nil {
		return nil, nil, err
	}
	parameters := map[string]value.Value{}
	for _, m := range bind.Members() {
		parameters[m.Name] = m.Value
	}
	checked, err := check.Query(q, check.Env{Bind: parameters})
	return checked, parameters, err
}

// Conditions returns which documents can affect the result of a query. For a collection in the map, only documents that
// meet one of its conditions can. For any other collection every document can, even if the query text does not name it.
//
// Conditions come from the FILTER operations after a loop over a collection.
func Conditions(q *check.Checked, bind map[string]value.Value) map[string][]Condition {
	s := conditionFinder{bind: bind, found: map[string][]Condition{}, loops: map[string]int{}, mentions: map[string]int{}}
	s.visitBlock(q.Query.Body)
	if s.unsupported || len(q.Query.With) > 0 {
		return nil
	}
	for name := range s.found {
		if s.loops[name] != s.mentions[name] {
			delete(s.found, name)
		}
	}
	return s.found
}

// maxConditions limits the conditions of one loop. A loop with more matches every document.
const maxConditions = 1000

// conditionFinder walks a query and collects the conditions for each collection.
type conditionFinder struct {
	bind        map[string]value.Value
	found       map[string][]Condition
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
			s.unsupported = s.unsupported || o.Search != nil
			if ref, ok := o.In.(*ast.CollectionRef); ok {
				if found := s.filters(o.Var, b.Ops[i+1:]); found != nil {
					name := ref.Collection.Name
					s.found[name] = append(s.found[name], found...)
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

// filters returns the conditions of the operations after a loop, or nil if every document may pass.
func (s *conditionFinder) filters(v *ast.Variable, after []ast.Operation) (out []Condition) {
	for _, o := range after {
		switch o := o.(type) {
		case *ast.For, *ast.Let, *ast.Sort:
		case *ast.Filter:
			out = narrower(out, s.conditions(v, o.Cond))
		default: // this operation may depend on rows that a later FILTER removes
			return out
		}
	}
	return out
}

// conditions returns a disjunction of conditions on v that e implies. Nil matches every document.
func (s *conditionFinder) conditions(v *ast.Variable, e ast.Expr) []Condition {
	b, ok := e.(*ast.Binary)
	if !ok {
		return nil
	}
	switch b.Op {
	case ast.OpAnd:
		return narrower(s.conditions(v, b.L), s.conditions(v, b.R))
	case ast.OpOr:
		l, r := s.conditions(v, b.L), s.conditions(v, b.R)
		if l == nil || r == nil || len(l)+len(r) > maxConditions {
			return nil
		}
		return append(l[:len(l):len(l)], r...)
	}
	op, path, side := b.Op, pathOf(v, b.L), b.R
	if path == nil && b.Op != ast.OpIn {
		op, path, side = swapOperands(b.Op), pathOf(v, b.R), b.L
	}
	constant, ok := s.constant(side)
	if path == nil || !ok {
		return nil
	}
	if op == ast.OpIn {
		return inList(path, constant)
	}
	key := value.AppendKey(nil, constant)
	switch op {
	case ast.OpEqual:
		return []Condition{equalTo(path, constant)}
	case ast.OpLess, ast.OpLessEqual:
		return []Condition{{path, nil, key}}
	case ast.OpGreater, ast.OpGreaterEqual:
		return []Condition{{path, key, nil}}
	}
	return nil
}

// equalTo leaves the shard out of a key, because a query finds a row under both forms.
func equalTo(path []string, v value.Value) Condition {
	if holdsKey(path) && v.Kind() == value.KindString {
		v = value.String(region.BareKey(v.Str()))
	}
	key := value.AppendKey(nil, v)
	return Condition{path, key, key}
}

func holdsKey(path []string) bool {
	return len(path) == 1 && (path[0] == "_key" || path[0] == "_id" || path[0] == "_from" || path[0] == "_to")
}

func inList(path []string, list value.Value) []Condition {
	if list.Kind() != value.KindArray || list.Len() > maxConditions {
		return nil
	}
	out := make([]Condition, 0, list.Len())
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

// constant returns the value of a literal, a parameter, or an array of those.
func (s *conditionFinder) constant(e ast.Expr) (value.Value, bool) {
	switch e := e.(type) {
	case *ast.Literal:
		return e.Value, true
	case *ast.Param:
		v, ok := s.bind[e.Name]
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

// narrower returns conditions that match at least the documents that both lists match. Nil matches every document.
func narrower(a, b []Condition) []Condition {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	if len(a) == 1 && len(b) == 1 && !a[0].isPoint() && !b[0].isPoint() && samePath(a[0].Path, b[0].Path) {
		both := a[0]
		if bytes.Compare(b[0].Low, both.Low) > 0 {
			both.Low = b[0].Low
		}
		if both.High == nil || b[0].High != nil && bytes.Compare(b[0].High, both.High) < 0 {
			both.High = b[0].High
		}
		return []Condition{both}
	}
	if estimateMatches(b) < estimateMatches(a) {
		return b
	}
	return a
}

// estimateMatches estimates how many documents the conditions match.
func estimateMatches(list []Condition) (n int) {
	for i := range list {
		if n++; !list[i].isPoint() {
			n += maxConditions
		}
	}
	return n
}
