package flow

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// Two kinds of publishers hold back the watermark without having a clock: the partitions of a Kafka source (Event.Lead), and the
// locations that have yet to send their first event of a backfill. What an input keeps for them is in one cell, not in the header, so
// that older releases can still open the state:
//
//	inputClocksKey -> for each input that needs it: its stream | latest | waitingSince

// runPrefix begins the keys of the cells that belong to no query. It is a varint with a redundant byte, which no chain.prefix is.
const runPrefix = "\x80\x00"

const inputClocksKey = runPrefix + "c"

// UnknownLead is the Lead of an event while another partition has yet to deliver its first one.
const UnknownLead = never

// heldTime is the time of a clock that has only seen such events. Unlike unsetTime, it lets them count as activity of their source.
const heldTime = unsetTime + 1

// inputClock holds what the sources of one input share.
type inputClock struct {
	stream       *pipeline.Stream
	latest       int64 // the latest time of an event with a Lead, to which the clock jumps when the input becomes idle; or unsetTime
	waitingSince int64 // when a backfill began, as long as locations without an event hold it back; otherwise 0
}

func newInputClocks(inputs []*pipeline.Stream) []inputClock {
	out := make([]inputClock, len(inputs))
	for i, s := range inputs {
		out[i] = inputClock{stream: s, latest: unsetTime}
	}
	return out
}

// ClockTime returns the time to which a message of an input would advance its clock, or false if it would not.
func ClockTime(input *pipeline.Stream, payload []byte, published int64) (int64, bool) {
	e := Event{At: published, Payload: payload}
	return e.clockTime(input, make([]value.Value, len(input.Row)))
}

// holdBack returns the time of the slowest Kafka partition, given an event that is lead milliseconds ahead of it.
func (c *clocks) holdBack(input int, at, lead int64) int64 {
	if in := &c.inputs[input]; at > in.latest {
		in.latest, c.inputsDirty = at, true
	}
	if lead == UnknownLead {
		return heldTime
	}
	return max(heldTime, saturatingAdd(at, -lead))
}

// SharedClock is the progress of a whole Kafka source, for a run that gets only some of its keys.
type SharedClock struct {
	Input     int
	Published int64 // when its last event was published
	Time      int64 // the event time of its slowest partition
}

// SharedClockAt returns the progress of a source as of an event, or false if the event moves no clock.
func (p *Plan) SharedClockAt(e *Event) (SharedClock, bool) {
	at, ok := ClockTime(p.Inputs[e.Input], e.Payload, e.At)
	if at = saturatingAdd(at, -e.Lead); e.Lead == UnknownLead {
		at = unsetTime
	}
	return SharedClock{Input: e.Input, Published: e.At, Time: at}, ok
}

// idleLimit returns the time that an idle input must not pass because its source is still active for other keys, or never.
func (c *clocks) idleLimit(input int, upto int64) int64 {
	for _, s := range c.shared {
		if s.Input == input && !c.nearlyFull && !c.isIdle(false, saturatingAdd(upto, -s.Published)) {
			return s.Time
		}
	}
	return never
}

// add starts the clock of a source.
func (c *clocks) add(o sourceClock) {
	in := &c.inputs[o.Input]
	ofInput := func(other sourceClock) bool { return other.Input == o.Input }
	isOld := o.eventTime != unsetTime && o.eventTime < o.published-maxAhead
	switch {
	case in.stream.HasLink(): // one location at a time copies the records, so the previous one has no more
		c.list = slices.DeleteFunc(c.list, ofInput)
	case isOld && c.firstEventWait > 0 && !c.oneOrigin && !in.stream.Local && !slices.ContainsFunc(c.list, ofInput):
		in.waitingSince, c.inputsDirty = o.published, true
	}
	c.list, c.changed = append(c.list, o), true
	c.pendingSources = slices.DeleteFunc(c.pendingSources, func(other Source) bool { return other == o.Source })
	c.endWaits()
}

// endWaits lets each backfill go on that has events of all locations, or has waited long enough.
func (c *clocks) endWaits() {
	for i := range c.inputs {
		in := &c.inputs[i]
		isSilent := func(origin clock.Origin) bool { return c.find(Source{i, origin}) == nil }
		if in.waitingSince != 0 && (c.nearlyFull || c.completeUpto >= in.waitingSince+c.firstEventWait || !slices.ContainsFunc(c.members, isSilent)) {
			in.waitingSince, c.inputsDirty, c.changed = 0, true, true
		}
	}
}

// setStateNearlyFull stops the waiting for publishers without a clock. They may never send anything, whereas a full state is sure to
// refuse the rest of a backlog.
func (c *clocks) setStateNearlyFull(nearlyFull bool) {
	if c.nearlyFull = nearlyFull; nearlyFull {
		c.endWaits()
	}
}

func (r *Run) loadInputClocks() {
	cell, _ := r.table.Get([]byte(inputClocksKey))
	for dec := (decoder{cell, &r.damaged}); len(dec.remaining) > 0; {
		target, latest, waitingSince := string(dec.text()), dec.int(), dec.int()
		for i := range r.clocks.inputs {
			if in := &r.clocks.inputs[i]; in.stream.Target == target {
				in.latest = latest
				in.waitingSince = waitingSince
			}
		}
	}
}

func (r *Run) storeInputClocks() {
	if !r.clocks.inputsDirty {
		return
	}
	r.clocks.inputsDirty = false
	var cell []byte
	for _, in := range r.clocks.inputs {
		if in.latest != unsetTime || in.waitingSince != 0 {
			cell = binary.AppendVarint(binary.AppendVarint(appendText(cell, in.stream.Target), in.latest), in.waitingSince)
		}
	}
	if cell == nil {
		r.table.Delete([]byte(inputClocksKey))
	} else {
		r.table.Put([]byte(inputClocksKey), cell)
	}
}
