package flow

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// ErrState means that a state is damaged, or was stored by a program with another fingerprint.
var ErrState = errors.New("the state of the pipeline cannot be read")

// decoder reads a state. After the first failure it returns zeros.
type decoder struct {
	b    []byte
	fail bool
}

func (r *decoder) advance(n int) {
	if n <= 0 {
		r.fail, r.b = true, nil
		return
	}
	r.b = r.b[n:]
}

func (r *decoder) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	r.advance(n)
	return v
}

func (r *decoder) int() int64 {
	v, n := binary.Varint(r.b)
	r.advance(n)
	return v
}

func (r *decoder) byte() (b byte) {
	if len(r.b) == 0 {
		r.fail = true
		return 0
	}
	b, r.b = r.b[0], r.b[1:]
	return b
}

// count reads the length of a list, whose elements have at least one byte each.
func (r *decoder) count() int {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.fail, r.b = true, nil
		return 0
	}
	return int(n)
}

func (r *decoder) text() string {
	n := r.count()
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

// Resume continues from a state of this program. An empty state is that of a new partition.
func (p *Plan) Resume(state []byte) (*Run, error) {
	r := p.New()
	if len(state) == 0 {
		return r, nil
	}
	if len(state) < stateHead || state[0] != stateVersion || binary.LittleEndian.Uint64(state[1:]) != p.fingerprint {
		return nil, ErrState
	}
	dec := &decoder{b: state[stateHead:]}
	r.Counts = dec.counts()
	r.clocks.mark = dec.int()
	r.clocks.marked = r.clocks.mark != math.MinInt64
	r.clocks.others = dec.int()
	for range dec.count() {
		o := originClock{id: clock.Origin(dec.uint())}
		if len(p.Inputs) > 1 {
			o.input = int(dec.uint())
		}
		o.published, o.eventTime = dec.int(), dec.int()
		r.clocks.list = append(r.clocks.list, o)
	}
	for _, s := range sections {
		for i := range p.queries {
			if q := &p.queries[i]; s.has(q) {
				restoreQuery(r, dec, q, &s)
			}
		}
	}
	for i := range r.nextFire {
		r.nextFire[i] = dec.int()
	}
	if dec.fail || len(dec.b) > 0 {
		return nil, ErrState
	}
	return r, nil // r.nextClose is in the past, so the first step checks all windows
}

func (r *decoder) counts() Counts {
	return Counts{Events: r.uint(), Rows: r.uint(), Late: r.uint(), Faults: r.uint()}
}

// CountsIn reads the counters in a stored state. It does not need the program that wrote the state.
func CountsIn(state []byte) Counts {
	if len(state) < stateHead || state[0] != stateVersion {
		return Counts{}
	}
	return (&decoder{b: state[stateHead:]}).counts()
}

func restoreQuery(r *Run, dec *decoder, q *query, s *section) {
	if !q.keyed() {
		s.restore(r, dec, q, &r.states[q.number].keyState)
		return
	}
	for range dec.count() {
		part := dec.text()
		h := r.states[q.number].parts[part]
		if h == nil {
			h = newKeyState(r, q, part)
		}
		s.restore(r, dec, q, h)
	}
}

func restoreWindows(r *Run, dec *decoder, q *query, h *keyState) {
	target := &h.windows
	target.closedUpto, target.rows = dec.int(), dec.int()
	for range dec.count() {
		w := window{groups: map[string]*group{}}
		w.start, w.last = dec.times()
		for range dec.count() {
			key := dec.text()
			g, size := dec.group(q.Window.Aggregates)
			w.groups[key] = &g
			w.size += r.grow(len(key) + 2 + size)
		}
		target.open = append(target.open, w)
	}
	target.buffers = readBuffers(r, dec, len(q.args))
	if n := dec.count(); n > 0 {
		target.sessions = make(map[string][]*session, n)
		for range n {
			key := dec.text()
			for range dec.count() {
				item := &session{}
				item.start, item.last = dec.times()
				item.group, item.size = dec.group(q.Window.Aggregates)
				item.size += len(key) + 12
				r.grow(item.size)
				target.sessions[key] = append(target.sessions[key], item)
			}
		}
	}
}

func readBuffers(r *Run, dec *decoder, values int) map[string][]bufferedRow {
	n := dec.count()
	if n == 0 {
		return nil
	}
	out := make(map[string][]bufferedRow, n)
	for range n {
		key := dec.text()
		r.grow(len(key) + 2)
		for range dec.count() {
			e := bufferedRow{eventMeta{dec.int(), dec.byte()}, make([]value.Value, values)}
			for i := range e.args {
				e.args[i] = dec.value()
			}
			r.grow(e.size())
			out[key] = append(out[key], e)
		}
	}
	return out
}

func restoreStreamJoin(r *Run, dec *decoder, q *query, h *keyState) {
	h.streamJoin.evictedUpto = dec.int()
	for i := range h.streamJoin.sides {
		target := &h.streamJoin.sides[i]
		target.rows = readBuffers(r, dec, len(q.StreamJoin.Sides[i].From.Fields))
		for range dec.count() {
			key := dec.text()
			r.grow(len(key) + 2)
			target.order = append(target.order, key)
		}
	}
}

func restoreRates(r *Run, dec *decoder, _ *query, h *keyState) {
	results := func() (out []delayedRow) {
		for range dec.count() {
			item := delayedRow{group: dec.text(), eventMeta: eventMeta{dec.int(), dec.byte()}}
			if n := dec.count(); n > 0 {
				item.row = make([]value.Value, n)
			}
			for i := range item.row {
				item.row[i] = dec.value()
			}
			r.grow(item.size())
			out = append(out, item)
		}
		return out
	}
	h.rates.closedUpto = dec.int()
	for range dec.count() {
		p := period{start: dec.int(), indexOf: map[string]int{}, rows: results()}
		for i := range p.rows {
			p.indexOf[p.rows[i].group] = i
		}
		h.rates.periods = append(h.rates.periods, p)
	}
	h.rates.latest = results()
}

func restoreMatches(r *Run, dec *decoder, q *query, h *keyState) {
	target := &h.matches
	target.expiredUpto, target.begun = dec.int(), dec.byte() == 1
	for stage := range target.waiting {
		for range dec.count() {
			key := dec.text()
			for range dec.count() {
				p := &partialMatch{row: make([]value.Value, len(q.From.Row)), size: 24 + len(key)}
				p.first, p.Time = dec.times()
				p.Depth = dec.byte()
				for i := range p.row {
					p.row[i] = dec.value()
				}
				for i := range p.row[:q.Pattern.Stages[stage].First] {
					p.size += encodedSize(p.row[i]) + 1
				}
				r.grow(p.size)
				target.wait(stage, key, p, q.Pattern.Stages[stage].Absent)
			}
		}
	}
}

func (r *decoder) times() (start, last int64) {
	start = r.int()
	return start, start + r.int()
}

func (r *decoder) group(aggregates []pipeline.AggregateCall) (g group, size int) {
	g = group{depth: r.byte(), aggregates: make([]accumulator, len(aggregates))}
	for i := range g.aggregates {
		size += g.aggregates[i].read(r, aggregates[i].Kind)
	}
	return g, size
}

func (r *decoder) value() value.Value {
	text := r.text()
	if text == "" {
		return value.Null()
	}
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	r.fail = r.fail || err != nil
	return v
}

// read reads an aggregate, and returns its size as add counts it.
func (t *accumulator) read(dec *decoder, kind string) (size int) {
	t.count, t.intSum = dec.int(), dec.int()
	t.sum, t.squares = math.Float64frombits(dec.uint()), math.Float64frombits(dec.uint())
	t.value = dec.value()
	if t.count > 0 {
		size = accumulatorSize + encodedSize(t.value)
	}
	if kind == "collect" {
		t.list, t.value = slices.Clone(t.value.Items()), value.Null()
		for _, v := range t.list {
			size += itemSize(v)
		}
	}
	if n := dec.count(); n > 0 {
		t.seen = map[string]struct{}{}
		for range n {
			s := dec.text()
			t.seen[s] = struct{}{}
			size += len(s) + 1
		}
	}
	return size
}

// WatermarkIn reads the watermark of a state, in Unix milliseconds; 0 when it has none.
func WatermarkIn(state []byte) int64 {
	if len(state) < stateHead || state[0] != stateVersion {
		return 0
	}
	dec := decoder{b: state[stateHead:]}
	dec.counts()
	if mark := dec.int(); mark != math.MinInt64 {
		return mark
	}
	return 0
}
