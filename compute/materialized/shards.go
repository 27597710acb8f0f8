package materialized

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// SplitsByShard reports whether the results over each shard add up to the result over all, apart from their keys, and whether the
// query then groups by the sharding field. fields has that field for each collection. All must have the same number of shards.
func (p *Plan) SplitsByShard(fields map[string]string) (splits, groups bool) {
	if p.ReadsUnnamed() {
		return false, false
	}
	s := shardValues{fields: fields}
	for _, name := range p.Reads {
		if s.unvisited += countMentions(p.body, name); fields[name] == "" {
			return false, false
		}
	}
	for _, o := range p.body.Ops {
		if !s.visit(o) {
			return false, false
		}
	}
	return s.unvisited == 0 && len(s.unjoined) == 0, s.groups
}

// shardValues follows the value that chooses the shard through the operations of a query.
type shardValues struct {
	fields    map[string]string
	unvisited int        // mentions of collections; those in subqueries remain
	equal     []ast.Expr // expressions with that value
	byKey     bool       // it is a key, which is hashed without its shard and so differently from a field
	unjoined  []ast.Expr // the sharding fields of further loops, until a filter compares them with it
	groups    bool
}

func (s *shardValues) has(e ast.Expr) bool {
	return slices.ContainsFunc(s.equal, func(known ast.Expr) bool { return ast.Same(known, e) })
}

// isIn reports whether equal values of an expression come from one shard.
func (s *shardValues) isIn(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Array:
		return slices.ContainsFunc(e.Items, s.isIn)
	case *ast.Object:
		return slices.ContainsFunc(e.Members, func(m ast.ObjectMember) bool { return s.isIn(m.Value) }) &&
			!slices.ContainsFunc(e.Members, func(m ast.ObjectMember) bool { return m.Computed != nil })
	}
	return s.has(e)
}

// visit returns false if an operation may combine the rows of different shards.
func (s *shardValues) visit(o ast.Operation) bool {
	switch o := o.(type) {
	case *ast.Sort:
	case *ast.For:
		in, ok := o.In.(*ast.CollectionRef)
		if !ok {
			return true
		}
		field := &ast.Attribute{Of: ref(o.Var), Name: s.fields[in.Collection.Name]}
		if s.unvisited--; s.equal == nil {
			s.equal, s.byKey = []ast.Expr{field}, field.Name == "_key"
		} else {
			s.unjoined = append(s.unjoined, field)
		}
		return s.byKey == (field.Name == "_key")
	case *ast.Let:
		if s.has(o.Expr) {
			s.equal = append(s.equal, ref(o.Var))
		}
	case *ast.Filter:
		s.join(o.Cond)
	case *ast.Collect:
		i := slices.IndexFunc(o.Groups, func(g ast.Group) bool { return s.isIn(g.Expr) })
		if s.groups = true; i >= 0 && s.has(o.Groups[i].Expr) {
			s.equal = append(s.equal, ref(o.Groups[i].Var))
		}
		return i >= 0
	case *ast.Return:
		s.groups = s.groups || o.Distinct
		return !o.Distinct || s.isIn(o.Expr)
	default:
		return false
	}
	return true
}

func (s *shardValues) join(condition ast.Expr) {
	b, ok := condition.(*ast.Binary)
	if ok && b.Op == ast.OpAnd {
		s.join(b.L)
		s.join(b.R)
	}
	if ok && b.Op == ast.OpEqual && (s.has(b.L) || s.has(b.R)) {
		s.equal = append(s.equal, b.L, b.R)
		s.unjoined = slices.DeleteFunc(s.unjoined, s.has)
	}
}
