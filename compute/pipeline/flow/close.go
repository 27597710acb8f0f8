package flow

import "math"

// countLate records that a row came too late for a query.
func (r *Run) countLate() {
	r.Late++
	r.eventLate = true
}

// advance passes the watermark to the operators, each after those whose rows it reads. It returns false if the step became full first.
// The next step then finishes that work before the clocks move again, so that the size of steps does not show in the results.
func (r *Run) advance() (done bool) {
	for i := range r.chains {
		for _, op := range r.chains[i].all {
			o := op.base()
			if o.raise(r.clocks.watermark(r.plan.Program.Lateness)); o.pending && !op.advance() {
				return false
			}
			o.pending = false
		}
	}
	r.woken = false
	return true
}

// findDeadline prepares Wait, which is called when the table cannot be read.
func (r *Run) findDeadline() {
	r.deadline = never
	for i := range r.chains {
		for _, op := range r.chains[i].all {
			at := op.deadline()
			if op.base().pending && at != never {
				at = math.MinInt64
			}
			r.deadline = min(r.deadline, plus(at, op.base().lag))
		}
	}
}

// Wait returns how many milliseconds the input has to be idle until a window closes or a trigger fires, or 0 when nothing is pending.
func (r *Run) Wait() int64 {
	wait := untilTrigger(r)
	if r.deadline == never {
		return wait
	}
	now, ok := r.clocks.slowest()
	if !ok {
		return 1
	}
	const longest = 1 << 40 // callers convert the result to nanoseconds
	if idle := min(longest, max(1, plus(r.deadline, r.plan.Program.Lateness-now))); wait == 0 || idle < wait {
		wait = idle
	}
	return wait
}
