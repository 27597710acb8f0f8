package pipeline

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// Totals reports whether the rows of a stream provably hold only counts, sums and averages over fixed periods of time, the
// values of GROUP BY, and what is computed from those. groups lists the fields of inputs that these values come from, as "collection.field".
func (p *Program) Totals(s *Stream) (groups []string, ok bool) {
	t := totalsProof{program: p, proven: map[*Stream]bool{}}
	if !t.stream(s) {
		return nil, false
	}
	slices.Sort(t.groups)
	return slices.Compact(t.groups), true
}

type totalsProof struct {
	program *Program
	proven  map[*Stream]bool
	groups  []string
}

func (t *totalsProof) stream(s *Stream) bool {
	if t.proven[s] {
		return true
	}
	if slices.ContainsFunc(t.program.Streams, func(other *Stream) bool { return other.Faults == s }) {
		return false
	}
	written := false
	for _, q := range t.program.Queries {
		if q.Into != s {
			continue
		}
		if written = true; !t.query(q) {
			return false
		}
	}
	t.proven[s] = written
	return written
}

func (t *totalsProof) query(q *Query) bool {
	if q.Pattern != nil || q.StreamJoin != nil || q.Each != nil || len(q.Parts) > 0 {
		return false
	}
	from := q.From
	if q.Join != nil {
		from = q.Join.Stream
	}
	if (q.Join == nil || q.Join.Table == nil) && t.stream(from) {
		return true
	}
	w := q.Window
	if w == nil || w.Kind != Tumbling && w.Kind != Hopping {
		return false
	} // other windows emit for single events, or show their times
	isField := func(v *ast.Variable) bool {
		i := slices.Index(q.From.Row, v)
		if !from.Input || i < 0 || i >= len(from.Fields) {
			return false
		}
		t.groups = append(t.groups, cmp.Or(from.ChangesOf, from.Target)+"."+from.Fields[i].Name)
		return true
	}
	return !slices.ContainsFunc(w.Keys, func(key ast.Expr) bool { return !usesOnly(key, isField) }) &&
		!slices.ContainsFunc(q.Select, func(c Column) bool { return !usesOnly(c.Expr, w.isTotal) })
}

// isTotal reports whether a variable is a key, a bound, a count, a sum or an average of the window.
func (w *Window) isTotal(v *ast.Variable) bool {
	i := slices.Index(w.Row, v)
	if n := i - len(w.Keys); n >= 0 && n < len(w.Aggregates) {
		return slices.Contains([]string{"count", "sum", "avg"}, w.Aggregates[n].Kind)
	}
	return i >= 0 && i < len(w.Keys) || v == w.Start || v == w.EventTime
}

// usesOnly reports whether all variables of an expression are allowed.
func usesOnly(e ast.Expr, allowed func(*ast.Variable) bool) bool {
	ok := true
	ast.Walk(e, func(e ast.Expr) bool {
		if r, isRef := e.(*ast.Ref); isRef && !allowed(r.Var) {
			ok = false
		}
		return ok
	})
	return ok
}
