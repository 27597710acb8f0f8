package rediskey

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Never is the expiry that PERSIST and a plain SET write. It beats all others, and does not show.
const Never = math.MaxInt64

// Change is all that one transaction does to one document. Its parts take effect in the order of the fields.
type Change struct {
	Names            // empty unless it HasNames
	Clear       bool // removes the values and increments that the transaction had seen
	ClearExpiry bool // the same for expiries
	HasValue    bool // needs Clear
	Value       string
	Condition   Condition // of Value
	Increment   string    // a decimal, or empty
	ExpiresMs   int64     // 0 for none; needs ClearExpiry
	// Restarts is set in the change of a key's own document if the transaction has removed the key only because it had expired.
	Restarts bool
	// Exclusive marks what only one caller should achieve: a value of SET NX, or the removal of a pop. For a pop, Names and Value
	// describe the element.
	Exclusive bool
	// Decided is set in one change of a key that a script, or an EXEC that had watched it, has changed. A removal then names the key.
	Decided bool
}

// Removal returns the change that takes all that its transaction had seen.
func Removal() Change { return Change{Clear: true, ClearExpiry: true} }

// Writes reports whether the change does more than remove.
func (c *Change) Writes() bool { return c.HasValue || c.Increment != "" || c.ExpiresMs != 0 }

// HasNames reports whether the change says which key it is about.
func (c *Change) HasNames() bool { return c.Writes() || c.Exclusive || c.Decided }

// Replacement returns what a document shows after the change, if the change leaves nothing of what it has seen. Where it has seen
// everything, the state is then Uniform.
func (c *Change) Replacement() (_ Content, ok bool) {
	content := Content{Names: c.Names, HasValue: true, Value: c.Value}
	if c.ExpiresMs != Never {
		content.ExpiresMs = c.ExpiresMs
	}
	return content, c.Clear && c.HasValue && c.Condition == Always && c.Increment == "" &&
		(c.ExpiresMs != 0) == (c.Type == String) && (c.ClearExpiry || c.Type != String)
}

// State is the merge state of one document. A zero stamp is folded: every change that can still arrive has seen it.
type State struct {
	Names
	Values   []Value
	Sums     []Sum
	Expiries []Expiry
}

// Value is a value that no later change has seen.
type Value struct {
	Stamp     clock.Stamp
	Text      string
	Condition Condition
}

// Sum adds up the increments of one origin from a time on.
type Sum struct {
	Stamp  clock.Stamp // of the last increment
	From   clock.Time
	Amount string
}

// Expiry is an expiry that no later change has seen.
type Expiry struct {
	Stamp clock.Stamp
	AtMs  int64
}

// History is what the transaction of a change had seen.
type History interface {
	// SeenUpTo returns the time up to which it had seen the log of an origin.
	SeenUpTo(clock.Origin) clock.Time
	// Increments adds up the document's increments in the log of an origin, after a time.
	Increments(o clock.Origin, after clock.Time) (string, error)
}

// Loss is a write that does not show because of a concurrent one.
type Loss struct{ Kept, Lost Value }

// Merge applies a change. After an error the state is of no use.
func (s *State) Merge(stamp clock.Stamp, c *Change, h History) ([]Loss, error) {
	seen := func(t clock.Stamp) bool { return t.Time <= h.SeenUpTo(t.Origin) }
	if c.Writes() {
		s.Names = c.Names
	}
	if c.ClearExpiry {
		s.Expiries = slices.DeleteFunc(s.Expiries, func(e Expiry) bool { return seen(e.Stamp) })
	}
	if c.ExpiresMs != 0 {
		s.Expiries = append(s.Expiries, Expiry{stamp, c.ExpiresMs})
	}
	if c.Clear {
		s.Values = slices.DeleteFunc(s.Values, func(v Value) bool { return seen(v.Stamp) })
		if err := s.clearSums(h); err != nil {
			return nil, err
		}
	}
	var losses []Loss
	if c.HasValue {
		losses = s.addValue(Value{stamp, c.Value, c.Condition})
	}
	if c.Increment != "" {
		s.AddSum(Sum{stamp, stamp.Time, c.Increment})
	}
	if winner, ok := s.Winner(); ok && (c.Increment != "" || winner.Stamp == stamp) && len(s.Sums) > 0 && !IsNumber(winner.Text) {
		for _, sum := range s.Sums {
			if winner.Stamp == stamp || sum.Stamp == stamp {
				losses = append(losses, Loss{Kept: winner, Lost: Value{Stamp: sum.Stamp, Text: sum.Amount}})
			}
		}
	}
	return losses, nil
}

// clearSums takes away the increments that were seen. Where that is a part of a sum, the log knows the rest.
func (s *State) clearSums(h History) (err error) {
	kept := s.Sums[:0]
	for _, sum := range s.Sums {
		upTo := h.SeenUpTo(sum.Stamp.Origin)
		if sum.Stamp.Time <= upTo {
			continue
		}
		if sum.From <= upTo {
			if sum.Amount, err = h.Increments(sum.Stamp.Origin, upTo); err != nil {
				return err
			}
			sum.From = upTo.Next()
		}
		kept = append(kept, sum)
	}
	s.Sums = kept
	return nil
}

// AddSum adds later increments to those of their origin.
func (s *State) AddSum(later Sum) {
	for i := range s.Sums {
		if sum := &s.Sums[i]; sum.Stamp.Origin == later.Stamp.Origin {
			sum.Stamp, sum.Amount = later.Stamp, Add(sum.Amount, later.Amount)
			return
		}
	}
	s.Sums = append(s.Sums, later)
}

// expiresMs returns the longest expiry, or 0.
func (s *State) expiresMs() int64 {
	if len(s.Expiries) == 0 {
		return 0
	}
	if at := slices.MaxFunc(s.Expiries, func(a, b Expiry) int { return cmp.Compare(a.AtMs, b.AtMs) }).AtMs; at != Never {
		return at
	}
	return 0
}

// Exists reports whether there is a document. That of a container stays after PERSIST, so that salvage can tell that it has happened.
func (s *State) Exists() bool { return len(s.Values)+len(s.Sums)+len(s.Expiries) > 0 }

// Content returns what the document shows.
func (s *State) Content() Content {
	winner, hasValue := s.Winner()
	c := Content{Names: s.Names, HasValue: hasValue || len(s.Sums) > 0, Value: winner.Text, ExpiresMs: s.expiresMs()}
	if len(s.Sums) == 0 || hasValue && !IsNumber(c.Value) {
		return c
	}
	c.Value = cmp.Or(c.Value, "0")
	for _, sum := range s.Sums {
		c.Value = Add(c.Value, sum.Amount)
	}
	return c
}

// EachStamp reports whether f is true of all stamps.
func (s *State) EachStamp(f func(clock.Stamp) bool) bool {
	return !slices.ContainsFunc(s.Values, func(v Value) bool { return !f(v.Stamp) }) &&
		!slices.ContainsFunc(s.Sums, func(sum Sum) bool { return !f(sum.Stamp) }) &&
		!slices.ContainsFunc(s.Expiries, func(e Expiry) bool { return !f(e.Stamp) })
}

// Uniform returns the state in which one transaction has written all of a content. A key without an expiry is that of a plain SET, or of PERSIST.
func Uniform(c Content, stamp clock.Stamp) *State {
	s := &State{Names: c.Names}
	if c.HasValue {
		s.Values = []Value{{Stamp: stamp, Text: c.Value}}
	}
	if c.Type == String {
		s.Expiries = []Expiry{{stamp, cmp.Or(c.ExpiresMs, Never)}}
	}
	return s
}

// IsUniform reports whether Uniform gives this state for the stamp, or for the folded stamp.
func (s *State) IsUniform(stamp clock.Stamp) bool {
	if !s.Exists() || len(s.Sums) > 0 || len(s.Values) > 1 || len(s.Expiries) > 1 || (len(s.Expiries) == 1) != (s.Type == String) ||
		slices.ContainsFunc(s.Values, Value.isConditional) {
		return false
	}
	return s.EachStamp(func(t clock.Stamp) bool { return t == stamp }) || s.EachStamp(clock.Stamp.IsZero)
}

// HasSeenContent reports whether a removal that has seen a vector takes a value or an increment.
func (s *State) HasSeenContent(seen clock.Vector) bool {
	return slices.ContainsFunc(s.Values, func(v Value) bool { return v.Stamp.Time <= seen.At(v.Stamp.Origin) }) ||
		slices.ContainsFunc(s.Sums, func(sum Sum) bool { return sum.From <= seen.At(sum.Stamp.Origin) })
}

// HasUnseenExtension reports whether an expiry that a vector does not cover lies after a time.
func (s *State) HasUnseenExtension(seen clock.Vector, afterMs int64) bool {
	return slices.ContainsFunc(s.Expiries, func(e Expiry) bool { return e.AtMs > afterMs && e.Stamp.Time > seen.At(e.Stamp.Origin) })
}
