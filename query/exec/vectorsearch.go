package exec

import (
	"math"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// vectorStep is a search with plan.Nearest. It has at most one input row.
type vectorStep struct {
	*hitStep
	searchexpr.Link
	scoreSlot        int
	cutoff           closure.Test
	filterReadsScore bool
}

func (s *scope) vectorSearch(base *hitStep) (_ step, err error) {
	score := base.Scores[0].Var
	out := &vectorStep{hitStep: base, Link: base.Links[0], scoreSlot: s.slot(score), filterReadsScore: ast.CountUses(base.Fetch.Filter, score) > 0}
	if base.Nearest.Cutoff != nil {
		out.cutoff, err = s.expr.Test(base.Nearest.Cutoff)
	}
	return out, err
}

func (s *vectorStep) open(t *task, f *frame) (source, error) {
	out := &vectorSearch{s: s, frame: f}
	return out, out.open(s.hitStep, t, f)
}

// vectorSearch asks the index for more and more hits until enough rows have passed the filters above it. If too few do, it scans the
// collection. A later page may have nearer hits than an earlier one, so the sort above orders the rows.
type vectorSearch struct {
	hitReader
	s              *vectorStep
	frame          *frame
	request        rows.VectorSearch
	page           []search.Hit
	at             int
	seen           map[string]bool // the keys of earlier pages
	wanted         int
	worst          float64     // the lowest score that was emitted
	scan           rows.Cursor // nil while the index is used
	vector         []float64   // of the scanned document
	started, ended bool
}

func (x *vectorSearch) next() (*block, error) {
	if !x.started {
		if err := x.start(); err != nil {
			return nil, err
		}
	}
	missing := x.wanted - x.frame.sortedRows
	for x.out.begin(x.s.fetch.width); !x.ended && !x.out.full(); {
		var err error
		switch {
		case x.scan != nil:
			err = x.compareNext()
		case x.out.n > 0 && (x.out.n == missing || x.at == len(x.page)): // the filters above decide whether more is needed
			return x.out.done()
		case x.at < len(x.page):
			err = x.emit(missing <= 0)
		case len(x.page) < x.request.Limit || missing <= 0 && !x.s.Nearest.Ties:
			x.ended = true
		default:
			err = x.load()
		}
		if err != nil {
			return nil, err
		}
	}
	return x.out.done()
}

func (x *vectorSearch) start() (err error) {
	var ok bool
	x.input, ok, err = x.row()
	if x.started, x.ended = true, !ok || x.t.Hidden[x.s.Collection.Name]; x.ended {
		return err
	}
	x.frame.sortedRows, x.worst = 0, math.Inf(1)
	x.wanted = min(operator.Whole(x.s.wanted(&x.t.env, x.input)), math.MaxInt32)
	x.request = rows.VectorSearch{Probes: x.s.Nearest.Probes, Interrupt: x.t.interrupt}
	x.request.Vector, err = x.s.Index.Vector.Vector(nil, x.s.operands[0](&x.t.env, x.input))
	x.t.fail(err)
	return x.t.failed
}

// load asks for enough hits to fill the limit twice, if as many pass as have so far.
func (x *vectorSearch) load() (err error) {
	if len(x.page) > 0 {
		x.request.Limit *= min(max(2*x.wanted/max(x.frame.sortedRows, 1), pageGrowth), pageGrowth*pageGrowth)
	} else if x.request.Limit = x.wanted; x.s.Nearest.Ties || x.s.fetch.filter != nil {
		x.request.Limit = 2*x.wanted + 1
	}
	for _, hit := range x.page {
		if x.seen == nil {
			x.seen = map[string]bool{}
		}
		x.seen[hit.Key] = true
	}
	if x.request.Limit > min(x.s.Nearest.MaxHits, x.t.maxHits(1)) {
		x.scan, err = x.t.Snapshot.Documents(x.s.Collection, rows.Bounds{})
		return err
	}
	if x.page, err = x.searcher.Nearest(x.s.Collection, x.s.Index, x.request); err != nil {
		return err
	}
	x.at = 0
	return x.hold(pageBytes(x.page))
}

// emit takes the next hit. Once the limit is filled, only a hit that can displace a row matters.
func (x *vectorSearch) emit(filled bool) error {
	hit := x.page[x.at]
	x.at++
	if x.ended = filled && (hit.Score < x.worst || hit.Score == x.worst && !x.s.Nearest.Ties); x.ended || x.seen[hit.Key] {
		return nil
	}
	row := x.out.add(x.input)
	row[x.s.scoreSlot] = fn.NearnessOf(x.s.Index.Vector.Metric, hit.Score)
	if x.ended = x.s.cutoff != nil && !x.t.passes(x.s.cutoff, row); x.ended {
		x.out.drop()
		return x.t.failed
	}
	passed, err := x.read(x.s.Collection, hit.Key)
	if passed {
		x.worst = min(x.worst, hit.Score)
	}
	return err
}

// compareNext scores the next document of the scan. It filters first if it can, because parsing a vector costs more.
func (x *vectorSearch) compareNext() error {
	if x.ended = !x.scan.Next(); x.ended {
		return x.scan.Err()
	}
	x.t.stats.ScannedFull++
	doc, index := x.scan.Row(), x.s.Index.Vector
	if x.seen[string(doc.Key)] {
		return x.t.step()
	}
	row := x.out.add(x.input)
	if !x.s.filterReadsScore && !x.complete(doc) {
		return x.t.step()
	}
	var ok bool
	if x.vector, ok = index.Extract(x.vector, doc.Text); !ok {
		x.out.drop()
		return x.t.step()
	}
	if row[x.s.scoreSlot] = fn.NearnessOf(index.Metric, index.Metric.Score(x.vector, x.request.Vector)); x.s.filterReadsScore {
		x.complete(doc)
	}
	return x.t.step()
}

func (x *vectorSearch) closeScan() {
	if x.scan != nil {
		x.t.fail(x.scan.Close())
		x.scan = nil
	}
}

func (x *vectorSearch) reset() {
	x.closeScan()
	x.page, x.at, x.seen, x.started = nil, 0, nil, false
	x.hitReader.reset()
}

func (x *vectorSearch) close() {
	x.closeScan()
	x.hitReader.close()
}
