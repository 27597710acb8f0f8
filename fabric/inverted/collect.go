package inverted

import (
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// Scratch keeps the buffers of searches for the next ones. The zero value is ready, and safe for concurrent use.
type Scratch struct{ pool sync.Pool }

// Search returns one page of hits. The caller applies the request's Visible, with Restrict.
func (s Set) Search(store Store, request rows.TextSearch, scratch *Scratch) ([]search.Hit, error) {
	e, _ := scratch.pool.Get().(*evaluator)
	if e == nil {
		e = &evaluator{}
	}
	defer func() {
		e.reader, e.set, e.segment = reader{}, Set{}, nil
		scratch.pool.Put(e)
	}()
	e.Store, e.set = store, s
	root, collect := e.compile(request.Query, request.Scorer, request.Statistics), e.firstByKey
	if request.Ranked {
		collect = e.best
	}
	hits := collect(s.parts, root, request.After, request.Limit)
	if e.err != nil {
		return nil, e.err
	}
	detachKeys(hits)
	return hits, nil
}

// detachKeys copies the keys into one allocation, so that the hits keep no pages in memory.
func detachKeys(hits []search.Hit) {
	size := 0
	for _, hit := range hits {
		size += len(hit.Key)
	}
	var keys strings.Builder
	keys.Grow(size)
	for i, hit := range hits {
		keys.WriteString(hit.Key)
		hits[i].Key = keys.String()[keys.Len()-len(hit.Key):]
	}
}

// firstByKey returns a page of matches in the order of keys.
func (e *evaluator) firstByKey(parts []*part, root *node, after *search.Hit, limit int) (hits []search.Hit) {
	last := "" // no higher key can be on the page; empty until it is full
	trim := func() {
		slices.SortFunc(hits, func(a, b search.Hit) int { return strings.Compare(a.Key, b.Key) })
		if len(hits) >= limit {
			hits, last = hits[:limit], hits[limit-1].Key
		}
	}
	for i, p := range parts {
		if h := e.header(p.segment); after != nil && h.lastKey <= after.Key || last != "" && h.firstKeys[0] > last {
			continue
		}
		keys, first, room := e.keys(p.segment), uint32(0), limit
		if after != nil {
			first = keys.firstAfter(after.Key)
		}
		e.part, e.segment = i, p.segment
		found := e.matchesIn(p, root)
		for doc := range found.docs.all {
			if doc < first {
				continue
			}
			key := keys.key(doc)
			if room--; room < 0 || last != "" && key > last {
				break
			}
			hits = append(hits, search.Hit{Key: key, Score: found.scores[doc]})
		}
		if len(hits)/2 >= limit || last == "" && len(hits) >= limit {
			trim()
		}
	}
	trim()
	return hits
}

// matchesIn evaluates a query in the current segment. The result is valid until the next call.
func (e *evaluator) matchesIn(p *part, root *node) *matches {
	found := e.push()
	defer e.pop()
	e.evaluate(root, p.live, found)
	return found
}
