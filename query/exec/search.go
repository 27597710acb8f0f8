package exec

import (
	"math"
	"reflect"
	"slices"

	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// hitStep is a text or vector search.
type hitStep struct {
	*plan.Search
	below    step
	fetch    *fetch
	operands []closure.Eval
	scores   []scoreStep // those that are read
	wanted   closure.Eval
	keysOnly bool // the key of a hit is all that is used of its document
}

type scoreStep struct {
	name string
	args []closure.Eval
	slot int
}

func (s *scope) search(n *plan.Search, below step) (_ step, err error) {
	out := &hitStep{Search: n, below: below}
	if out.fetch, err = s.fetch(&n.Fetch); err != nil {
		return nil, err
	}
	out.keysOnly = out.fetch.out < 0 && out.fetch.first.followsFromKey() && out.fetch.rest.followsFromKey()
	evals, err := s.exprs(append(slices.Clone(n.Operands), n.Wanted)...)
	if err != nil {
		return nil, err
	}
	out.operands, out.wanted = evals[:len(n.Operands)], evals[len(n.Operands)]
	if n.Nearest != nil {
		return s.vectorSearch(out)
	}
	s.shape.Functions = true // for analyzers and warnings
	for _, score := range n.Scores {
		args, err := s.exprs(score.Call.Args[1:]...)
		if err != nil {
			return nil, err
		}
		if slot := s.slot(score.Var); slot >= 0 || n.Ranked {
			out.scores = append(out.scores, scoreStep{name: score.Call.Name, args: args, slot: slot})
		}
	}
	return out, nil
}

func (t *taken) followsFromKey() bool {
	return t.extract == nil && !slices.ContainsFunc(t.system, func(f systemField) bool { return f.name == "_rev" })
}

// hitReader makes rows of the hits of a search.
type hitReader struct {
	drawing
	t        *task
	searcher rows.Searcher
	fetcher  fetcher
	keysOnly bool
	out      builder
	input    []value.Value // the row for which the search runs
	doc      rows.Row
	key      []byte
	held     int64
}

func (r *hitReader) open(s *hitStep, t *task, f *frame) (err error) {
	r.t, r.searcher, r.fetcher, r.keysOnly = t, rows.Searches(t.Snapshot), fetcher{fetch: s.fetch, t: t}, s.keysOnly
	r.below, err = s.below.open(t, f)
	return err
}

// read completes the last row of the block with the document of a hit, or drops that row.
func (r *hitReader) read(c *rows.Collection, key string) (passed bool, err error) {
	r.t.stats.ScannedIndex++
	found := true
	if r.keysOnly {
		r.key = append(r.key[:0], key...)
		r.doc = rows.Row{Collection: c, Key: r.key}
	} else if r.doc, found, err = r.t.Snapshot.Get(c, key); err != nil || !found {
		r.out.drop()
		return false, err
	}
	return r.complete(&r.doc), r.t.step()
}

// complete is read for a document that is at hand.
func (r *hitReader) complete(doc *rows.Row) bool {
	passed, bytes := r.fetcher.row(doc, r.out.row(r.out.n-1))
	if r.out.bytes += bytes; !passed {
		r.t.stats.Filtered++
		r.out.drop()
	}
	return passed
}

// hold charges memory until release. bytes may be negative.
func (r *hitReader) hold(bytes int) error {
	r.held += int64(bytes)
	return r.t.hold(bytes)
}

func (r *hitReader) release() {
	r.t.shrink(r.held)
	r.held = 0
}

func (r *hitReader) reset() {
	r.release()
	r.out.reset()
	r.drawing.reset()
}

// The sizes of pages, in hits. A page may cost the index as much as the whole search, so they grow quickly.
const (
	firstPageHits = 256
	maxPageHits   = 1 << 16
	pageGrowth    = 4
	hitBytes      = 24 // without the key
)

// maxHits returns the size up to which some pages fit into a part of the memory, even with long keys.
func (t *task) maxHits(pages int) int {
	const bytesPerHit = 1024
	if t.Memory == 0 {
		return maxPageHits
	}
	return int(min(max(t.Memory/int64(bytesPerHit*pages), firstRows), maxPageHits))
}

// interrupt lets a long search yield and end.
func (t *task) interrupt() error {
	t.giveWay()
	return t.check()
}

func (s *hitStep) open(t *task, f *frame) (source, error) {
	out := &textSearch{s: s, wanted: -1}
	return out, out.open(s, t, f)
}

// textSearch merges the hits of the links, for one input row after another.
type textSearch struct {
	hitReader
	s        *hitStep
	scorers  []search.Scorer
	cursors  []hitCursor // of the links that may have more hits
	wanted   int         // rows, or -1 if that is unknown
	emitted  int
	counting bool // see plan.Search.CountsRest
}

// hitCursor pages through the hits of one link.
type hitCursor struct {
	searchexpr.Link
	request rows.TextSearch
	page    []search.Hit
	others  [][]search.Hit // the same page by the further scorers
	at      int
	read    int // hits of all pages
	skip    int // hits to leave out of the next pages
	bytes   int
	last    bool // no page follows
}

func (x *textSearch) next() (*block, error) {
	for x.out.begin(x.s.fetch.width); !x.out.full(); {
		if x.emitted == x.wanted && x.out.n > 0 { // probably no more rows are asked for
			break
		}
		if x.emitted == x.wanted && x.s.CountsRest && !x.counting {
			x.countRest()
		}
		c, err := x.nextCursor()
		if err != nil {
			return nil, err
		}
		more := true
		if c != nil {
			err = x.emit(c)
		} else if x.input, more, err = x.row(); more {
			err = x.start()
		}
		if err != nil {
			return nil, err
		}
		if !more {
			break
		}
	}
	return x.out.done()
}

func (x *textSearch) emit(c *hitCursor) error {
	row, at := x.out.add(x.input), c.at
	if c.at++; x.counting {
		x.emitted++
		return x.t.step()
	}
	for i, score := range x.s.scores {
		if i > 0 {
			row[score.slot] = value.Float(c.others[i-1][at].Score)
		} else if score.slot >= 0 {
			row[score.slot] = value.Float(c.page[at].Score)
		}
	}
	passed, err := x.read(c.Collection, c.page[at].Key)
	if passed {
		x.emitted++
	}
	return err
}

// countRest searches again without scores, which is cheaper than ranking all hits, and skips as many hits as were emitted.
func (x *textSearch) countRest() {
	x.counting = true
	for i := range x.cursors {
		c := &x.cursors[i]
		if !c.last {
			c.request.Scorer, c.request.Ranked, c.request.After = nil, false, nil
			c.request.Limit, c.page, c.at, c.skip = x.t.maxHits(len(x.cursors)), nil, 0, c.read-len(c.page)+c.at
		}
	}
}

func (x *textSearch) evaluate(list []closure.Eval) []value.Value {
	values := make([]value.Value, len(list))
	for i, eval := range list {
		values[i] = eval(&x.t.env, x.input)
	}
	return values
}

// start begins the search for the input row.
func (x *textSearch) start() error {
	x.release()
	mark := x.t.grown
	operands := x.evaluate(x.s.operands)
	x.held, x.t.grown = x.t.grown-mark, mark
	queries, err := searchexpr.Build(x.t.env.Context, x.s.Cond, operands, x.s.Links)
	x.t.fail(err)
	for _, score := range x.s.scores[len(x.scorers):] { // they are the same for all rows
		scorer, err := searchexpr.Scorer(score.name, x.evaluate(score.args))
		x.t.fail(err)
		x.scorers = append(x.scorers, scorer)
	}
	request := rows.TextSearch{Ranked: x.s.Ranked, Limit: firstPageHits, Interrupt: x.t.interrupt}
	if x.s.wanted != nil {
		x.wanted = min(operator.Whole(x.s.wanted(&x.t.env, x.input)), math.MaxInt32)
		if x.s.NeedsTies {
			x.wanted++
		}
		if request.Limit = max(x.wanted, 1); x.s.fetch.filter != nil {
			request.Limit *= pageGrowth
		}
	}
	if len(x.scorers) > 0 {
		request.Scorer = &x.scorers[0]
	}
	for i, link := range x.s.Links {
		if request.Query = queries[i]; !x.t.Hidden[link.Collection.Name] {
			x.cursors = append(x.cursors, hitCursor{Link: link, request: request})
		}
	}
	if err := x.t.check(); err != nil || len(x.cursors) == 0 {
		return err
	}
	return x.resolve()
}

// resolve completes the queries by the terms that the caller may see, and makes the links score as one collection does. Each link counts
// the terms of all queries, which differ if the indexes do. One round of statistics serves both ends, unless a word is rare or unknown.
func (x *textSearch) resolve() error {
	request := x.cursors[0].request
	probes := request.Query.Probes()
	if len(probes) == 0 && len(x.cursors) == 1 {
		return nil
	}
	queries := []*search.Query{request.Query}
	for i := 1; i < len(x.cursors); i++ {
		own := &x.cursors[i].request
		if at := slices.IndexFunc(queries, func(q *search.Query) bool { return reflect.DeepEqual(q, own.Query) }); at >= 0 {
			own.Query = queries[at]
		} else {
			queries, probes = append(queries, own.Query), append(probes, own.Query.Probes()...)
		}
	}
	for {
		statistics, err := x.sumStatistics(request, queries, probes)
		if err != nil {
			return err
		}
		again, err := searchexpr.Resolve(queries, statistics)
		if x.t.fail(err); !again {
			return x.t.check()
		}
		probes = (&search.Query{Op: search.Or, Children: queries}).Probes()
	}
}

// sumStatistics counts the probes in all links. If the queries need statistics, it counts those too, and gives them to the cursors.
func (x *textSearch) sumStatistics(request rows.TextSearch, queries, probes []*search.Query) (search.Statistics, error) {
	request.Query = &search.Query{Op: search.Or, Children: queries}
	needed := request.NeedsStatistics()
	if request.Query.Children = probes; needed {
		request.Query.Children = slices.Concat(probes, queries)
	}
	sum := search.Statistics{}
	for i := 0; i < len(x.cursors) && len(request.Query.Children) > 0; i++ {
		c := &x.cursors[i]
		part, err := x.searcher.TermStatistics(c.Collection, c.Index, request)
		if err != nil {
			return nil, err
		}
		if sum.Add(part); needed {
			c.request.Statistics = sum
		}
	}
	return sum, nil
}

// nextCursor returns the cursor that has the next hit, or nil.
func (x *textSearch) nextCursor() (best *hitCursor, _ error) {
	for i := range x.cursors {
		c := &x.cursors[i]
		for c.at == len(c.page) && !c.last {
			if err := x.load(c); err != nil {
				return nil, err
			}
		}
		if c.at < len(c.page) && (best == nil || c.page[c.at].Score > best.page[best.at].Score) {
			if best = c; !x.s.Ranked {
				break
			}
		}
	}
	if best == nil {
		x.cursors = x.cursors[:0]
	}
	return best, nil
}

// load reads the next page of a link.
func (x *textSearch) load(c *hitCursor) (err error) {
	if len(c.page) > 0 {
		c.request.After, c.request.Limit = &c.page[len(c.page)-1], c.request.Limit*pageGrowth
	}
	c.request.Limit = min(c.request.Limit, x.t.maxHits(len(x.cursors)*max(len(x.scorers), 1)))
	if c.page, err = x.searcher.Search(c.Collection, c.Index, c.request); err != nil {
		return err
	}
	c.at, c.last, c.others = min(c.skip, len(c.page)), len(c.page) < c.request.Limit, c.others[:0]
	c.skip, c.read = c.skip-c.at, c.read+len(c.page)
	for i := 1; i < len(x.scorers) && !x.counting; i++ {
		request := c.request
		request.Scorer = &x.scorers[i]
		page, err := x.searcher.Search(c.Collection, c.Index, request)
		if err != nil {
			return err
		}
		if len(page) != len(c.page) {
			return internal("two scorers of a search have found %d and %d documents", len(c.page), len(page))
		}
		c.others = append(c.others, page)
	}
	before := c.bytes
	c.bytes = pageBytes(c.page) * (1 + len(c.others))
	return x.hold(c.bytes - before)
}

func pageBytes(page []search.Hit) (bytes int) {
	for _, hit := range page {
		bytes += hitBytes + len(hit.Key)
	}
	return bytes
}

func (x *textSearch) reset() {
	x.cursors, x.wanted, x.emitted, x.counting = x.cursors[:0], -1, 0, false
	x.hitReader.reset()
}
