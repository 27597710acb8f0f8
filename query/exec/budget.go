package exec

import (
	"cmp"
	"math"

	"github.com/selvedge-db/selvedge/query/exec/spill"
)

// Operators spill once the run holds so many shares of its work memory. The rest is for what cannot spill, and for operators that
// begin later, each of which may hold one share in any case.
const (
	allShares   = 32
	spillShares = 16
	// lateShares applies to a hash join and a sort with a limit, which do far more work on disk than in memory.
	lateShares = 24
)

// share is in bytes.
func (s *shared) share() int64 {
	return max(1, cmp.Or(s.WorkMemory, s.Memory, math.MaxInt64)/allShares)
}

// mustSpill reports whether an operator that holds so many bytes must spill instead of taking more. A run that has begun to spill
// cannot return to memory, so it begins only if the disk can take what memory could, twice over for a merge.
func (s *shared) mustSpill(held, more, shares int64) bool {
	share := s.share()
	return held+more > share && s.used.Load()+more > shares*share && s.space.Available(2*s.Memory)
}

// MustSpill reports whether a caller that holds so many bytes of the result (see Hold) should put further ones on disk.
func (r *Run) MustSpill(held, more int64) bool { return r.mustSpill(held, more, spillShares) }

// Spilled returns the bytes that the operators have written to disk so far.
func (r *Run) Spilled() spill.Counts { return r.space.Written() }

// budget implements spill.Budget.
type budget struct{ t *task }

func (b budget) Share() int64                    { return b.t.share() }
func (b budget) MustSpill(held, more int64) bool { return b.t.mustSpill(held, more, spillShares) }
func (b budget) Grow(bytes int64) error          { return b.t.grow(bytes) }
func (b budget) Shrink(bytes int64)              { b.t.shrink(bytes) }
func (b budget) Step() error                     { return b.t.step() }
