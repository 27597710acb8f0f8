package flow

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// windowState is the state of the windows of one query. The kind of the windows decides which fields are used.
type windowState struct {
	closedUpto int64                    // windows that end up to this time are closed
	open       []window                 // sorted by time; if windows count rows, only the last one accepts rows
	rows       int64                    // the rows in the last window, if windows count rows
	buffers    map[string][]bufferedRow // the last rows of each group, for sliding windows
	sessions   map[string][]*session    // of each group, by time
}

// window is one open window with all of its groups.
type window struct {
	// start and last are the times of the first and last row if the window counts rows. Otherwise they are its first and
	// last millisecond, and last is 0 if the window has the Size of its query.
	start, last int64
	groups      map[string]*group // by their keys as JSON, with a comma after each
	size        int
}

// group aggregates the rows that have the same keys.
type group struct {
	aggregates []accumulator
	depth      uint8 // see eventMeta
}

// addToWindow adds a row to its window.
func (r *Run) addToWindow(number int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[number]
	key := make([]byte, 0, 64)
	for _, eval := range q.keys {
		key = append(value.AppendJSON(key, eval(r.env, row)), ',')
	}
	if r.arguments(q, row); r.failed != nil {
		return
	}
	state := &r.current(q).windows
	switch q.Window.Kind {
	case pipeline.Tumbling:
		w := state.tumblingWindow(q, m.Time)
		if w == nil {
			r.countLate()
			return
		}
		r.nextClose = min(r.nextClose, w.end(q)+q.lag) // a window that was cut ends before its period
		r.addToGroup(q, w, key, m)
	case pipeline.Batch:
		addToBatch(r, number, key, m)
	case pipeline.Running:
		if len(state.open) == 0 {
			state.open = []window{{groups: map[string]*group{}}}
		}
		w := &state.open[0]
		if r.addToGroup(q, w, key, m) {
			r.emitGroup(number, string(key), w.groups[string(key)], m.Time, m.Time)
		}
	case pipeline.Session:
		addToSession(r, q, key, m)
	default:
		addToSliding(r, number, key, m)
	}
}

// arguments computes what a row adds to the aggregates.
func (r *Run) arguments(q *query, row []value.Value) {
	r.args = r.args[:0]
	for _, arg := range q.args {
		v := value.Null()
		if arg != nil {
			v = arg(r.env, row)
		}
		r.args = append(r.args, v)
	}
}

// hasRoom reports whether the state has room for a row in a group, which is nil for a new one. If not, it fails the row.
func (r *Run) hasRoom(q *query, g *group, key []byte) bool {
	growth := 0
	if g == nil {
		growth = len(key)
	}
	for i, v := range r.args {
		if kind := q.Window.Aggregates[i].Kind; kind == "distinctcount" || kind == "collect" || kind == "union" {
			growth += itemSize(v)
		} else if v.Kind() >= value.KindString && keepsValue(kind) {
			growth += encodedSize(v)
			if g != nil {
				growth -= encodedSize(g.aggregates[i].value)
			}
		}
	}
	if g != nil && growth <= 0 || r.size+growth <= MaxStateBytes {
		return true
	}
	r.fail(errStateFull)
	return false
}

func keepsValue(kind string) bool {
	return kind == "last" || kind == "first" || kind == "min" || kind == "max"
}

// addToGroup adds a row to its group in a window. It returns false when there is no room.
func (r *Run) addToGroup(q *query, w *window, key []byte, m eventMeta) bool {
	g := w.groups[string(key)]
	if !r.hasRoom(q, g, key) {
		return false
	}
	if g == nil {
		g = &group{aggregates: make([]accumulator, len(q.args))}
		w.groups[string(key)] = g
		w.size += r.grow(len(key) + 2)
	}
	w.size += r.aggregate(q, g, m)
	return true
}

func (r *Run) grow(bytes int) int {
	r.size += bytes
	return bytes
}

// aggregate adds a row to the aggregates of a group, and returns how many bytes State grows by.
func (r *Run) aggregate(q *query, g *group, m eventMeta) (grown int) {
	g.depth = max(g.depth, m.Depth)
	for i, v := range r.args {
		grown += r.grow(g.aggregates[i].add(q.Window.Aggregates[i].Kind, q.args[i] == nil, v))
	}
	return grown
}

// addToBatch is addToWindow for tumbling windows that count rows.
func addToBatch(r *Run, number int, key []byte, m eventMeta) {
	q := &r.plan.queries[number]
	state := &r.current(q).windows
	if len(state.open) == 0 {
		state.open = []window{{groups: map[string]*group{}}}
	}
	w := &state.open[len(state.open)-1]
	if len(w.groups) == 0 {
		w.start = m.Time
	}
	if !r.addToGroup(q, w, key, m) {
		return
	}
	w.last = max(w.last, m.Time)
	if state.rows++; state.rows < q.Window.Size {
		return
	}
	state.open, state.rows = append(state.open, window{groups: map[string]*group{}}), 0
	closeBatches(r, q, state)
}

// closeBatches emits the results of the row-counting windows that are full.
func closeBatches(r *Run, q *query, state *windowState) {
	for len(state.open) > 1 {
		if !r.closeFirst(q, state, state.open[0].last) {
			return
		}
	}
	if len(state.open) == 1 && len(state.open[0].groups) == 0 {
		state.open = nil
	}
}

// floor rounds a time down to a multiple of size.
func floor(at, size int64) int64 {
	return at - ((at%size)+size)%size
}

// timeless reports whether the windows of the query are never closed by the passing of time.
func (q *query) timeless() bool {
	return q.Window.Kind == pipeline.Batch || q.Window.Kind == pipeline.LastRows || q.Window.Kind == pipeline.Running
}

// closeInterval is how often, in event time, the windows of a query are checked. Sessions can end at any time, so they are checked more often.
func (q *query) closeInterval() int64 {
	if q.Window.Kind == pipeline.Session {
		return max(1, q.Window.Size/16)
	}
	return q.Window.Size
}

// closeFirst emits the rows of the earliest window, in the order of their keys, and removes it. When the step becomes full, the window keeps the
// remaining groups and the result is false.
func (r *Run) closeFirst(q *query, state *windowState, last int64) (closed bool) {
	w := &state.open[0]
	var keys []string
	if !r.full() {
		keys = slices.Sorted(maps.Keys(w.groups))
	}
	for i := 0; i < len(keys) && !r.full(); i++ {
		g, groupSize := w.groups[keys[i]], w.size/len(w.groups)
		delete(w.groups, keys[i])
		w.size += r.grow(-groupSize)
		r.emitGroup(q.number, keys[i], g, w.start, last)
	}
	if len(w.groups) > 0 {
		closeLater(r)
		return false
	}
	state.open = slices.Delete(state.open, 0, 1)
	return true
}

// emitGroup emits the row of a group. A failure is a fault of this row alone.
func (r *Run) emitGroup(number int, key string, g *group, start, last int64) {
	q := &r.plan.queries[number]
	row := make([]value.Value, len(q.Window.Row)+2)
	row[len(row)-2], row[len(row)-1] = value.Int(last), value.Int(start)
	r.isolated(g.depth, func() {
		keys, err := value.Parse([]byte("["+key+"null]"), value.DefaultLimits)
		if err != nil {
			r.fail(err)
			return
		}
		copy(row, keys.Items()[:len(q.keys)])
		for i := range g.aggregates {
			row[len(q.keys)+i] = g.aggregates[i].result(q.Window.Aggregates[i].Kind)
		}
		r.output(number, key, row, eventMeta{last, g.depth})
	})
}
