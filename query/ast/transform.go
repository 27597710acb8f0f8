package ast

// Transform is a top-down Rewrite. If replace returns an expression, it replaces the node, and the node's children are not
// visited. If replace returns nil, Transform descends into them.
func Transform(e Expr, replace func(Expr) Expr) Expr {
	if to := replace(e); to != nil {
		return to
	}
	return mapChildren(e, func(child Expr) Expr { return Transform(child, replace) }, func(b *Block) *Block {
		return &Block{Pos: b.Pos, Ops: TransformAll(b.Ops, replace)}
	})
}

// TransformAll applies Transform to every expression of some operations.
func TransformAll(ops []Operation, replace func(Expr) Expr) []Operation {
	out := make([]Operation, len(ops))
	for i, o := range ops {
		out[i] = MapExpressions(o, func(e Expr) Expr { return Transform(e, replace) })
	}
	return out
}
