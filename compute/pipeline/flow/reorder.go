package flow

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// Rows reach a streaming query out of order, for example from different locations. If its result depends on their order, a reorder buffer
// sorts them by event time first. "Language 1" and "language 2" are versions of the SQL dialect.

// The id of a row breaks ties between rows of the same time. It begins with one of these bytes. Rows that share an id come from one message or
// one query, in an order that does not depend on arrival, and they keep that order.
const (
	messageRow  = iota // followed by the id of the message, and its input
	triggerRow         // followed by nothing
	computedRow        // followed by the number of the stateful query
)

// appendID appends the id of the event's row: the hybrid timestamp of the publishing commit (At, Count, Origin), the message's
// index in that commit, and the number of the pipeline's input.
func (e *Event) appendID(b []byte) []byte {
	b = append(b, messageRow)
	for _, n := range [...]uint64{uint64(e.At), uint64(e.Count), uint64(e.Origin), uint64(e.Index), uint64(e.Input)} {
		b = appendOrdered(b, n)
	}
	return b
}

// rowID is the id of the row that is being passed to the readers of a stream. For an input event, it is encoded only when an operator needs it.
type rowID struct {
	event   *Event
	encoded []byte
}

func (id rowID) append(b []byte) []byte {
	if id.event != nil {
		return id.event.appendID(b)
	}
	return append(b, id.encoded...)
}

// reorderBuffer holds the rows for the first operator of a query until the watermark has passed them, and releases them by time
// and id. Each row is stored as a durable timer. port is the operator's input, such as one side of a join, depth is the hop count that
// ends loops between programs, and part is the row's partition key:
//
//	a timer (time, id | sequence number | owners) -> port | depth | part | fields
type reorderBuffer struct {
	operatorBase
	next operator
	rows state.Timers
	row  []value.Value // a buffer
}

// addReorderBuffer puts a reorder buffer in front of the operators. A stream join of language 2 gets one even if it does not reorder:
// reordering depends on downstream queries, so an earlier deployment may have left rows in the buffer.
func (c *chain) addReorderBuffer(r *Run, q *query) {
	if !q.reorders && (q.StreamJoin == nil || !q.language2) {
		return
	}
	o := &reorderBuffer{operatorBase: newOperatorBase(r, q, reorderSlot), next: c.all[0]}
	o.interval, o.rows = 1, o.timers() // an interval of 1 leaves the watermark unrounded
	c.all = append([]operator{o}, c.all...)
	for _, first := range []*operator{&c.source, &c.window, &c.rate} {
		if *first == o.next && q.reorders {
			*first = o
		}
	}
}

func (o *reorderBuffer) processRow(port int, row []value.Value, m eventMeta) {
	switch late := m.Time < o.watermark; {
	case o.r.rowErr != nil:
	// Language 1 never drops late rows here.
	case late && !o.q.language2:
		o.next.processRow(port, row, m)
	// asInput is the only port of a window or output rate limit; joins and patterns have others.
	case port != asInput && o.q.ports[port] == nil: // the stream feeds several ports, and the first has already buffered the row
	case late:
		o.r.countLate()
	default:
		o.cell = appendRow(o.appendPartitionKey(append(binary.AppendVarint(o.cell[:0], int64(port)), m.Depth)), row[:len(row)-1])
		if o.r.hasCapacity(len(o.cell)) {
			o.rows.Insert(m.Time, append(appendOrdered(o.r.rowID.append(o.keyBuffer[:0]), o.r.nextSequence()), m.owners...), o.cell)
		}
	}
}

// advance releases the rows before the watermark. Those at the watermark wait, since one with a lower id can still arrive.
func (o *reorderBuffer) advance() bool {
	next := o.next.base()
	return o.rows.Fire(saturatingAdd(o.watermark, -1), func(at int64, key, cell []byte) bool {
		// The operator first does what is due before the row, so that its results do not depend on how far the watermark jumps.
		if next.raiseWatermark(saturatingAdd(at, next.lag)); !catchUp(o.next) || o.r.stepFull() {
			return false
		}
		o.release(at, o.ownersInKey(key), bytes.Clone(cell))
		return true
	})
}

// release decodes a buffered row, appends its event time, and passes it to each port of the next operator that reads its
// stream. If that fails, the row goes to the stream's error stream, provided that it has readers (faults).
func (o *reorderBuffer) release(at int64, from owners, cell []byte) {
	r, dec := o.r, o.decode(cell)
	port, m := int(dec.int()), eventMeta{Time: at, Depth: dec.byte(), owners: from}
	part := dec.remaining
	for o.row, dec.remaining = o.row[:0], o.restorePartitionKey(part); len(dec.remaining) > 0; {
		o.row = append(o.row, dec.value())
	}
	o.row = append(o.row, value.Int(at))
	readers := o.q.ports[port]
	if readers == nil { // the row comes from a join with a table, or from a list
		readers = []streamReader{{stage: port}}
	}
	for i := 0; i < len(readers) && r.Err() == nil; i++ {
		r.isolateFaults(m.Depth, func() {
			r.groupKey, r.rowID, r.rowOwners = nil, rowID{encoded: o.q.rowID}, from
			if o.next.processRow(readers[i].stage, o.row, m); r.rowErr != nil && readers[i].faults != nil {
				readers[i].sendToFaultStream(r, o.row, m)
			}
			if r.rowErr != nil { // the original message is no longer known, so describe the row
				r.rowErr = fmt.Errorf("%w; the row is %.1000s at %d", r.rowErr, value.OwnItems(o.row[:len(o.row)-1]), at)
			}
		})
	}
}

func (o *reorderBuffer) deadline() int64 {
	if at, ok := o.rows.Next(); ok {
		return saturatingAdd(at, 1)
	}
	return never
}
