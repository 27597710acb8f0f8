package pipeline

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// OnlyAggregates supports data residency rules such as "orders stay at the EU locations, but hourly sales per product may leave".
// It reports whether the rows of a stream provably hold only counts, sums and averages over fixed periods of time, the GROUP BY
// values, and values computed from those.
//
// The GROUP BY values reveal data too, so groups lists the input and table fields from which they derive, as "collection.field".
func (p *Program) OnlyAggregates(s *Stream) (groups []string, ok bool) {
	t := aggregateProof{program: p, proven: map[*Stream]bool{}, traced: map[*Field]bool{}}
	if !t.proveStream(s) {
		return nil, false
	}
	slices.Sort(t.groups)
	return slices.Compact(t.groups), true
}

// aggregateProof walks a program backwards from a stream for OnlyAggregates, and memoizes the streams and fields that have passed.
type aggregateProof struct {
	program *Program
	proven  map[*Stream]bool
	traced  map[*Field]bool
	groups  []string
}

func (t *aggregateProof) proveStream(s *Stream) bool {
	t.proven[s] = t.proven[s] || t.allWriters(s, t.proveQuery)
	return t.proven[s]
}

// allWriters reports whether all rows of a stream come from queries that read one stream and pass a test.
func (t *aggregateProof) allWriters(s *Stream, test func(*Query) bool) bool {
	if slices.ContainsFunc(t.program.Streams, func(other *Stream) bool { return other.Faults == s }) {
		return false // s is an error stream, which receives whole rows that failed
	}
	written := false
	for _, q := range t.program.Queries {
		if q.Into != s {
			continue
		}
		// The proof does not cover patterns, joins of two streams, unnested lists (Each) or PARTITION WITH.
		if written = true; q.Pattern != nil || q.StreamJoin != nil || q.Each != nil || len(q.PartitionKeys) > 0 || !test(q) {
			return false
		}
	}
	return written
}

// streamBeforeJoin returns the stream that a query reads.
func streamBeforeJoin(q *Query) *Stream {
	if q.Join != nil {
		return q.Join.Stream
	}
	return q.From
}

// trace adds to groups the stored fields from which an expression over q.From is computed. It reports whether it has found them all.
func (t *aggregateProof) trace(q *Query, e ast.Expr) bool {
	from := streamBeforeJoin(q)
	return usesOnly(e, func(v *ast.Variable) bool {
		switch i := slices.Index(q.From.Row, v); {
		case i < 0 || i >= len(q.From.Fields):
			return false
		case i >= len(from.Fields): // a field of the joined table
			t.groups = append(t.groups, q.Join.Table.Target+"."+q.From.Fields[i].Name)
		case from.Input: // a field of an input stream, or of the collection whose changes it carries
			t.groups = append(t.groups, cmp.Or(from.ChangesOf, from.Target)+"."+from.Fields[i].Name)
		default: // a field of an intermediate stream: follow it into the queries that write it
			field := &from.Fields[i]
			t.traced[field] = t.traced[field] || t.allWriters(from, func(writer *Query) bool {
				return writer.Window == nil && i < len(writer.Select) && t.trace(writer, writer.Select[i].Expr)
			})
			return t.traced[field]
		}
		return true
	})
}

// proveQuery reports whether a query reads only aggregates, or reduces its input to them.
func (t *aggregateProof) proveQuery(q *Query) bool {
	if (q.Join == nil || q.Join.Table == nil) && t.proveStream(streamBeforeJoin(q)) {
		return true
	}
	w := q.Window
	if w == nil || w.Kind != Tumbling && w.Kind != Hopping {
		return false // other windows emit a row per event, or reveal the times of single events
	}
	return !slices.ContainsFunc(w.Keys, func(key ast.Expr) bool { return !t.trace(q, key) }) &&
		!slices.ContainsFunc(q.Select, func(c Column) bool { return !usesOnly(c.Expr, w.isGroupSummary) })
}

// isGroupSummary reports whether a variable is a key, a bound, a count, a sum or an average of the window.
func (w *Window) isGroupSummary(v *ast.Variable) bool {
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
