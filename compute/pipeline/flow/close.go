package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// A step that reaches one of these limits leaves the rest for the next one.
const (
	maxStepRows  = 8000
	maxStepBytes = 16 << 20 // bytes
	// overflowFactor is how far the last event of a step may take it beyond its limits. The result still fits into a transaction.
	overflowFactor = 4
	// maxReleased replaces overflowFactor*maxStepRows as the limit for rows that an output rate or a pattern has buffered and
	// releases all at once. Even a full state holds fewer rows, and a transaction can take this many.
	maxReleased = 96_000
	// maxStepWork is how many rows and documents a step examines before it yields to the next pipeline.
	maxStepWork = 2_000_000
)

func (r *Run) full() bool {
	return len(r.out.Rows)+len(r.out.Faults) >= maxStepRows || len(r.texts) >= maxStepBytes || r.work >= maxStepWork
}

// overflows reports whether a step has exceeded its hard limits, and then fails the current event.
func overflows(r *Run) bool {
	limit := overflowFactor * maxStepRows
	if r.releasing {
		limit = maxReleased
	}
	if len(r.out.Rows) < limit && len(r.texts) < overflowFactor*maxStepBytes {
		return false
	}
	r.fail(errTooManyRows)
	return true
}

// countLate records that a row came too late for a query.
func (r *Run) countLate() {
	r.Late++
	r.eventLate = true
}

// closeDue reports whether a window may have results.
func closeDue(r *Run) bool { return r.clocks.watermark(r.plan.Program.Lateness) >= r.nextClose }

// closeLater leaves results of closed windows for the next step, because this one is full. They stay in the state until then.
func closeLater(r *Run) { r.nextClose = math.MinInt64 + 1 }

// close closes the windows that the watermark has reached, in the order in which queries depend on each other. It returns false when the step became
// full before all were closed.
func (r *Run) close() (closedAll bool) {
	r.nextClose = math.MaxInt64
	for i := range r.plan.queries {
		q := &r.plan.queries[i]
		eachKey(r, q, func(h *keyState) {
			if r.full() {
				closeLater(r)
				return
			}
			closeQuery(r, q, h)
		})
		if r.nextClose == math.MinInt64+1 {
			return false
		}
	}
	return true
}

// closeQuery closes the due windows of a query for one key of PARTITION WITH.
func closeQuery(r *Run, q *query, h *keyState) {
	switch {
	case q.branches:
		expireBranches(r, q, &h.branches)
	case q.Pattern != nil:
		r.expireMatches(q.number, &h.matches)
	}
	if q.StreamJoin != nil && q.evictInterval() > 0 {
		interval := q.evictInterval()
		h.streamJoin.evictedUpto = floor(r.clocks.mark-q.lag, interval)
		evictJoinRows(r, q, &h.streamJoin)
		r.nextClose = min(r.nextClose, h.streamJoin.evictedUpto+interval+q.lag)
	}
	if q.Window != nil && !q.timeless() {
		closeWindows(r, q, &h.windows)
	}
	if q.Window != nil && q.Window.Kind == pipeline.Batch {
		closeBatches(r, q, &h.windows)
	}
	if q.Rate != nil && !q.Rate.Events && r.nextClose != math.MinInt64+1 {
		closePeriods(r, q, &h.rates)
	}
}

func closeWindows(r *Run, q *query, state *windowState) {
	if q.Window.Kind == pipeline.Tumbling {
		state.closeTumbling(r, q)
		return
	}
	interval := q.closeInterval()
	state.closedUpto = floor(r.clocks.mark-q.lag, interval)
	switch q.Window.Kind {
	case pipeline.Session:
		r.closeSessions(q.number, state)
	case pipeline.Sliding:
		r.evict(state, state.closedUpto-q.Window.Size)
	}
	r.nextClose = min(r.nextClose, state.closedUpto+interval+q.lag)
}

// Wait returns how many milliseconds the input has to be idle until a window closes or a trigger fires, or 0 when nothing is pending.
func (r *Run) Wait() int64 {
	wait := untilTrigger(r)
	earliest := int64(math.MaxInt64)
	for i := range r.plan.queries {
		q := &r.plan.queries[i]
		earliest = min(earliest, r.states[i].deadline(q))
		for _, h := range r.states[i].parts {
			earliest = min(earliest, h.deadline(q))
		}
	}
	if earliest == math.MaxInt64 {
		return wait
	}
	now, ok := r.clocks.slowest()
	if !ok {
		return 1
	}
	if earliest = max(1, earliest+r.plan.Program.Lateness-now); wait == 0 || earliest < wait {
		wait = earliest
	}
	return wait
}

// deadline returns the earliest event time at which the state has a result.
func (h *keyState) deadline(q *query) int64 {
	earliest := h.rates.deadline(q)
	switch {
	case q.branches:
		earliest = min(earliest, h.branches.deadline(q))
	case q.Pattern != nil:
		earliest = min(earliest, h.matches.deadline(q))
	}
	if q.Window == nil {
		return earliest
	}
	switch state := &h.windows; {
	case q.Window.Kind == pipeline.Tumbling && len(state.open) > 0:
		earliest = min(earliest, state.open[0].end(q)+q.lag)
	case q.Window.Kind == pipeline.Batch && len(state.open) > 1:
		earliest = min(earliest, state.open[0].last)
	case q.Window.Kind == pipeline.Session && len(state.sessions) > 0:
		earliest = min(earliest, state.closedUpto+q.closeInterval()+q.lag)
	}
	return earliest
}
