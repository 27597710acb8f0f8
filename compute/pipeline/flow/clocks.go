package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// A streaming query may close a window once it expects no earlier events, but each location publishes events at its own pace. So there is one
// event-time clock per location and input stream, and the watermark follows the slowest. An event has two times: its event time, which the
// producer can choose, and the time at which the database published it. Events arrive in batches (Step), and Step.Upto is the publication time
// up to which the input is complete, apart from the sources in Step.Unread.

// maxAhead is how far, in milliseconds, an event's time may be ahead of its publication and still move the clock. An event
// that is further ahead says nothing about the time of other events.
const maxAhead = 60_000

// unsetTime is the time of a clock or watermark that has not started. It lies before all others.
const unsetTime = math.MinInt64

// Source identifies the events that one location publishes to one input stream. The location is named by its origin, a replica
// id that changes when it joins the fabric anew or is restored from a backup.
type Source struct {
	Input  int // the number of the stream in Plan.Inputs
	Origin clock.Origin
}

// clocks tracks the event time of each source, and derives the watermarks of a partition from the slowest ones. All times are in milliseconds.
type clocks struct {
	oneOrigin      bool  // the partition has the events of one origin
	lateness       int64 // how far the watermark stays behind the slowest clock
	idleAfter      int64 // the silence after which a source's clock advances without events, or pipeline.NeverIdle
	firstEventWait int64 // see pipeline.Program.FirstEventWait

	list              []sourceClock
	completeUpto      int64 // the highest Step.Upto; it is the event time of origins that have no clock
	firstUpto         int64 // the first Step.Upto since an input was added; 0 before it
	combinedWatermark int64 // the watermark of all inputs together, which never falls
	floor             int64 // the watermark inherited from state in the older storage format; a lower bound for all queries

	inputs []inputClock // see inputclocks.go

	// These are not stored.
	inputsDirty    bool           // inputs differs from its cell
	nearlyFull     bool           // see setStateNearlyFull
	members        []clock.Origin // Step.Members
	shared         []SharedClock  // Step.Shared
	pendingSources []Source       // the sources that have unread messages and no clock yet
	triggeredUpto  int64          // the time up to which the triggers, streams that emit rows on a schedule, have fired
	changed        bool           // the clocks have changed since the operators last got their watermarks
}

// sourceClock is the event time of a source.
type sourceClock struct {
	Source
	published int64 // the time up to which its publications are known
	eventTime int64 // its event time as of published; unsetTime if all its events were more than maxAhead ahead
	idle      bool  // it has been silent for clocks.idleAfter
}

// WithMixedOrigins returns the plan for a run that gets the events of all locations, whatever the placement of its program.
func (p *Plan) WithMixedOrigins() *Plan {
	out := *p
	out.mixesOrigins = true
	return &out
}

func newClocks(plan *Plan) clocks {
	p := plan.Program
	return clocks{oneOrigin: p.Placement == pipeline.ByOrigin && !plan.mixesOrigins, lateness: p.Lateness, idleAfter: p.IdleTimeout, firstEventWait: p.FirstEventWait(), inputs: newInputClocks(plan.Inputs),
		completeUpto: unsetTime, combinedWatermark: unsetTime, floor: unsetTime, triggeredUpto: unsetTime}
}

func (c *clocks) find(s Source) *sourceClock {
	for i := range c.list {
		if c.list[i].Source == s {
			return &c.list[i]
		}
	}
	return nil
}

// holdForUnread makes the sources of unread messages hold back the watermark. They get no clock yet, because those messages may produce no row.
func (c *clocks) holdForUnread(unread []Source, events []Event) {
	c.pendingSources, c.changed = c.pendingSources[:0], true
	add := func(s Source) {
		if c.find(s) == nil && !slices.Contains(c.pendingSources, s) {
			c.pendingSources = append(c.pendingSources, s)
		}
	}
	for _, s := range unread {
		add(s)
	}
	for i := range events {
		add(events[i].source())
	}
}

// observe records an event. A clock never passes the time of publication, because it would stay ahead and make all on-time events late.
func (c *clocks) observe(e *Event, at int64) {
	s, published := e.source(), e.At
	if at > e.deliveredAt()+maxAhead {
		at = unsetTime
	}
	at = min(at, published)
	if e.Lead > 0 && at != unsetTime && !c.nearlyFull {
		at = c.holdBack(e.Input, at, e.Lead)
	}
	switch o := c.find(s); {
	case o == nil:
		c.add(sourceClock{Source: s, published: published, eventTime: at})
	case at != unsetTime:
		c.changed = c.changed || at > o.eventTime
		o.published, o.eventTime, o.idle = max(o.published, published), max(min(o.eventTime, o.published), at), false // a stored clock may be ahead
	}
}

// advanceIdle advances the clocks, given that only the unread sources have published further events up to the time upto.
func (c *clocks) advanceIdle(upto int64, unread []Source) {
	if c.holdForUnread(unread, nil); upto == 0 {
		return
	}
	for i := range c.list {
		o := &c.list[i]
		if upto <= o.published || !c.isIdle(o.idle, upto-o.published) || slices.Contains(unread, o.Source) {
			continue
		}
		from := min(max(o.eventTime, c.inputs[o.Input].latest), o.published)
		if from == unsetTime {
			from = o.published
		}
		// published advances only as far as the clock does, so that the clock makes up for the wait when the limit ends.
		to := min(from+upto-o.published, max(o.eventTime, c.idleLimit(o.Input, upto)))
		o.eventTime, o.published, o.idle = to, o.published+max(to, from)-from, true
	}
	c.completeUpto, c.firstUpto = max(c.completeUpto, upto), cmp.Or(c.firstUpto, upto)
	c.endWaits()
}

// initialSilence returns how long an input that has never had an event has been silent, in milliseconds.
func (c *clocks) initialSilence() int64 {
	if c.firstUpto == 0 {
		return 0
	}
	return saturatingAdd(c.completeUpto, -c.firstUpto)
}

func (c *clocks) isIdle(wasIdle bool, silence int64) bool {
	return c.idleAfter != pipeline.NeverIdle && (wasIdle || c.idleAfter == 0 || silence >= c.idleAfter)
}

// dropClosedOrigins drops the clocks of closed origins, which will never publish again, once all their messages are read.
// The most advanced clock of an input stays, or its windows would never close.
func (c *clocks) dropClosedOrigins(closed []clock.Origin, unread []Source) {
	for i := len(c.list) - 1; i >= 0; i-- {
		o := c.list[i]
		overtakes := func(other sourceClock) bool {
			return other.Input == o.Input && other.Origin != o.Origin && other.eventTime >= o.eventTime
		}
		if slices.Contains(closed, o.Origin) && !slices.Contains(unread, o.Source) && slices.ContainsFunc(c.list, overtakes) {
			c.list = slices.Delete(c.list, i, i+1)
		}
	}
}

// inputTime returns the time of the slowest clock of an input, and that clock's origin, which is 0 if it is not known. An idle
// input without events holds nothing back, so its time is the constant never, which is later than all others.
func (c *clocks) inputTime(input int) (at int64, slowest clock.Origin) {
	for _, s := range c.pendingSources {
		if s.Input == input {
			return unsetTime, s.Origin
		}
	}
	at = never
	for i := range c.list {
		if o := &c.list[i]; o.Input == input && o.eventTime < at {
			at, slowest = o.eventTime, o.Origin
		}
	}
	switch {
	case at == never && !c.isIdle(false, c.initialSilence()), at == heldTime, c.inputs[input].waitingSince != 0:
		return unsetTime, 0
	case at != never && !c.oneOrigin && c.completeUpto <= at:
		return c.completeUpto, 0
	}
	return at, slowest
}

// slowest returns the time of the slowest clock of some inputs, or unset if they have none.
func (c *clocks) slowest(of upstream) int64 {
	earliest, limit := int64(never), int64(never)
	for _, input := range of.inputs {
		at, _ := c.inputTime(input)
		if at == never {
			limit = min(limit, c.idleLimit(input, c.completeUpto))
		}
		earliest = min(earliest, at)
	}
	if of.triggers {
		earliest = min(earliest, max(c.triggeredUpto, c.completeUpto))
		if !c.oneOrigin && len(of.inputs) > 0 { // an unreachable location may hold the earliest event
			earliest = min(earliest, c.completeUpto)
		}
	}
	if earliest == never {
		return unsetTime
	}
	return min(earliest, limit)
}

// watermark returns the time before which no more events are expected from the given inputs. Unlike an operator's watermark, it
// can fall, when a new source has older events.
func (c *clocks) watermark(of upstream) int64 {
	return max(c.floor, saturatingAdd(c.slowest(of), -c.lateness))
}

// HeldBy returns the source that holds back the watermark, given a checkpoint of this program from Run.Header or, in the older format,
// Run.State. Its Origin is 0 if the input is waiting for its first event, or for Step.Upto to advance.
func (p *Plan) HeldBy(stored []byte) (slowest Source, ok bool) {
	c, dec, earliest := newClocks(p), decoderAfterFingerprint(stored), int64(never)
	dec.counts()
	if c.read(dec, len(p.Inputs)); IsHeader(stored) {
		c.readVersion2Fields(dec)
	}
	for input := range p.Inputs {
		if at, origin := c.inputTime(input); at < earliest {
			earliest, slowest = at, Source{input, origin}
		}
	}
	return slowest, earliest != never && !*dec.failed && p.matchesFingerprint(stored)
}
