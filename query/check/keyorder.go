package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Whole keys sort by their shard first. In a collection with BareOrder, SORT and ranges therefore use bare keys, whichever form a bound
// has. Within one shard both orders agree, so InShard gives that work back to the primary index.

// hasBareOrder reports whether an operand is a key that sorts without its shard. An _id keeps the stored order.
func (a *keyAligner) hasBareOrder(o operand) bool {
	if field, ok := o.expr.(*ast.Attribute); a.wholeKeyOrder || ok && field.Name != region.KeyField {
		return false
	}
	if o.leaf == unknownKey {
		return slices.ContainsFunc(a.catalog.Collections(), func(c *rows.Collection) bool { return c.BareOrder })
	}
	c, ok := a.catalog.Collection(o.leaf)
	return ok && c.BareOrder
}

func (a *keyAligner) sort(s *ast.Sort) *ast.Sort {
	keys := slices.Clone(s.Keys)
	for i, k := range keys {
		if key := a.operand(k.Expr, false); a.hasBareOrder(key) {
			keys[i].Expr = callOf(fn.BareKey, k.Expr)
		} else if c, _ := a.catalog.Collection(key.leaf); key.isStoredKey() && c.ChosenKeys {
			a.sortsByShard = true
		}
	}
	return &ast.Sort{Pos: s.Pos, Keys: keys}
}

// InShard returns the query for a reader that sees only one shard. Its outermost block sorts and bounds whole keys in place of bare ones.
func InShard(q *Checked, shard string) *ast.Query {
	r := shardRewriter{shard: shard, rows: ast.Set{}, bareKeys: map[*ast.Variable]ast.Expr{}}
	ops := slices.Clone(q.Query.Body.Ops)
	for i, o := range ops {
		switch o := o.(type) {
		case *ast.For:
			if in, ok := o.In.(*ast.CollectionRef); ok {
				if c, found := Listed(q.Reads).Collection(in.Collection.Name); found && HasBareKeys(c) {
					r.rows.Add(o.Var)
				}
			}
		case *ast.Let:
			r.bareKeys[o.Var] = r.wholeKey(o.Expr)
		case *ast.Collect: // the rows are out of scope
			clear(r.bareKeys)
		case *ast.Filter:
			ops[i] = ast.MapExpressions(o, func(e ast.Expr) ast.Expr { return ast.Rewrite(e, r.bound) })
		case *ast.Sort:
			ops[i] = ast.MapExpressions(o, func(e ast.Expr) ast.Expr {
				if whole := r.wholeKey(e); whole != nil {
					return whole
				}
				return e
			})
		}
	}
	return &ast.Query{Text: q.Query.Text, With: q.Query.With, Body: &ast.Block{Pos: q.Query.Body.Pos, Ops: ops}}
}

type shardRewriter struct {
	shard    string
	rows     ast.Set                    // the variables of loops over the shard
	bareKeys map[*ast.Variable]ast.Expr // the results of wholeKey for the variables of LET
}

// wholeKey returns row._key if e is the bare form of that, and otherwise nil.
func (r *shardRewriter) wholeKey(e ast.Expr) ast.Expr {
	if ref, ok := e.(*ast.Ref); ok {
		return r.bareKeys[ref.Var]
	}
	if call, ok := e.(*ast.Call); ok && call.Name == fn.BareKey {
		if field, ok := call.Args[0].(*ast.Attribute); ok && field.Name == region.KeyField {
			if row, ok := field.Of.(*ast.Ref); ok && r.rows.Has(row.Var) {
				return field
			}
		}
	}
	return nil
}

func (r *shardRewriter) bound(e ast.Expr) ast.Expr {
	x, ok := e.(*ast.Binary)
	if !ok || x.Op != ast.OpLess && x.Op != ast.OpLessEqual && x.Op != ast.OpGreater && x.Op != ast.OpGreaterEqual {
		return e
	}
	key, bound := r.wholeKey(x.L), x.R
	if call, ok := bound.(*ast.Call); ok && call.Name == fn.BareKey {
		bound = call.Args[0]
	}
	if key == nil || !isRepeatable(bound) {
		return e
	}
	inShard := callOf("CONCAT", literalAt(bound, value.String(r.shard+":")), x.R)
	return binaryOf(key, x.Op, &ast.Ternary{Pos: x.Pos, Cond: callOf("IS_STRING", bound), Then: inShard, Else: x.R}) // other types sort by type
}
