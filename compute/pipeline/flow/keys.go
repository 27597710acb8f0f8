package flow

import (
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// keyState is the state of a query for one key of PARTITION WITH, or for all rows.
type keyState struct {
	windows    windowState
	matches    patternState
	branches   branchState
	streamJoin streamJoinState
	rates      rateState
}

// queryState is the state of a query. Outside of PARTITION WITH it uses only the embedded keyState; inside, each key starts as a copy of that.
type queryState struct {
	keyState
	parts map[string]*keyState // by the key of PARTITION WITH, as JSON
}

// partSize estimates what a key takes in State, besides its keyState.
const partSize = 32

func (q *query) keyed() bool { return len(q.Parts) > 0 }

func (q *query) newState() keyState {
	h := keyState{windows: windowState{closedUpto: math.MinInt64}, matches: patternState{expiredUpto: math.MinInt64}, branches: branchState{expiredUpto: math.MinInt64}, streamJoin: streamJoinState{evictedUpto: math.MinInt64}, rates: rateState{closedUpto: math.MinInt64}}
	if q.Pattern != nil {
		h.matches.waiting, h.matches.due = make([]map[string][]*partialMatch, len(q.Pattern.Stages)), make([]int64, len(q.Pattern.Stages))
		for i := range h.matches.due {
			h.matches.due[i] = math.MaxInt64
		}
	}
	return h
}

// current returns the state of a query for the current key.
func (r *Run) current(q *query) *keyState {
	state := &r.states[q.number]
	if !q.keyed() {
		return &state.keyState
	}
	h := state.parts[r.part]
	if h == nil {
		h = newKeyState(r, q, r.part)
	}
	return h
}

func newKeyState(r *Run, q *query, part string) *keyState {
	state, h := &r.states[q.number], q.newState()
	h.windows.closedUpto, h.matches.expiredUpto, h.streamJoin.evictedUpto, h.rates.closedUpto = state.windows.closedUpto, state.matches.expiredUpto, state.streamJoin.evictedUpto, state.rates.closedUpto
	h.branches.expiredUpto = state.branches.expiredUpto
	if state.parts == nil {
		state.parts = map[string]*keyState{}
	}
	state.parts[part] = &h
	r.grow(len(part) + partSize)
	return &h
}

// eachKey calls do for all keys of a query, in order, and then removes those whose state is empty.
func eachKey(r *Run, q *query, do func(h *keyState)) {
	state := &r.states[q.number]
	do(&state.keyState)
	before := r.part
	for _, part := range slices.Sorted(maps.Keys(state.parts)) {
		r.part = part
		h := state.parts[part]
		if do(h); h.empty(q) && h.windows.closedUpto <= state.windows.closedUpto { // a window that ended within a period must not open again
			delete(state.parts, part)
			r.grow(-len(part) - partSize)
		}
	}
	r.part = before
}

// empty reports whether the state equals that of a key without rows.
func (h *keyState) empty(q *query) bool {
	waiting := slices.ContainsFunc(h.matches.waiting, func(m map[string][]*partialMatch) bool { return len(m) > 0 })
	kept := len(h.streamJoin.sides[0].rows)+len(h.streamJoin.sides[1].rows) > 0
	return !waiting && !kept && len(h.branches.open) == 0 && (q.Pattern == nil || q.Pattern.Every || !h.matches.begun && !h.branches.begun) &&
		len(h.windows.open)+len(h.windows.buffers)+len(h.windows.sessions) == 0 && h.rates.empty()
}

// enterKey makes the key of a row the current one. It returns false when the row has none.
func enterKey(r *Run, reader *streamReader, row []value.Value) bool {
	v := reader.part(r.env, row)
	if v.IsNull() || r.failed != nil {
		return false
	}
	r.part = string(value.AppendJSON(nil, v))
	if _, known := r.states[reader.query].parts[r.part]; !known && r.size+len(r.part) > MaxStateBytes {
		r.fail(errStateFull)
		return false
	}
	return true
}
