package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// Results of time: what the watermark has reached ends.

// A step that has given or done so much goes on with the next one.
const (
	mostRows  = 8000
	mostTexts = 16 << 20 // bytes
	// overfull is how many times as much a step may give that began its last event before it was full. It still fits into a transaction.
	overfull = 4
	// maxReleased replaces overfull*mostRows for rows that an output rate or a pattern has held and releases at one moment. A full state has fewer of
	// them, and a transaction takes that many.
	maxReleased = 96_000
	// mostWork is how many rows and documents a step looks at for others. Then the next pipeline has its turn.
	mostWork = 2_000_000
)

func (r *Run) full() bool {
	return len(r.out.Rows)+len(r.out.Faults) >= mostRows || len(r.texts) >= mostTexts || r.work >= mostWork
}

// overflows tells whether a step has given more than it may. What is at hand fails then.
func overflows(r *Run) bool {
	limit := overfull * mostRows
	if r.releasing {
		limit = maxReleased
	}
	if len(r.out.Rows) < limit && len(r.texts) < overfull*mostTexts {
		return false
	}
	r.fail(errMuch)
	return true
}

// late notes that a row came too late for a query.
func (r *Run) late() {
	r.Late++
	r.missed = true
}

// closeDue tells whether a window may have results to give.
func closeDue(r *Run) bool { return r.clocks.watermark(r.plan.Program.Lateness) >= r.nextClose }

// closeLater leaves results of closed windows for the next step, because this one is full. They stay in the state until then.
func closeLater(r *Run) { r.nextClose = math.MinInt64 + 1 }

// close closes the windows that the watermark has reached, in the order in which queries depend on each other. It leaves some for the next step
// when the results of this one are many, and tells whether it did not.
func (r *Run) close() (whole bool) {
	r.nextClose = math.MaxInt64
	for i := range r.plan.queries {
		q := &r.plan.queries[i]
		eachPart(r, q, func(h *held) {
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

// closeQuery closes what a query holds of one part.
func closeQuery(r *Run, q *query, h *held) {
	switch {
	case q.branches:
		lookAfterBranches(r, q, &h.branches)
	case q.Pattern != nil:
		r.lookAfter(q.number, &h.matches)
	}
	if q.Meeting != nil && q.paceOfMeeting() > 0 {
		pace := q.paceOfMeeting()
		h.meets.over = floor(r.clocks.mark-q.lag, pace)
		separate(r, q, &h.meets)
		r.nextClose = min(r.nextClose, h.meets.over+pace+q.lag)
	}
	if q.Window != nil && !q.timeless() {
		closeWindows(r, q, &h.windows)
	}
	if q.Window != nil && q.Window.Kind == pipeline.Batch {
		closeBatches(r, q, &h.windows)
	}
	if q.Rate != nil && !q.Rate.Events && r.nextClose != math.MinInt64+1 {
		releaseRows(r, q, &h.rates)
	}
}

func closeWindows(r *Run, q *query, in *gathering) {
	pace := q.pace()
	in.over = floor(r.clocks.mark-q.lag, pace)
	switch q.Window.Kind {
	case pipeline.Session:
		r.closeSessions(q.number, in)
	case pipeline.Sliding:
		r.forget(in, in.over-q.Window.Size)
	default:
		for len(in.open) > 0 && in.open[0].start+q.Window.Size <= in.over {
			if !r.closeFirst(q, in, in.open[0].start+q.Window.Size-1) {
				return
			}
		}
	}
	r.nextClose = min(r.nextClose, in.over+pace+q.lag)
}

// Wait is how many milliseconds the input has to be silent until something happens by itself; 0 when nothing does.
func (r *Run) Wait() int64 {
	wait := untilTrigger(r)
	least := int64(math.MaxInt64)
	for i := range r.plan.queries {
		q := &r.plan.queries[i]
		least = min(least, r.holds[i].waits(q))
		for _, h := range r.holds[i].parts {
			least = min(least, h.waits(q))
		}
	}
	if least == math.MaxInt64 {
		return wait
	}
	now, ok := r.clocks.slowest()
	if !ok {
		return 1
	}
	if least = max(1, least+r.plan.Program.Lateness-now); wait == 0 || least < wait {
		wait = least
	}
	return wait
}

// waits gives the earliest time of an event clock at which something that is held comes to an end.
func (h *held) waits(q *query) int64 {
	least := h.rates.waits(q)
	switch {
	case q.branches:
		least = min(least, h.branches.waits(q))
	case q.Pattern != nil:
		least = min(least, h.matches.waits(q))
	}
	if q.Window == nil {
		return least
	}
	switch in := &h.windows; {
	case q.Window.Kind == pipeline.Tumbling && len(in.open) > 0:
		least = min(least, in.open[0].start+q.Window.Size+q.lag)
	case q.Window.Kind == pipeline.Batch && len(in.open) > 1:
		least = min(least, in.open[0].last)
	case q.Window.Kind == pipeline.Session && len(in.sessions) > 0:
		least = min(least, in.over+q.pace()+q.lag)
	}
	return least
}
