package fn

import "github.com/selvedge-db/selvedge/value"

// SaveState returns the state of an accumulator for MergeSaved, or false if the accumulator keeps all its rows. Unlike the state of a
// partial phase, it never leaves the process, so its form may change.
func SaveState(a Accumulator) (value.Value, bool) {
	switch a := withoutPhase(a).(type) {
	case *bits:
		if a.wrong {
			return value.Bool(false), true
		}
		return a.Result(), true
	case *distinct:
		if a.keep {
			return a.state(), true
		}
		keys := make([]value.Value, 0, len(a.seen))
		for key := range a.seen {
			keys = append(keys, encodeState([]byte(key)))
		}
		return value.OwnItems(keys), true
	case serializableAccumulator:
		return a.state(), true
	}
	return value.Null(), false
}

// MergeSaved adds the rows that a result of SaveState stands for.
func MergeSaved(a Accumulator, state value.Value) {
	switch a := withoutPhase(a).(type) {
	case *bits:
		a.Add(state)
	case *distinct:
		if a.keep {
			a.mergeState(state)
			return
		}
		for _, key := range state.Items() {
			a.addKey(decodeState(key))
		}
	case serializableAccumulator:
		a.mergeState(state)
	}
}

func withoutPhase(a Accumulator) Accumulator {
	switch a := a.(type) {
	case partialPhase:
		return a.serializableAccumulator
	case mergePhase:
		return a.serializableAccumulator
	}
	return a
}
