package flow

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// streamJoin is the operator for a windowed join of two streams, such as orders with the payments that follow within ten minutes. Each
// side (0 is left, 1 is right) has a time window (Sliding), a count-based window (LastRows) or none. In time windows, whether two rows
// match depends on their event times, not on their arrival order. The rows that a row matches are its partners.
//
// In the methods, o.q is the compiled query, and o.r is the running program, whose rowErr is the failure of the current row.
type streamJoin struct {
	joinBuffer
	unmatched state.Timers // the rows of an outer join that still wait for a partner; see outerjoin.go
	// Scratch space, reused for each row.
	joined   []value.Value
	partners []bufferedRow
	fields   []byte
}

// maxJoinMatches limits the results of one row.
const maxJoinMatches = 10_000

func newStreamJoin(base operatorBase) *streamJoin {
	base.interval = base.q.evictInterval()
	o := &streamJoin{joinBuffer: joinBuffer{operatorBase: base, rows: base.timers(rowSpace)}, joined: make([]value.Value, len(base.q.From.Row))}
	if o.unmatched = o.timers(unmatchedSpace); o.waitsForPartner(0) || o.waitsForPartner(1) {
		o.interval = 1
	}
	return o
}

// fieldsOf returns the fields of a side in the joined row.
func (o *streamJoin) fieldsOf(side int) []value.Value {
	s := &o.q.StreamJoin.Sides[side]
	return o.joined[s.First : s.First+len(s.From.Fields)]
}

// evaluateScope sets o.scope to the key under which the row is buffered and finds partners: the query's partition key (PARTITION WITH),
// followed by the join key. It returns false if the join key is null, which matches nothing.
func (o *streamJoin) evaluateScope(side int, row []value.Value) bool {
	s := &o.q.StreamJoin.Sides[side]
	if o.scope = o.appendPartitionKey(o.scope[:0]); s.JoinField == nil {
		return true
	}
	key := row[s.JoinField.ID-s.First]
	o.scope = o.q.appendKey(o.scope, key)
	return !key.IsNull()
}

// processRow joins a row with the buffered rows of the other side, and buffers it if later rows can match it. port is asLeft or
// asRight. Each side keeps its buffered rows in one linked list for each key (o.scope), and heads are the starts of those two
// lists.
func (o *streamJoin) processRow(port int, row []value.Value, m eventMeta) {
	r, side := o.r, asLeft-port // asRight is asLeft-1
	own, other := &o.q.StreamJoin.Sides[side], &o.q.StreamJoin.Sides[1-side]
	if m.Time < o.watermark {
		r.countLate()
		return
	}
	copy(o.fieldsOf(side), row)
	o.joined[len(o.joined)-1] = row[len(row)-1] // the last value of a row is its event time
	if test := o.q.sides[side]; test != nil && !test(r.env, o.joined) || r.rowErr != nil {
		return
	}
	hasKey := o.evaluateScope(side, row)
	heads := o.heads(o.scope)
	if o.partners = o.partners[:0]; hasKey {
		o.findPartners(side, heads[1-side], m.Time)
	}
	// A side without a window has an empty Kind. Its rows are still buffered if the other side has a time window, because their
	// partners may arrive out of order. number stays 0 if the row is not buffered.
	var number uint64
	if r.rowErr == nil && (o.isCountBased(side) || hasKey && (own.Kind != "" || other.Kind == pipeline.Sliding)) {
		if o.fields = append(appendRow(o.fields[:0], o.fieldsOf(side)), m.owners...); r.hasCapacity(len(o.scope) + len(o.fields)) {
			number = o.insert(side, heads, o.fields, m)
		}
	}
	if r.rowErr == nil {
		o.trackPartners(side, number, m) // updates o.unmatched
	}
	for i := 0; i < len(o.partners) && r.rowErr == nil; i++ {
		partner, meta := &o.partners[i], m.with(o.partners[i].owners)
		o.fill(partner)
		// Depth is a hop count, which stops loops between programs.
		meta.Time, meta.Depth = max(m.Time, partner.Time), max(m.Depth, partner.Depth)
		o.joined[len(o.joined)-1] = value.Int(meta.Time)
		r.filterRow(o.q.number, o.joined, meta) // passes the result to the rest of the query
	}
	// In version 1 of the pipeline language, an outer join emits an unmatched row at once, padded with nulls.
	if len(o.partners) == 0 && own.Outer && !o.waitsForPartner(side) && r.rowErr == nil {
		clear(o.fieldsOf(1 - side))
		r.filterRow(o.q.number, o.joined, m)
	}
	o.emitDisplaced(side, number, m.Time) // an outer join emits the unmatched row that this one pushed out of a count-based window
	clear(o.partners)                     // drop the references, so that the rows' memory can be freed
}

// fill puts a buffered row into the joined row.
func (o *streamJoin) fill(x *bufferedRow) {
	dec := o.decode(x.fields)
	dec.row(o.fieldsOf(x.side))
	x.owners = dec.remaining
}

// findPartners sets o.partners to the rows of the other side that the current row matches, in their order of arrival.
func (o *streamJoin) findPartners(side int, head link, at int64) {
	own, other := &o.q.StreamJoin.Sides[side], &o.q.StreamJoin.Sides[1-side]
	if !o.isCountBased(side) {
		head = o.seek(1-side, head, saturatingAdd(at, own.Size))
	}
	for next := head; o.r.rowErr == nil && (o.isCountBased(1-side) || next.expiry > at); {
		x, found := o.followLink(1-side, next)
		if !found {
			break
		}
		if next = x.next; !o.inWindow(own, other, at, x.Time) {
			continue
		}
		if o.fill(&x); o.q.on(o.r.env, o.joined) {
			o.partners = append(o.partners, x)
		}
		if len(o.partners) > maxJoinMatches {
			o.r.fail(fmt.Errorf("a row of %s matches more than %d rows of %s: make the window shorter, or the condition after ON narrower", own.From.Name, maxJoinMatches, other.From.Name))
		}
	}
	slices.SortFunc(o.partners, byArrival)
}

func byArrival(a, b bufferedRow) int { return cmp.Compare(a.number, b.number) }

// inWindow reports whether a new row and a buffered row of the other side are close enough in time.
func (o *streamJoin) inWindow(own, other *pipeline.Side, at, bufferedAt int64) bool {
	if bufferedAt == at && own.Kind == pipeline.Sliding && o.q.language2 { // otherwise the result would depend on arrival order
		return true
	}
	if bufferedAt <= at {
		return other.Kind == pipeline.LastRows || other.Kind == pipeline.Sliding && at-bufferedAt < other.Size
	}
	return own.Kind == pipeline.LastRows || own.Kind == pipeline.Sliding && bufferedAt-at < own.Size
}

// evictInterval is how often, in event time, a join of streams evicts rows: 16 times per length of its shortest time window; 0 for never.
func (q *query) evictInterval() (interval int64) {
	for i := range q.StreamJoin.Sides {
		if s := &q.StreamJoin.Sides[i]; s.Kind == pipeline.Sliding && (interval == 0 || s.Size/16 < interval) {
			interval = max(1, s.Size/16)
		}
	}
	return interval
}
