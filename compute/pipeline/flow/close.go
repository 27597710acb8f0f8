package flow

// This file closes the windows of a running pipeline (Run) as event time advances. Event time is tracked separately for each input stream
// and publishing location, and each such value is called a clock. A query's watermark is the slowest clock of its inputs, less the allowed
// lateness. The clock of an idle input can advance without events, so the caller needs to know when to wake up (MillisUntilDue).

// countLate records that a row came too late for a query.
func (r *Run) countLate() {
	r.Late++
	r.eventLate = true
}

// advance passes the watermark to the operators, upstream ones first, so that they close the windows that are due. It returns
// false if the step (one transaction) reaches its size limits first. The next step then finishes that work before the clocks
// move again, so that results do not depend on step sizes.
func (r *Run) advance() (done bool) {
	c := &r.clocks
	if !c.changed && !r.advanceRequested {
		return true
	}
	c.combinedWatermark = max(c.combinedWatermark, c.watermark(r.plan.allInputs))
	for i := range r.chains { // a chain is the operators of one query
		watermark := c.combinedWatermark
		if len(r.chains[i].all) > 0 {
			watermark = c.watermark(r.plan.queries[i].upstream)
		}
		for _, op := range r.chains[i].all {
			if op.base().raiseWatermark(watermark); !catchUp(op) {
				return false
			}
		}
	}
	c.changed, r.advanceRequested = false, false
	return true
}

// catchUp lets an operator do what is due at its watermark. It returns false if the step became full first.
func catchUp(op operator) (done bool) {
	o := op.base()
	o.pending = o.pending && !op.advance()
	return !o.pending
}

// updateDeadline computes r.untilDue in advance, because MillisUntilDue is called between steps, when the state table cannot be read.
func (r *Run) updateDeadline() {
	const maxWaitMillis = 1 << 40 // callers convert the result to nanoseconds
	r.untilDue = never
	if r.nextDue != never {
		r.untilDue = min(maxWaitMillis, max(1, r.nextDue-r.now))
	}
	if _, found := droppedRanges(r.table).Next(); found { // the state of a dropped query has yet to be deleted
		r.untilDue = 1
	}
	for i := range r.chains {
		from := r.plan.queries[i].upstream
		for _, op := range r.chains[i].all {
			switch at, now := op.deadline(), r.clocks.slowest(from); {
			case at == never:
			case op.base().pending || now == unsetTime: // the operator has work left, or its inputs have no event time yet
				r.untilDue = 1
			default:
				r.untilDue = min(r.untilDue, maxWaitMillis, max(1, saturatingAdd(saturatingAdd(at, -now), op.base().lag+r.clocks.lateness)))
			}
		}
	}
}

// MillisUntilDue returns how many milliseconds the input has to be idle until a window closes or a trigger (a stream that emits rows on
// a schedule) fires, or 0 when nothing is pending.
func (r *Run) MillisUntilDue() int64 {
	if wait := untilTrigger(r); r.untilDue == never || wait != 0 && wait < r.untilDue {
		return wait
	}
	return r.untilDue
}
