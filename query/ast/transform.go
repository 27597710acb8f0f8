package ast

// Transform is Rewrite from the root down. Where replace returns an expression, that takes the place of the node, and nothing below it is
// visited. Where replace returns nil, Transform goes deeper.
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
