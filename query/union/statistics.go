package union

import (
	"cmp"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/rows"
)

// Count implements rows.Statistics.
func (s *Snapshot) Count(c *rows.Collection) (total int64, err error) {
	if c.Placement == nil {
		return s.Snapshot.Count(c)
	}
	parts, err := s.allParts(s.table(c))
	for _, p := range parts {
		n, err := p.Count(p.collection)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, err
}

// Within implements rows.Statistics.
func (s *Snapshot) Within(c *rows.Collection, x *rows.Index, b rows.Bounds, limit int) (int, error) {
	entries, err := s.Entries(c, x, b)
	if err != nil {
		return 0, err
	}
	return countUpTo(entries, limit)
}

func countUpTo(c cursor, limit int) (n int, err error) {
	for n < limit && c.Next() {
		n++
	}
	return n, cmp.Or(c.Err(), c.Close())
}

// Split implements rows.Statistics. It cuts between scopes, and within them if they are few.
func (s *Snapshot) Split(c *rows.Collection, wanted int) (cuts [][]byte, err error) {
	if c.Placement == nil {
		return s.Snapshot.Split(c, wanted)
	}
	parts, err := s.allParts(s.table(c))
	for i, p := range parts {
		if i > 0 && i*wanted/len(parts) > (i-1)*wanted/len(parts) {
			cuts = append(cuts, []byte(p.prefix))
		}
		inner, err := p.Split(p.collection, max(1, wanted/len(parts)))
		if err != nil {
			return nil, err
		}
		cuts = append(cuts, inner...)
	}
	return cuts, err
}

// Estimates returns statistics for the planner. They are extrapolated from the regions on this machine, so planning asks nobody.
func (s *Snapshot) Estimates() rows.Statistics { return estimates{estimatesOf(s.Snapshot), s} }

func estimatesOf(s rows.Snapshot) rows.Statistics {
	if e, ok := s.(interface{ Estimates() rows.Statistics }); ok {
		return e.Estimates()
	}
	return s
}

type estimates struct {
	rows.Statistics
	union *Snapshot
}

var errNoEstimate = errors.New("this machine has no rows of the collection to estimate from")

// sample visits the local parts of a collection, and returns the factor from their sum to that of all parts.
func (e estimates) sample(c *rows.Collection, visit func(rows.Statistics, *rows.Collection) error) (factor float64, err error) {
	scopes, err := e.union.table(c).scopes()
	sampled := 0
	for _, scope := range scopes {
		snapshot := e.union.source.Sample(scope)
		if p := partOf(snapshot, scope, c.Name); p != nil && visit(estimatesOf(snapshot), p.collection) == nil {
			sampled++
		}
		if snapshot != nil {
			_ = snapshot.Close() // it was only read
		}
	}
	if sampled == 0 {
		return 0, errNoEstimate
	}
	return float64(len(scopes)) / float64(sampled), err
}

// guessedRows stands for the size of a collection of which this machine has no part.
const guessedRows = 1000

// Count implements rows.Statistics.
func (e estimates) Count(c *rows.Collection) (total int64, err error) {
	if c.Placement == nil {
		return e.Statistics.Count(c)
	}
	factor, err := e.sample(c, func(s rows.Statistics, own *rows.Collection) error {
		n, err := s.Count(own)
		total += n
		return err
	})
	if err != nil || total == 0 && factor > 1 {
		return guessedRows, nil
	}
	return int64(float64(total) * factor), nil
}

// Distinct implements rows.Statistics. Values that repeat within a scope are taken to occur in the others too.
func (e estimates) Distinct(c *rows.Collection, x *rows.Index) (total []float64, err error) {
	if c.Placement == nil {
		return e.Statistics.Distinct(c, x)
	}
	factor, err := e.sample(c, func(s rows.Statistics, own *rows.Collection) error {
		index, err := MatchIndex(own, x)
		if err != nil {
			return err
		}
		count, _ := s.Count(own) // Distinct fails too
		distinct, err := s.Distinct(own, index)
		for i, n := range distinct {
			switch {
			case i == len(total):
				total = append(total, n)
			case 2*n > float64(count) || len(x.Fields) > 0 && x.Fields[0].Path.String() == placingField(c):
				total[i] += n
			default:
				total[i] = max(total[i], n)
			}
		}
		return err
	})
	for i := range total {
		total[i] *= factor
	}
	return total, err
}

// Within implements rows.Statistics.
func (e estimates) Within(c *rows.Collection, x *rows.Index, b rows.Bounds, limit int) (total int, err error) {
	if c.Placement == nil {
		return e.Statistics.Within(c, x, b, limit)
	}
	factor, err := e.sample(c, func(s rows.Statistics, own *rows.Collection) error {
		index, err := MatchIndex(own, x)
		if err != nil || total >= limit {
			return err
		}
		n, err := s.Within(own, index, b, limit-total)
		total += n
		return err
	})
	return min(limit, int(math.Ceil(float64(total)*factor))), err
}
