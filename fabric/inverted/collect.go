package inverted

import (
	"cmp"
	"math"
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
		e.reader, e.segment = reader{buffer: e.buffer}, nil
		scratch.pool.Put(e)
	}()
	if e.Store = store; request.Statistics == nil {
		request.Statistics = search.Statistics{}
		s.count(&e.reader, request.Query, request.Scorer != nil, request.Statistics)
	}
	root, c := compile(request.Query, request.Scorer, request.Statistics), collector{evaluator: e, request: request}
	for _, p := range s.parts {
		if e.segment = p.segment; !request.Ranked && c.isOutsidePage() {
			continue
		}
		found := e.push()
		if e.evaluate(root, p.live, found); request.Ranked {
			c.addBest(found)
		} else {
			c.addFirst(found)
		}
		if e.pop(); len(c.hits)/2 >= request.Limit || c.worst == nil && len(c.hits) >= request.Limit {
			c.trim()
		}
	}
	if e.err != nil {
		return nil, e.err
	}
	c.trim()
	for i := range c.hits {
		c.hits[i].Key = strings.Clone(c.hits[i].Key)
	}
	return c.hits, nil
}

// collector gathers one page from the matches of all segments.
type collector struct {
	*evaluator
	request rows.TextSearch
	hits    []search.Hit
	worst   *search.Hit // no later hit can be on the page; nil until it is full
}

type candidate struct {
	doc   uint32
	score float64
}

func (c *collector) trim() {
	if c.request.Ranked {
		slices.SortFunc(c.hits, search.CompareRank)
	} else {
		slices.SortFunc(c.hits, func(a, b search.Hit) int { return strings.Compare(a.Key, b.Key) })
	}
	if limit := c.request.Limit; len(c.hits) >= limit {
		worst := c.hits[limit-1]
		c.hits, c.worst = c.hits[:limit], &worst
	}
}

// isOutsidePage reports whether the current segment has no key of a page in key order.
func (c *collector) isOutsidePage() bool {
	h, after := c.header(c.segment), c.request.After
	return after != nil && h.lastKey <= after.Key || c.worst != nil && h.firstKeys[0] > c.worst.Key
}

func (c *collector) addFirst(found *matches) {
	keys, first, room := c.keys(c.segment), uint32(0), c.request.Limit
	if after := c.request.After; after != nil {
		first = keys.firstAfter(after.Key)
	}
	for doc := range found.docs.all {
		if doc < first {
			continue
		}
		key := keys.key(doc)
		if room--; room < 0 || c.worst != nil && key > c.worst.Key {
			return
		}
		c.hits = append(c.hits, search.Hit{Key: key, Score: found.scores[doc]})
	}
}

// addBest reads only the keys of the segment's best matches. Numbers order as keys do, so they break ties until then.
func (c *collector) addBest(found *matches) {
	keys, limit, best := c.keys(c.segment), c.request.Limit, c.candidates[:0]
	floor, ceiling, firstAtCeiling := math.Inf(-1), math.Inf(1), uint32(0)
	if c.worst != nil {
		floor = c.worst.Score
	}
	if after := c.request.After; after != nil {
		ceiling, firstAtCeiling = after.Score, keys.firstAfter(after.Key)
	}
	cut := func() {
		slices.SortFunc(best, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.score, a.score), int(a.doc)-int(b.doc)) })
		best, floor = best[:limit], math.Nextafter(best[limit-1].score, math.Inf(1))
	}
	for doc := range found.docs.all {
		if score := found.scores[doc]; score >= floor && (score < ceiling || score == ceiling && doc >= firstAtCeiling) {
			if best = append(best, candidate{doc, score}); len(best)/2 >= limit {
				cut()
			}
		}
	}
	if len(best) > limit {
		cut()
	}
	for _, b := range best {
		c.hits = append(c.hits, search.Hit{Key: keys.key(b.doc), Score: b.score})
	}
	c.candidates = best
}
