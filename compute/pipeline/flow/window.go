package flow

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// gathering is what the windows of one query hold. Which parts are used depends on the kind of the windows.
type gathering struct {
	over     int64                 // windows that end up to this time are closed
	open     []window              // by time; of those with a number of rows only the last one takes rows
	rows     int64                 // in the window, where windows have a number of rows
	trails   map[string][]entry    // the last rows of each group, where windows slide
	sessions map[string][]*session // of each group, by time
}

// window is one that all groups share.
type window struct {
	start, last int64             // of a window with a number of rows: the times of its first and its last one
	groups      map[string]*group // by their keys as JSON, with a comma behind each
	size        int
}

// group is the rows that have their keys in common.
type group struct {
	totals []total
	depth  uint8 // see moment
}

// gather takes a row into its window.
func (r *Run) gather(number int, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	key := make([]byte, 0, 64)
	for _, eval := range q.keys {
		key = append(value.AppendJSON(key, eval(r.env, row)), ',')
	}
	if r.arguments(q, row); r.failed != nil {
		return
	}
	in := &r.in(q).windows
	switch q.Window.Kind {
	case pipeline.Tumbling:
		start := floor(m.Time, q.Window.Size)
		if start+q.Window.Size <= in.over {
			r.late()
			return
		}
		r.into(q, in.find(start), key, m)
	case pipeline.Batch:
		gatherBatch(r, number, key, m)
	case pipeline.Running:
		w := in.find(0)
		if r.into(q, w, key, m) {
			r.result(number, string(key), w.groups[string(key)], m.Time, m.Time)
		}
	case pipeline.Session:
		gatherSession(r, q, key, m)
	default:
		gatherSliding(r, number, key, m)
	}
}

// arguments computes what a row adds to totals.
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

// room tells whether there is room for a row in a group, nil for one that begins with it.
func (r *Run) room(q *query, g *group, key []byte) bool {
	more := 0
	if g == nil {
		more = len(key)
	}
	for i, v := range r.args {
		if kind := q.Window.Totals[i].Kind; kind == "distinctcount" || kind == "collect" || kind == "union" {
			more += itemWeight(v)
		} else if v.Kind() >= value.KindString && keepsValue(kind) {
			more += weight(v)
			if g != nil {
				more -= weight(g.totals[i].value)
			}
		}
	}
	if g != nil && more <= 0 || r.size+more <= MostState {
		return true
	}
	r.fail(errFull)
	return false
}

func keepsValue(kind string) bool {
	return kind == "last" || kind == "first" || kind == "min" || kind == "max"
}

// into adds a row to its group in a window; false when there is no room.
func (r *Run) into(q *query, w *window, key []byte, m moment) bool {
	g := w.groups[string(key)]
	if !r.room(q, g, key) {
		return false
	}
	if g == nil {
		g = &group{totals: make([]total, len(q.args))}
		w.groups[string(key)] = g
		w.size += r.grow(len(key) + 2)
	}
	w.size += r.add(q, g, m)
	return true
}

func (r *Run) grow(by int) int {
	r.size += by
	return by
}

// add adds a row to a group, and gives how many bytes State grows by.
func (r *Run) add(q *query, g *group, m moment) (grown int) {
	g.depth = max(g.depth, m.Depth)
	for i, v := range r.args {
		grown += r.grow(g.totals[i].add(q.Window.Totals[i].Kind, q.args[i] == nil, v))
	}
	return grown
}

// find gives the window that begins at a time. Most events are for the last one.
func (in *gathering) find(start int64) *window {
	i := len(in.open)
	for i > 0 && in.open[i-1].start > start {
		i--
	}
	if i == 0 || in.open[i-1].start != start {
		in.open = slices.Insert(in.open, i, window{start: start, groups: map[string]*group{}})
		i++
	}
	return &in.open[i-1]
}

// gatherBatch is gather for windows that have a number of rows.
func gatherBatch(r *Run, number int, key []byte, m moment) {
	q := &r.plan.queries[number]
	in := &r.in(q).windows
	if len(in.open) == 0 {
		in.open = []window{{groups: map[string]*group{}}}
	}
	w := &in.open[len(in.open)-1]
	if len(w.groups) == 0 {
		w.start = m.Time
	}
	if !r.into(q, w, key, m) {
		return
	}
	w.last = max(w.last, m.Time)
	if in.rows++; in.rows < q.Window.Size {
		return
	}
	in.open, in.rows = append(in.open, window{groups: map[string]*group{}}), 0
	closeBatches(r, q, in)
}

// closeBatches hands on the results of the windows that have their number of rows.
func closeBatches(r *Run, q *query, in *gathering) {
	for len(in.open) > 1 {
		if !r.closeFirst(q, in, in.open[0].last) {
			return
		}
	}
	if len(in.open) == 1 && len(in.open[0].groups) == 0 {
		in.open = nil
	}
}

// floor is the last multiple of a size up to a time.
func floor(at, size int64) int64 {
	return at - ((at%size)+size)%size
}

// timeless tells whether time closes no window of the query.
func (q *query) timeless() bool {
	return q.Window.Kind == pipeline.Batch || q.Window.Kind == pipeline.LastRows || q.Window.Kind == pipeline.Running
}

// pace is how often, in the time of events, it is worth to look at windows. Sessions end at any time, so they are looked at more often.
func (q *query) pace() int64 {
	if q.Window.Kind == pipeline.Session {
		return max(1, q.Window.Size/16)
	}
	return q.Window.Size
}

// closeFirst hands on the rows of the earliest window, in the order of their keys, and removes it. When the step becomes full, the window keeps the
// remaining groups and the result is false.
func (r *Run) closeFirst(q *query, in *gathering, last int64) (closed bool) {
	w := &in.open[0]
	var keys []string
	if !r.full() {
		keys = slices.Sorted(maps.Keys(w.groups))
	}
	for i := 0; i < len(keys) && !r.full(); i++ {
		g, share := w.groups[keys[i]], w.size/len(w.groups)
		delete(w.groups, keys[i])
		w.size += r.grow(-share)
		r.result(q.number, keys[i], g, w.start, last)
	}
	if len(w.groups) > 0 {
		closeLater(r)
		return false
	}
	in.open = slices.Delete(in.open, 0, 1)
	return true
}

// result hands on the row of a group. A failure is that of this row alone.
func (r *Run) result(number int, key string, g *group, start, last int64) {
	q := &r.plan.queries[number]
	row := make([]value.Value, len(q.Window.Row)+2)
	row[len(row)-2], row[len(row)-1] = value.Int(last), value.Int(start)
	r.alone(g.depth, func() {
		keys, err := value.Parse([]byte("["+key+"null]"), value.DefaultLimits)
		if err != nil {
			r.fail(err)
			return
		}
		copy(row, keys.Items()[:len(q.keys)])
		for i := range g.totals {
			row[len(q.keys)+i] = g.totals[i].result(q.Window.Totals[i].Kind)
		}
		r.give(number, key, row, moment{last, g.depth})
	})
}
