package flow

import (
	"math"

	"github.com/selvedge-db/selvedge/clock"
)

// mostAhead is how far the time of an event may be ahead of its publication, in milliseconds, to count as the present. An event that is further ahead says
// nothing about the time of the others.
const mostAhead = 60_000

// unset is the time of an origin that has only had events far ahead. Its clock starts with its next other event, or when it is silent.
const unset = math.MinInt64

// clocks tell the time of events.
type clocks struct {
	alone  bool // the slice has the events of one origin
	others int64
	list   []origin
	mark   int64 // the highest watermark, which never falls
	marked bool
}

// origin is a location, in one of its incarnations, and a stream that has events of it.
type origin struct {
	id   clock.Origin
	in   int   // the number of the stream
	at   int64 // the time up to which its publications are known
	seen int64 // the time of its events at that time
}

// saw notes an event. No clock passes the time of publication: it would stay ahead, and all punctual events would be late.
func (c *clocks) saw(id clock.Origin, in int, published, at int64) {
	if at > published+mostAhead {
		at = unset
	}
	at = min(at, published)
	for i := range c.list {
		if o := &c.list[i]; o.id == id && o.in == in {
			if at != unset {
				o.at, o.seen = max(o.at, published), max(min(o.seen, o.at), at) // a stored clock may be ahead
			}
			return
		}
	}
	c.list = append(c.list, origin{id, in, published, at})
}

// silence notes that there is nothing else up to a time.
func (c *clocks) silence(upto int64) {
	if upto == 0 {
		return
	}
	for i := range c.list {
		if o := &c.list[i]; upto > o.at {
			if o.seen == unset {
				o.seen = o.at
			}
			o.seen, o.at = min(o.seen, o.at)+upto-o.at, upto
		}
	}
	c.others = max(c.others, upto)
}

// slowest is the time of the slowest clock; false when there is none.
func (c *clocks) slowest() (int64, bool) {
	if len(c.list) == 0 {
		return 0, false
	}
	least := int64(math.MaxInt64)
	if !c.alone {
		least = c.others
	}
	for i := range c.list {
		least = min(least, c.list[i].seen)
	}
	return least, least != math.MinInt64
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
