package flow

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// A streaming SQL query passes its rows through up to three stateful operators: a pattern match or stream join, a window, and an output
// rate limit. A fourth, the reorder buffer, may sort the rows for the first of them.
//
// Events are processed in steps, each one transaction. Operators keep their state in a shared key-value table, whose entries
// are called cells. Inside PARTITION WITH, a query has separate state for each value of a key, such as each device.

// operator is a stateful part of a query. Its state is its event-time watermark and the cells under its prefix; its other fields are
// buffers. Queries form no cycles, so an operator never receives a row that it has emitted.
type operator interface {
	// processRow handles one input row, which is valid during the call. port is the index of the pattern element or join side that receives it.
	processRow(port int, row []value.Value, m eventMeta)
	// advance fires the timers that are due at the operator's watermark. It returns false if the step reaches its size limits first.
	advance() (done bool)
	// deadline returns a lower bound of the watermark at which advance emits a row, or never.
	deadline() int64
	// planErasure adds the scans that remove erased data subjects from the operator's cells, including their keys.
	planErasure(e *Erasure)
	base() *operatorBase
}

// never is a time that no watermark reaches.
const never = math.MaxInt64

// The slots tell the operators of a query apart in the keys of cells and in the header of the stored state.
const (
	reorderSlot = 'o'
	sourceSlot  = 's'
	windowSlot  = 'w'
	rateSlot    = 'r'
)

// operatorBase holds the fields that all operators share.
type operatorBase struct {
	r      *Run
	q      *query
	table  *state.Table
	slot   byte
	prefix []byte // the key prefix of its cells: the id of the query, and the slot

	watermark int64 // never falls
	interval  int64 // watermark is rounded down to a multiple of this; 0 if time does not matter to the operator
	lag       int64 // how far watermark stays behind that of the inputs
	pending   bool  // advance has to be called

	keyBuffer, cell []byte // for the key and the value that are being built
}

func newOperatorBase(r *Run, q *query, slot byte) operatorBase {
	return operatorBase{r: r, q: q, table: r.table, slot: slot, prefix: append(r.chains[q.number].prefix(), slot), watermark: math.MinInt64, lag: q.lag,
		keyBuffer: make([]byte, 0, 256)}
}

func (o *operatorBase) base() *operatorBase { return o }

// key begins a key in one of the operator's key spaces. It is valid until the next call.
func (o *operatorBase) key(space byte) []byte {
	return append(append(o.keyBuffer[:0], o.prefix...), space)
}

// timers returns the timer queue that occupies the given key space.
func (o *operatorBase) timers(space ...byte) state.Timers {
	return state.NewTimers(o.table, slices.Concat(o.prefix, space))
}

// appendPartitionKey appends the current key of PARTITION WITH, which is empty for other queries.
func (o *operatorBase) appendPartitionKey(key []byte) []byte {
	if o.q.isPartitioned() {
		key = append(key, o.r.partitionKey...)
	}
	return append(key, 0)
}

// restorePartitionKey is the inverse of appendPartitionKey: it makes the start of key the current key of PARTITION WITH, and returns the rest.
func (o *operatorBase) restorePartitionKey(key []byte) (rest []byte) {
	o.r.partitionKey, rest = cutJSON(key)
	return rest
}

// scan visits the cells with a prefix, starting at prefix | from. visit gets the rest of each key, and a value that stays valid.
func (o *operatorBase) scan(prefix, from []byte, visit func(key, cell []byte) bool) {
	o.table.Scan(slices.Concat(prefix, from), state.PrefixEnd(prefix), func(key, cell []byte) bool {
		o.r.work += cellWork
		return visit(key[len(prefix):], bytes.Clone(cell))
	})
}

// decode returns a decoder whose failure fails the step.
func (o *operatorBase) decode(cell []byte) decoder { return decoder{cell, &o.r.damaged} }

// wake schedules a call of advance before the next event, even if the watermark does not move.
func (o *operatorBase) wake() { o.pending, o.r.advanceRequested = true, true }

// raiseWatermark moves the operator's watermark, given that of its inputs.
func (o *operatorBase) raiseWatermark(watermark int64) {
	if watermark = saturatingAdd(watermark, -o.lag); o.interval > 0 && watermark >= saturatingAdd(o.watermark, o.interval) {
		o.watermark, o.pending = floor(watermark, o.interval), true
	}
}

// firstTimer returns the watermark at which the first of some timers fires.
func (o *operatorBase) firstTimer(timers state.Timers) int64 {
	at, ok := timers.Next()
	if !ok || at > never-o.interval {
		return never
	}
	return floor(saturatingAdd(max(at, saturatingAdd(o.watermark, 1)), o.interval-1), o.interval)
}

// chain holds the operators of a query. Each is nil if the query does not need it. If the query reorders rows, the field of its
// first operator holds the reorder buffer that wraps it.
type chain struct {
	id           uint64   // stays the same when the program is deployed again; 0 for a query without state
	source       operator // a pattern, or a join of streams
	window       operator
	rate         operator   // limits the output rate: OUTPUT ... EVERY
	all          []operator // in the order in which rows pass them
	partitionKey []byte     // a buffer for Run.partitionKey
}

// prefix returns the beginning of all keys of the query.
func (c *chain) prefix() []byte { return binary.AppendUvarint(nil, c.id) }

// build creates the operators.
func (c *chain) build(r *Run, q *query) {
	switch {
	case q.isBranching: // a partial match can continue in several ways
		c.source = newBranchingPattern(newOperatorBase(r, q, sourceSlot))
	case q.Pattern != nil:
		c.source = newPattern(newOperatorBase(r, q, sourceSlot))
	case q.StreamJoin != nil:
		c.source = newStreamJoin(newOperatorBase(r, q, sourceSlot))
	}
	if q.Window != nil {
		c.window = newWindow(newWindowBase(newOperatorBase(r, q, windowSlot)))
	}
	switch {
	case q.Rate == nil:
	case q.Rate.Events:
		c.rate = newRowRate(newOperatorBase(r, q, rateSlot))
	default:
		c.rate = newTimeRate(newOperatorBase(r, q, rateSlot))
	}
	c.all = slices.DeleteFunc([]operator{c.source, c.window, c.rate}, func(o operator) bool { return o == nil })
	c.addReorderBuffer(r, q)
}

func newWindow(g windowBase) operator {
	switch g.q.Window.Kind {
	case pipeline.Tumbling:
		return newTumblingWindow(g)
	case pipeline.Hopping:
		return newHoppingWindow(g)
	case pipeline.Batch:
		return newBatchWindow(g)
	case pipeline.Running:
		return &runningTotals{g}
	case pipeline.Session:
		return newSessionWindow(g)
	case pipeline.KSlack:
		return newSlackBuffer(g)
	case pipeline.Proximity:
		return &proximity{g}
	case pipeline.Deduplicate, pipeline.Crosses, pipeline.Stationary, pipeline.Beacons:
		return newKeyedProcessor(g)
	}
	g.storesRows = true
	if tracksDepartures(g.q.Window) { // a sliding window that must act on each row that leaves it
		return newExpiringWindow(g)
	}
	return newSlidingWindow(g)
}

// stateful reports whether a query keeps anything from one event to the next.
func (q *query) stateful() bool {
	return q.Window != nil || q.Pattern != nil || q.StreamJoin != nil || q.Rate != nil
}

// isPartitioned reports whether a query is inside PARTITION WITH.
func (q *query) isPartitioned() bool { return len(q.PartitionKeys) > 0 }

// ignoresTime reports whether the windows of the query are never closed by the passing of time.
func (q *query) ignoresTime() bool {
	return q.Window.Kind == pipeline.Batch || q.Window.Kind == pipeline.LastRows || q.Window.Kind == pipeline.Running || q.Window.Size == 0
}

// closeInterval is how often, in event time, the windows of a query are checked. Sessions can end at any time, so they are checked more often.
func (q *query) closeInterval() int64 {
	if q.Window.Kind == pipeline.Session {
		return max(1, q.Window.Size/16)
	}
	return q.Window.Size
}

// floor rounds a time down to a multiple of size.
func floor(at, size int64) int64 {
	return at - ((at%size)+size)%size
}

// saturatingAdd adds a duration to a time, and clamps on overflow, since events can have any time.
func saturatingAdd(at, duration int64) int64 {
	switch sum := at + duration; {
	case duration > 0 && sum < at:
		return math.MaxInt64
	case duration < 0 && sum > at:
		return math.MinInt64
	default:
		return sum
	}
}
