package plan

import "github.com/selvedge-db/selvedge/query/ast"

const (
	// maxInlinedBytes bounds how much the inlining of long constants adds to a plan. The plan shares them, but printing
	// and comparing its expressions takes each occurrence in full.
	maxInlinedBytes = 32 << 20
	// shortConstantBytes is the size up to which the length of the query text is bound enough.
	shortConstantBytes = 128
)

// inlineBudget decides for one pass over a plan which calculations are small enough to be inlined.
type inlineBudget struct {
	b    *builder
	p    *Plan
	uses map[*ast.Variable]int // counted when the first long constant is met
}

// take reports whether e may replace every use of v, and charges the copies if so.
func (g *inlineBudget) take(v *ast.Variable, e ast.Expr) bool {
	var size int64
	ast.Walk(e, func(x ast.Expr) bool {
		if l, ok := x.(*ast.Literal); ok {
			size += int64(l.Value.Memory())
		}
		return true
	})
	if size <= shortConstantBytes {
		return true
	}
	if g.uses == nil {
		g.uses = g.b.needed(g.p)
	}
	total := g.b.inlinedBytes + size*int64(max(0, g.uses[v]-1))
	if total > maxInlinedBytes {
		return false
	}
	g.b.inlinedBytes = total
	return true
}
