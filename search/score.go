package search

import (
	"cmp"
	"math"
	"strings"
)

// The default parameters of BM25.
const (
	DefaultK = 1.2
	DefaultB = 0.75
)

// Scorer is a ranking function: BM25, unless TFIDF is set.
type Scorer struct {
	K, B      float64
	TFIDF     bool
	Normalize bool // TFIDF is divided by the root of the field's length
}

// Weight scores one term.
type Weight struct {
	factor, constant, perTerm float64
	tfidf, normalize          bool
}

// Weight prepares the scores of a term that is in some documents of a field.
func (s *Scorer) Weight(field *FieldStatistics, documents int64) Weight {
	all, n := float64(max(field.Documents, documents, 1)), float64(documents)
	if s.TFIDF {
		return Weight{factor: math.Log1p((all + 1) / (n + 1)), tfidf: true, normalize: s.Normalize}
	}
	meanLength := float64(max(field.Length, 1)) / all
	return Weight{factor: inverseFrequency(all, n) * (s.K + 1), constant: s.K * (1 - s.B), perTerm: s.K * s.B / meanLength}
}

func inverseFrequency(all, n float64) float64 { return math.Log1p((all - n + 0.5) / (n + 0.5)) }

// Score returns the score of a term that occurs frequency times among length terms.
func (w *Weight) Score(frequency, length uint32) float64 {
	f := float64(frequency)
	if !w.tfidf {
		return w.factor * f / (f + w.constant + float64(w.perTerm*float64(length))) // the conversion prevents a fused multiply-add
	}
	if w.normalize {
		f /= float64(length)
	}
	return float64(w.factor * math.Sqrt(f))
}

// CompareRank orders hits by descending score, and then by key.
func CompareRank(a, b Hit) int {
	if a.Score != b.Score {
		return cmp.Compare(b.Score, a.Score)
	}
	return strings.Compare(a.Key, b.Key)
}
