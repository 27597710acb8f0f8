package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/clock"
)

// maxAhead is how far, in milliseconds, an event's time may be ahead of its publication and still move the clock. An event
// that is further ahead says nothing about the time of other events.
const maxAhead = 60_000

// unset is the event time of an origin (incarnation of a location) whose events have all been more than maxAhead ahead.
// Its clock starts with its next normal event, or when it goes idle.
const unset = math.MinInt64

// clocks track the event time of each origin.
type clocks struct {
	oneOrigin bool  // the partition has the events of one origin
	others    int64 // the event time of origins that have no clock in list
	list      []originClock
	mark      int64 // the highest watermark, which never falls
	marked    bool
}

// originClock is the event time of one incarnation of a location in one input.
type originClock struct {
	id        clock.Origin
	input     int   // the number of the stream
	published int64 // the time up to which its publications are known
	eventTime int64 // the event time that it had reached by then
}

// observe records an event. A clock never passes the time of publication, because it would stay ahead and make all on-time events late.
func (c *clocks) observe(id clock.Origin, input int, published, at int64) {
	if at > published+maxAhead {
		at = unset
	}
	at = min(at, published)
	for i := range c.list {
		if o := &c.list[i]; o.id == id && o.input == input {
			if at != unset {
				o.published, o.eventTime = max(o.published, published), max(min(o.eventTime, o.published), at) // a stored clock may be ahead
			}
			return
		}
	}
	c.list = append(c.list, originClock{id, input, published, at})
}

// advanceIdle advances the clocks, given that no further event was published up to the time upto.
func (c *clocks) advanceIdle(upto int64) {
	if upto == 0 {
		return
	}
	for i := range c.list {
		if o := &c.list[i]; upto > o.published {
			if o.eventTime == unset {
				o.eventTime = o.published
			}
			o.eventTime, o.published = min(o.eventTime, o.published)+upto-o.published, upto
		}
	}
	c.others = max(c.others, upto)
}

// slowest returns the time of the slowest clock, or false if there is none.
func (c *clocks) slowest() (int64, bool) {
	if len(c.list) == 0 {
		return 0, false
	}
	earliest := int64(math.MaxInt64)
	if !c.oneOrigin {
		earliest = c.others
	}
	for i := range c.list {
		earliest = min(earliest, c.list[i].eventTime)
	}
	return earliest, earliest != math.MinInt64
}

// watermark is the time before which no event is expected any more.
func (c *clocks) watermark(lateness int64) int64 {
	if t, ok := c.slowest(); ok && (!c.marked || t-lateness > c.mark) {
		c.mark, c.marked = t-lateness, true
	}
	if !c.marked {
		return math.MinInt64
	}
	return c.mark
}
