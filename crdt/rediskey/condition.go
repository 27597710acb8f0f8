package rediskey

import (
	"slices"
	"strconv"
)

// Condition is the option GT or LT of ZADD. It stays with the score, because it also applies to concurrent scores. The numbers are
// stored and sent.
type Condition uint8

// The conditions.
const (
	Always Condition = iota
	IfGreater
	IfLess
)

// Allows reports whether a value with this condition replaces another.
func (c Condition) Allows(next, old string) bool {
	if c == Always {
		return true
	}
	a, _ := strconv.ParseFloat(next, 64) // a sum beyond the range counts as infinite
	b, _ := strconv.ParseFloat(old, 64)
	return c == IfGreater && a > b || c == IfLess && a < b
}

func (v Value) isConditional() bool { return v.Condition != Always }

func compareStamps(a, b Value) int { return a.Stamp.Compare(b.Stamp) }

// Winner returns the value that shows. That is the result of running the concurrent writes in one order: first those without a
// condition, then the others, and each group by its stamps.
func (s *State) Winner() (Value, bool) {
	if len(s.Values) == 0 {
		return Value{}, false
	}
	if len(s.Values) == 1 || !slices.ContainsFunc(s.Values, Value.isConditional) {
		return slices.MaxFunc(s.Values, compareStamps), true
	}
	var winner Value
	found, ordered := false, slices.SortedFunc(slices.Values(s.Values), compareStamps)
	for _, conditional := range []bool{false, true} {
		for _, v := range ordered {
			if v.isConditional() == conditional && (!found || v.Condition.Allows(v.Text, winner.Text)) {
				winner, found = v, true
			}
		}
	}
	return winner, true
}

// addValue returns the values that the new one displaces or loses to. A score whose condition rejects the winner is not lost, because
// its command asked for that outcome.
func (s *State) addValue(v Value) (losses []Loss) {
	before, found := s.Winner()
	if s.Values = append(s.Values, v); !found {
		return nil
	}
	winner, _ := s.Winner()
	for _, lost := range []Value{before, v} {
		if lost.Text != winner.Text && lost.Condition.Allows(lost.Text, winner.Text) {
			losses = append(losses, Loss{Kept: winner, Lost: lost})
		}
	}
	return losses
}
