package plan

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// Nearest makes a Search give about the nearest documents, until the Sort above it has received Search.Wanted rows.
type Nearest struct {
	Probes  int
	MaxHits int      // beyond this many, scanning the collection is cheaper
	Ties    bool     // the sort has keys of its own for equal scores, so it needs all documents with the last score
	Cutoff  ast.Expr // a filter on the score that no farther document passes once one has failed; may be nil
}

// vectorScan marks the scan of an exact vector search, which the rule use-vector-index may replace.
type vectorScan struct {
	link   searchexpr.Link
	score  Score
	probes int
	ties   bool
}

// vectorLoop plans the loop of an exact vector search.
func (l *lowering) vectorLoop(s *check.VectorSearch) {
	pos := s.Call.Pos
	c := l.collection(ast.Collection{Pos: pos, Name: s.Collection})
	if c == nil {
		return
	}
	link := l.link(pos, c, s.Index(c))
	if l.err != nil {
		return
	}
	vector, metric := l.b.variable("vector"), literal(value.Int(int64(s.Metric)))
	args := []ast.Expr{l.expr(s.Vector), metric, literal(value.Int(int64(link.Index.Vector.Dimension)))}
	l.p.add(&Calculation{Out: vector, Expr: &ast.Call{Pos: pos, Name: fn.QueryVector, Args: args}})
	mark := &vectorScan{link: link, score: l.newScore(s.Call), probes: l.probes(s.Call, link.Index.Vector.Probes), ties: len(s.Sort.Keys) > 1}
	l.p.add(&EnumerateCollection{Collection: c, Fetch: Fetch{Out: s.Loop.Var}, Hint: l.hint(s.Loop), vector: mark})
	l.p.add(&Calculation{Out: mark.score.Var, Expr: &ast.Call{Pos: pos, Name: fn.VectorScore, Args: []ast.Expr{s.Field, ref(vector), metric}}})
}

// vectorSort drops the documents without a vector, and orders equal scores by key.
func (l *lowering) vectorSort(s *check.VectorSearch) {
	l.p.add(&Filter{Cond: hasVector(l.score(s.Call))})
	l.sort(append(slices.Clone(s.Sort.Keys), ast.SortKey{Expr: attributes(ref(s.Loop.Var), value.Path{"_key"})}))
}

func hasVector(score *ast.Variable) ast.Expr {
	return &ast.Binary{Op: ast.OpNotEqual, L: ref(score), R: literal(value.Null())}
}

func (l *lowering) probes(call *ast.Call, fallback int) int {
	if len(call.Args) < 3 {
		return fallback
	}
	options, err := l.optionValue(call.Args[2])
	if err == nil && (options.IsNull() || options.Kind() == value.KindObject && options.Len() == 0) {
		return fallback
	}
	probes, _ := options.Get("nProbe")
	n, _ := probes.Int64()
	if n < 1 || n > math.MaxInt32 || options.Len() != 1 {
		l.fail(InvalidOption, call.Args[2].At(), "the options of %s() are {nProbe: n}, with a positive integer", call.Name)
	}
	return int(n)
}

// useVectorIndex replaces the scan of an exact vector search.
func useVectorIndex(b *builder, p *Plan) bool {
	const minHits, scanRatio = 1024, 16
	i := slices.IndexFunc(p.nodes, isLoop)
	scan, ok := p.nodes[max(i, 0)].(*EnumerateCollection)
	if !ok || scan.vector == nil || !p.oneRow(i) {
		return false
	}
	mark, at := scan.vector, b.nextBarrier(p, i)
	limit := b.limitAbove(p, at)
	_, sorts := p.nodes[at].(*Sort)
	if !sorts || limit == nil || b.prefersExact(p, i, scan) {
		return false
	}
	n := &Search{
		Source: scan.Collection.Name, Links: []searchexpr.Link{mark.link}, Scores: []Score{mark.score}, Fetch: scan.Fetch, Wanted: b.wanted(limit),
		Nearest: &Nearest{Probes: mark.probes, Ties: mark.ties, MaxHits: max(minHits, int(b.size(scan.Collection))/scanRatio)},
	}
	// An approximate ranking depends on the number of hits and on the history of the location's index, so its pages would not fit together.
	if limit.Offset != nil {
		n.Nearest.Probes = search.AllProbes
	}
	later := p.setFrom(i)
	for _, between := range slices.Clone(p.nodes[i+1 : at]) {
		switch x := between.(type) {
		case *Calculation:
			if x.Out == mark.score.Var {
				n.Operands = []ast.Expr{x.Expr.(*ast.Call).Args[1]}
				p.drop(x)
			}
		case *Filter:
			if ast.Same(x.Cond, hasVector(mark.score.Var)) {
				p.drop(x)
			} else if mark.isCutoff(x.Cond, later) {
				n.Nearest.Cutoff = x.Cond
			}
		}
	}
	p.nodes[i] = n
	return true
}

// prefersExact reports whether a hint rules the vector index out, or another index finds few documents. If it finds k of n,
// the vector index must give n / k hits for each row.
func (b *builder) prefersExact(p *Plan, i int, scan *EnumerateCollection) bool {
	const costOfHits = 40 // for ten rows, in exact comparisons
	if scan.Hint != nil {
		return scan.Hint.Disable || !scan.Hint.names(scan.vector.link.Index)
	}
	trial, fired := clonePlan(p), b.fired
	b.useIndex(trial, i, trial.nodes[i].(*EnumerateCollection))
	b.fired = fired
	x, ok := trial.nodes[i].(*Index)
	return ok && x.guess*x.guess <= costOfHits*b.size(scan.Collection)
}

// isCutoff reports whether a condition bounds the distance by a value that is known before the loop.
func (s *vectorScan) isCutoff(cond ast.Expr, later varSet) bool {
	x, ok := cond.(*ast.Binary)
	if !ok {
		return false
	}
	score, op, bound := x.L, x.Op, x.R
	if isRef(bound, s.score.Var) {
		score, op, bound = bound, op.Turned(), score
	}
	if s.link.Index.Vector.Metric == search.L2 {
		op = op.Turned()
	}
	return isRef(score, s.score.Var) && (op == ast.OpGreater || op == ast.OpGreaterEqual) && !uses(bound).hasAny(later)
}
