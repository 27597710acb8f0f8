package vectors

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	exactVectors = 2000 // up to this many, a search is exact
	// minNeighbours is the least number that a probe looks for. Fewer would say too little about when to stop.
	minNeighbours = 10
)

// Request is a search for the nearest vectors.
type Request struct {
	Vector []float64
	Limit  int
	Probes int                   // the least number of clusters to visit; above 1, it replaces the automatic margin of safety
	Accept func(key []byte) bool // a cheap filter, which must not change the key; nil accepts all
	// Exact returns the score of the indexed vector from its document. A key that it does not find is skipped.
	Exact     func(key string) (score float64, found bool, err error)
	Interrupt func() error // its error ends the search; may be nil
}

// Nearest returns about the nearest vectors, or exactly those with search.AllProbes, ordered by search.CompareRank.
// It returns fewer than the limit only if there are no more.
func (x Index) Nearest(r kv.Reader, q Request) ([]search.Hit, error) {
	if err := x.Definition.Validate(q.Vector); err != nil {
		return nil, err
	}
	s, err := x.open(r)
	if err != nil {
		return nil, err
	}
	live := 0
	for _, p := range s.pages {
		live += p.live
	}
	if q.Limit = min(q.Limit, live); q.Limit <= 0 {
		return nil, nil
	}
	if q.Interrupt == nil {
		q.Interrupt = func() error { return nil }
	}
	q.Probes = cmp.Or(q.Probes, x.Definition.Probes)
	scores, pool := map[string]float64{}, x.probes()
	p := pool.Get().(*probe)
	defer p.release(pool)
	for k := max(q.Limit, minNeighbours); ; k *= 4 {
		p.start(s, q, k, live <= exactVectors || q.Probes == search.AllProbes)
		if err := p.run(); err != nil {
			return nil, err
		}
		// Missing documents may have displaced others, which a wider probe then finds.
		hits, missing, err := p.rescore(scores)
		if err != nil || !p.best.full() || missing <= k-q.Limit {
			return hits, err
		}
	}
}

// rescore reads the documents of the candidates that may be among the best. scores keeps what was read, with NaN for a missing document.
// It reads every hit, because the margins of the estimates are statistical and could put two hits in the wrong order.
func (p *probe) rescore(scores map[string]float64) (hits []search.Hit, missing int, err error) {
	p.dropDistantCandidates()
	slices.SortFunc(p.candidates, func(a, b candidate) int { return cmp.Compare(a.bound, b.bound) })
	best := newTopK(p.Limit)
	hits = make([]search.Hit, 0, min(len(p.candidates), 2*p.Limit))
	copies, lastBound := 0, float32(0) // the run of hits with equal bounds and scores, which are taken for copies of one vector
	for _, c := range p.candidates {
		if c.bound > best.threshold {
			break
		}
		if !p.exhaustive && copies >= p.best.k && c.bound == lastBound {
			continue
		}
		key := string(c.key)
		score, known := scores[key]
		if !known {
			if score, err = p.readScore(key); err != nil {
				return nil, 0, err
			}
			scores[key] = score
		}
		if math.IsNaN(score) {
			missing++
			continue
		}
		if copies > 0 && (c.bound != lastBound || score != hits[len(hits)-1].Score) {
			copies = 0
		}
		hits, copies, lastBound = append(hits, search.Hit{Key: key, Score: score}), copies+1, c.bound
		best.offer(distanceOf(p.stored.Definition.Metric, score), 0)
	}
	slices.SortFunc(hits, search.CompareRank)
	return hits[:min(len(hits), p.Limit)], missing, nil
}

func (q *Request) readScore(key string) (float64, error) {
	if err := q.Interrupt(); err != nil {
		return 0, err
	}
	score, found, err := q.Exact(key)
	if !found {
		return math.NaN(), err
	}
	return score, err
}

// distanceOf converts a score to a distance of the estimator.
func distanceOf(metric search.Metric, score float64) float32 {
	switch metric {
	case search.Cosine:
		return float32(2 - 2*score)
	case search.L2:
		return float32(score * score)
	}
	return float32(-score)
}
