package ast

// Transform is Rewrite from the root down. Where by returns an expression, that takes the place of the part, and nothing below it is
// visited. Where by returns nil, Transform goes deeper.
func Transform(e Expr, by func(Expr) Expr) Expr {
	if to := by(e); to != nil {
		return to
	}
	return mapChildren(e, func(child Expr) Expr { return Transform(child, by) }, func(b *Block) *Block {
		return &Block{Pos: b.Pos, Ops: TransformAll(b.Ops, by)}
	})
}

// TransformAll applies Transform to every expression of some operations.
func TransformAll(ops []Operation, by func(Expr) Expr) []Operation {
	out := make([]Operation, len(ops))
	for i, o := range ops {
		out[i] = MapExpressions(o, func(e Expr) Expr { return Transform(e, by) })
	}
	return out
}
