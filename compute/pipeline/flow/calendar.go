package flow

import (
	"encoding/binary"
	"math"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// calendar records the bounds of a streaming query's tumbling windows of months and years. Suppose that a query is redeployed with
// windows of 1 month instead of 30 days, or finds the 30-day months that older releases stored. Its open windows already hold rows, so
// they keep their bounds, and new windows are shortened to fit between them.
//
// A query with PARTITION WITH has separate windows for each partition key, called part below. The query's key-value state has:
//
//	boundsSpace | part | end -> the first and the last millisecond of the window
//	expirySpace: a timer (end, part) for each window, which deletes its bounds
//	closedSpace -> the time before which no window opens
type calendar struct {
	*operatorBase
	expiry state.Timers
}

const (
	boundsSpace = 'b'
	expirySpace = 'x'
	closedSpace = 'c'
)

// newCalendar returns nil unless the window is at least 30 whole days long. Only such a window can be redeployed as months or years and keep its state.
func newCalendar(o *operatorBase) *calendar {
	const day = 24 * 60 * 60 * 1000
	if size := o.q.Window.Size; size < 30*day || size%day != 0 || o.q.Window.Cron != nil {
		return nil
	}
	return &calendar{o, o.timers(expirySpace)}
}

func (c *calendar) boundsKey(end int64) []byte {
	return state.AppendTime(c.appendPartitionKey(c.key(boundsSpace)), end)
}

// start returns the start of the window that ends at end, for the current key of PARTITION WITH.
func (c *calendar) start(end int64) (start int64, found bool) {
	cell, found := c.table.Get(c.boundsKey(end))
	start, _ = binary.Varint(cell)
	return start, found
}

func (c *calendar) record(start, end int64) {
	c.table.Put(c.boundsKey(end), appendTimes(nil, start, end-1))
	c.expiry.Set(end, c.appendPartitionKey(nil), nil)
}

func (c *calendar) closedUpto() int64 {
	cell, found := c.table.Get(c.key(closedSpace))
	if dec := c.decode(cell); found {
		return dec.int()
	}
	return math.MinInt64
}

func (c *calendar) closeUpto(at int64) {
	if at > c.closedUpto() {
		c.table.Put(c.key(closedSpace), binary.AppendVarint(nil, at))
	}
}

// open returns the end of the window that contains at, whose calendar period is [start, end). For a late row, the result is at most the watermark.
func (c *calendar) open(at, start, end int64) int64 {
	if from, found := c.start(end); found && from <= at {
		return end
	}
	found := false
	c.scan(c.appendPartitionKey(c.key(boundsSpace)), state.AppendTime(nil, start), func(_, cell []byte) bool {
		dec := c.decode(cell)
		from, last := dec.times()
		switch {
		case last < at:
			start = last + 1
		case from <= at:
			end, found = last+1, true
		default:
			end = min(end, from)
		}
		return last < at
	})
	switch closed := c.closedUpto(); {
	case found:
	case at < closed:
		return math.MinInt64
	case end > c.watermark && c.r.hasCapacity(len(c.boundsKey(end))):
		c.record(max(start, closed), end)
	}
	return end
}

// advance deletes the bounds of windows that ended before the current period. A window that ended within the period is kept,
// because it determines the start of the next window.
// It returns false if it has to stop early, for example because the current transaction is full.
func (c *calendar) advance() bool {
	if start, _ := c.q.period(c.watermark); start <= c.watermark {
		c.closeUpto(start)
	}
	return c.expiry.Fire(c.closedUpto(), func(end int64, part, _ []byte) bool {
		if c.r.stepFull() {
			return false
		}
		c.restorePartitionKey(part)
		c.table.Delete(c.boundsKey(end))
		return true
	})
}
