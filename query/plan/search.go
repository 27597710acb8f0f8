package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Search reads the documents that inverted indexes find, by collection and key. With Nearest it reads a vector index instead.
type Search struct {
	Base
	Source    string
	Links     []searchexpr.Link
	Cond      ast.Expr   // as in ast.Search
	Operands  []ast.Expr // of Cond, or the vector
	Scores    []Score
	Fetch     Fetch
	Wanted    ast.Expr // the rows that a LIMIT above needs, which sizes the first page; may be nil
	Ranked    bool     // rows come by descending score, of which there is one
	NeedsTies bool     // a sort above orders equal scores, so it reads at least one row more
	// CountsRest says that the rows after Wanted are only counted, so that their variables need no values.
	CountsRest bool
	Nearest    *Nearest
}

// Score is a variable that a search sets to the value of a call.
type Score struct {
	Call *ast.Call
	Var  *ast.Variable
}

// Kind is one of two.
func (n *Search) Kind() string {
	if n.Nearest != nil {
		return "EnumerateNearVectorNode"
	}
	return "EnumerateViewNode"
}

func (l *lowering) search(o *ast.For, s *ast.Search) {
	n := &Search{Source: s.Source.Name, Cond: s.Cond, Fetch: Fetch{Out: o.Var}}
	for _, link := range s.Links {
		if c := l.collection(link.Collection.Collection); c != nil {
			n.Links = append(n.Links, l.link(s.At(), c, check.IndexNamed(c, link.Index)))
		}
	}
	for _, operand := range s.Operands {
		n.Operands = append(n.Operands, l.expr(operand))
	}
	// The checker has applied the first two. A hint is always binding, and an index never lags.
	l.options(o.Options, []option{
		{"collections", namesOption(new([]string))}, {"indexHint", namesOption(new([]string))},
		{"forceIndexHint", nil}, {"waitForSync", flagOption(new(bool))},
	}, nil)
	l.b.searches = append(l.b.searches, n)
	l.p.add(n)
}

// RefusesUnbuiltSearch reports whether the text of an IndexBuilding error is that of a text or vector search.
func RefusesUnbuiltSearch(text string) bool {
	return strings.HasPrefix(text, "the "+rows.Inverted+" index ") || strings.HasPrefix(text, "the "+rows.Vector+" index ")
}

// link refuses an index that cannot be searched.
func (l *lowering) link(pos ast.Pos, c *rows.Collection, x *rows.Index) searchexpr.Link {
	if x == nil || x.Inverted == nil && x.Vector == nil {
		l.fail(fn.ErrorSearch, pos, "the search index of %s has been dropped; run the query again", c.Name)
	} else if slices.Contains(c.Building, x) {
		l.fail(IndexBuilding, pos, "%s", BuildingText(c, x))
	}
	return searchexpr.Link{Collection: c, Index: x}
}

// score returns the variable in which a search gives the value of a call, or nil.
func (l *lowering) score(call *ast.Call) *ast.Variable {
	f := l.b.function(call.Name)
	if f == nil || f.Role == 0 {
		return nil
	}
	for _, known := range slices.Backward(l.b.scores) {
		if f.Role == fn.Nearness && ast.Same(known.Call, call) {
			return known.Var
		}
	}
	for _, n := range slices.Backward(l.b.searches) { // a named PRUNE is lowered twice
		if f.Role == fn.Scorer && isRef(call.Args[0], n.Fetch.Out) {
			if i := slices.IndexFunc(n.Scores, func(s Score) bool { return ast.Same(s.Call, call) }); i >= 0 {
				return n.Scores[i].Var
			}
			n.Scores = append(n.Scores, l.newScore(call))
			return n.Scores[len(n.Scores)-1].Var
		}
	}
	return nil
}

func (l *lowering) newScore(call *ast.Call) Score {
	score := Score{Call: call, Var: l.b.variable("score" + strconv.Itoa(len(l.b.scores)+1))}
	l.b.scores = append(l.b.scores, score)
	return score
}

// nextBarrier returns the place of the first node after place i that sorts, limits, groups, returns or has an effect.
func (b *builder) nextBarrier(p *Plan, i int) int {
	for i++; i < len(p.nodes)-1; i++ {
		if _, limits := p.nodes[i].(*LimitNode); limits || !b.keepsOrder(p.nodes[i:i+1]) || !b.steadyNode(p.nodes[i]) {
			break
		}
	}
	return min(i, len(p.nodes)-1)
}

// searchTopK tells a text search how many rows are wanted, and has the index rank them if they are sorted by score.
func searchTopK(b *builder, p *Plan) bool {
	i := slices.IndexFunc(p.nodes, isLoop)
	n, ok := p.nodes[max(i, 0)].(*Search)
	if !ok || n.Nearest != nil || !p.oneRow(i) {
		return false
	}
	at := b.nextBarrier(p, i)
	if sort, ok := p.nodes[at].(*Sort); ok {
		_, limited := p.nodes[b.nextBarrier(p, at)].(*LimitNode)
		if !limited || len(sort.Keys) == 0 || len(n.Scores) != 1 || !sort.Keys[0].Desc || !isRef(substitute(sort.Keys[0].Expr, b.definitions(p)), n.Scores[0].Var) {
			return false
		}
		n.Ranked, sort.Presorted = true, 1
		if n.NeedsTies = !n.ordersTies(sort.Keys[1:]); !n.NeedsTies {
			p.remove(at)
			at--
		}
		at = b.nextBarrier(p, at)
	}
	limit, ok := p.nodes[at].(*LimitNode)
	if ok {
		n.Wanted, n.CountsRest = b.wanted(limit), limit.FullCount && at == i+1 && n.Fetch.Filter == nil
	}
	return ok
}

// ordersTies reports whether hits of equal score already come in the order of some sort keys.
func (n *Search) ordersTies(keys []SortKey) bool {
	if len(keys) != 1 {
		return len(keys) == 0
	}
	doc, path, _ := pathOf(keys[0].Expr)
	return doc == n.Fetch.Out && !keys[0].Desc && len(n.Links) == 1 && (path.Equal(value.Path{"_key"}) || path.Equal(value.Path{"_id"}))
}

func (b *builder) searchCost(n *Search, in, cost float64) (rows, total float64) {
	const matching = 0.1
	found := 0.0
	for _, link := range n.Links {
		found += b.size(link.Collection) * matching
	}
	found = b.atMost(found, n.Wanted)
	return in * b.kept(found, n.Fetch.Filter), cost + in*(costSeek+found*costRow)
}

func (n *Search) condition() ast.Expr { return ast.WithOperands(n.Cond, n.Operands) }

func describeSearch(n *Search) string {
	var about []string
	for _, link := range n.Links {
		about = append(about, link.Index.Type+" index "+link.Index.Name+" of "+link.Collection.Name)
	}
	for _, score := range n.Scores {
		about = append(about, score.Var.Name+" = "+text(score.Call))
	}
	about = append(about, flag(n.Ranked, "ranked"), n.Fetch.describe(), flag(n.Fetch.Out == nil, "no document"),
		with("filter", n.Fetch.Filter), with("first", n.Wanted), flag(n.CountsRest, "counts the rest"))
	return "FOR " + n.Fetch.name() + " IN " + n.Source + with(" SEARCH", n.condition()) + notes(about...)
}

func (w *jsonWriter) search(n *Search) value.Value {
	var indexes, scores []value.Value
	for _, link := range n.Links {
		indexes = append(indexes, fields("collection", value.String(link.Collection.Name), "name", value.String(link.Index.Name), "type", value.String(link.Index.Type)))
	}
	for _, score := range n.Scores {
		scores = append(scores, fields("expression", w.expr(score.Call), "outVariable", w.variable(score.Var)))
	}
	return w.fetched(&n.Fetch, &rows.Collection{Name: n.Source}, fields("indexes", value.Array(indexes...), "condition", w.expr(n.condition()),
		"scorers", value.Array(scores...), "ranked", value.Bool(n.Ranked), "limit", w.expr(n.Wanted)))
}
