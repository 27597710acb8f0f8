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

// ErrState means that a state is not one of a program with these windows.
var ErrState = errors.New("the state of the pipeline cannot be read")

// reader reads a state. After the first failure it gives zeros.
type reader struct {
	b    []byte
	fail bool
}

func (r *reader) took(n int) {
	if n <= 0 {
		r.fail, r.b = true, nil
		return
	}
	r.b = r.b[n:]
}

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	r.took(n)
	return v
}

func (r *reader) int() int64 {
	v, n := binary.Varint(r.b)
	r.took(n)
	return v
}

func (r *reader) byte() (b byte) {
	if len(r.b) == 0 {
		r.fail = true
		return 0
	}
	b, r.b = r.b[0], r.b[1:]
	return b
}

// count reads how many things follow, each of a byte at least.
func (r *reader) count() int {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.fail, r.b = true, nil
		return 0
	}
	return int(n)
}

func (r *reader) text() string {
	n := r.count()
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

// Resume goes on from a state of this program. An empty one is that of a new slice.
func (p *Plan) Resume(state []byte) (*Run, error) {
	r := p.New()
	if len(state) == 0 {
		return r, nil
	}
	if len(state) < stateHead || state[0] != stateVersion || binary.LittleEndian.Uint64(state[1:]) != p.print {
		return nil, ErrState
	}
	in := &reader{b: state[stateHead:]}
	r.Counts = in.counts()
	r.clocks.mark = in.int()
	r.clocks.marked = r.clocks.mark != math.MinInt64
	r.clocks.others = in.int()
	for range in.count() {
		o := origin{id: clock.Origin(in.uint())}
		if len(p.Inputs) > 1 {
			o.in = int(in.uint())
		}
		o.at, o.seen = in.int(), in.int()
		r.clocks.list = append(r.clocks.list, o)
	}
	for _, s := range sections {
		for i := range p.queries {
			if q := &p.queries[i]; s.has(q) {
				restoreQuery(r, in, q, &s)
			}
		}
	}
	for i := range r.fires {
		r.fires[i] = in.int()
	}
	if in.fail || len(in.b) > 0 {
		return nil, ErrState
	}
	return r, nil // r.next is in the past, so that the first step looks at all windows
}

func (r *reader) counts() Counts {
	return Counts{Events: r.uint(), Rows: r.uint(), Late: r.uint(), Faults: r.uint()}
}

// CountsIn reads the counters in a stored state. It does not need the program that wrote the state.
func CountsIn(state []byte) Counts {
	if len(state) < stateHead || state[0] != stateVersion {
		return Counts{}
	}
	return (&reader{b: state[stateHead:]}).counts()
}

func restoreQuery(r *Run, in *reader, q *query, s *section) {
	if !q.parted() {
		s.restore(r, in, q, &r.holds[q.number].held)
		return
	}
	for range in.count() {
		part := in.text()
		h := r.holds[q.number].parts[part]
		if h == nil {
			h = newPart(r, q, part)
		}
		s.restore(r, in, q, h)
	}
}

func restoreWindows(r *Run, in *reader, q *query, h *held) {
	to := &h.windows
	to.over, to.rows = in.int(), in.int()
	for range in.count() {
		w := window{groups: map[string]*group{}}
		w.start, w.last = in.times()
		for range in.count() {
			key := in.text()
			g, size := in.group(q.Window.Totals)
			w.groups[key] = &g
			w.size += r.grow(len(key) + 2 + size)
		}
		to.open = append(to.open, w)
	}
	to.trails = readTrails(r, in, len(q.args))
	if n := in.count(); n > 0 {
		to.sessions = make(map[string][]*session, n)
		for range n {
			key := in.text()
			for range in.count() {
				one := &session{}
				one.start, one.last = in.times()
				one.group, one.size = in.group(q.Window.Totals)
				one.size += len(key) + 12
				r.grow(one.size)
				to.sessions[key] = append(to.sessions[key], one)
			}
		}
	}
}

func readTrails(r *Run, in *reader, values int) map[string][]entry {
	n := in.count()
	if n == 0 {
		return nil
	}
	out := make(map[string][]entry, n)
	for range n {
		key := in.text()
		r.grow(len(key) + 2)
		for range in.count() {
			e := entry{moment{in.int(), in.byte()}, make([]value.Value, values)}
			for i := range e.args {
				e.args[i] = in.value()
			}
			r.grow(e.size())
			out[key] = append(out[key], e)
		}
	}
	return out
}

func restoreMeets(r *Run, in *reader, q *query, h *held) {
	h.meets.over = in.int()
	for i := range h.meets.sides {
		to := &h.meets.sides[i]
		to.rows = readTrails(r, in, len(q.Meeting.Sides[i].From.Fields))
		for range in.count() {
			key := in.text()
			r.grow(len(key) + 2)
			to.order = append(to.order, key)
		}
	}
}

func restoreRates(r *Run, in *reader, _ *query, h *held) {
	results := func() (out []result) {
		for range in.count() {
			one := result{group: in.text(), moment: moment{in.int(), in.byte()}}
			if n := in.count(); n > 0 {
				one.row = make([]value.Value, n)
			}
			for i := range one.row {
				one.row[i] = in.value()
			}
			r.grow(one.size())
			out = append(out, one)
		}
		return out
	}
	h.rates.over = in.int()
	for range in.count() {
		p := period{start: in.int(), at: map[string]int{}, rows: results()}
		for i := range p.rows {
			p.at[p.rows[i].group] = i
		}
		h.rates.periods = append(h.rates.periods, p)
	}
	h.rates.latest = results()
}

func restoreMatches(r *Run, in *reader, q *query, h *held) {
	to := &h.matches
	to.over, to.begun = in.int(), in.byte() == 1
	for stage := range to.waiting {
		for range in.count() {
			key := in.text()
			for range in.count() {
				p := &partial{row: make([]value.Value, len(q.From.Row)), size: 24 + len(key)}
				p.first, p.Time = in.times()
				p.Depth = in.byte()
				for i := range p.row {
					p.row[i] = in.value()
				}
				for i := range p.row[:q.Pattern.Stages[stage].First] {
					p.size += weight(p.row[i]) + 1
				}
				r.grow(p.size)
				to.wait(stage, key, p, q.Pattern.Stages[stage].Absent)
			}
		}
	}
}

func (r *reader) times() (start, last int64) {
	start = r.int()
	return start, start + r.int()
}

func (r *reader) group(totals []pipeline.Total) (g group, size int) {
	g = group{depth: r.byte(), totals: make([]total, len(totals))}
	for i := range g.totals {
		size += g.totals[i].read(r, totals[i].Kind)
	}
	return g, size
}

func (r *reader) value() value.Value {
	text := r.text()
	if text == "" {
		return value.Null()
	}
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	r.fail = r.fail || err != nil
	return v
}

// read reads a total, and gives its size as add counts it.
func (t *total) read(in *reader, kind string) (size int) {
	t.count, t.whole = in.int(), in.int()
	t.sum, t.more = math.Float64frombits(in.uint()), math.Float64frombits(in.uint())
	t.value = in.value()
	if t.count > 0 {
		size = fixed + weight(t.value)
	}
	if kind == "collect" {
		t.list, t.value = slices.Clone(t.value.Items()), value.Null()
		for _, v := range t.list {
			size += itemWeight(v)
		}
	}
	if n := in.count(); n > 0 {
		t.seen = map[string]struct{}{}
		for range n {
			s := in.text()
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
	in := reader{b: state[stateHead:]}
	in.counts()
	if mark := in.int(); mark != math.MinInt64 {
		return mark
	}
	return 0
}
