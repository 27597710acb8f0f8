package flow

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Event is a message of the input. Times are Unix milliseconds.
type Event struct {
	Input   int          // the number of its stream in Plan.Inputs
	Origin  clock.Origin // where it was published
	At      int64        // when
	Time    int64        // of what it tells; 0 for At
	Depth   uint8        // how many pipelines it comes from, one after the other
	Payload []byte
}

// Step is what a Run takes in at once.
type Step struct {
	Events []Event
	Now    int64         // the time that functions see
	Random func() uint64 // may be nil
	// Upto says that the Run has all events that were published up to this time, once the step is done. 0 when that is not known.
	Upto int64
	// Find visits the documents of a table in which a field has a value, by their keys, or all of them where the field is empty. indexed is false
	// when no index has the field. Programs without joins do not need it.
	Find func(table, field string, is value.Value, visit func(doc value.Value) bool) (indexed bool, err error)
	// Write stores a row for a table as soon as it is made. Later rows of the step do not see one that it refuses. It may be nil.
	Write func(row *Row) (refused error)
}

// Row is a row that leaves the program.
type Row struct {
	Into   *pipeline.Stream
	Change pipeline.Change // of a table
	Text   []byte          // a JSON object
	moment
	Refused error // the result of Step.Write
}

// moment is what a row has besides its fields.
type moment struct {
	Time  int64 // of the event that it is
	Depth uint8 // the greatest of the events that it was made of
}

// Fault is an event that could not be taken in, or a row that could not be made: then Event is -1.
type Fault struct {
	Event int
	Err   error
	Depth uint8 // of the event, or of those that the row was to be made of
}

// Result is what came of a step.
type Result struct {
	// Taken is how many events the step has taken in. The others are for the next one, as this one has given or done so much; More says that there
	// is a next one in any case.
	Taken  int
	More   bool
	Rows   []Row
	Faults []Fault
	Late   []int // events that came too late for a query
	Fired  bool  // a trigger has come, so that the state is to be stored
}

// Counts tells what happened since the program was deployed.
type Counts struct {
	Events, Rows, Late, Faults uint64
}

// Run is one slice of the input on its way through the program. It belongs to one goroutine.
type Run struct {
	Counts
	plan      *Plan
	clocks    clocks
	holds     []holder // of each query
	fires     []int64  // when each trigger comes; 0 for one that is new
	nextClose int64    // the watermark at which a window may end: above that of no clock
	size      int      // about how many bytes State has

	part   string // at hand
	now    int64
	missed bool // the event at hand came late
	tables tables
	env    *closure.Env
	failed error // of the event or row at hand
	grown  int   // bytes that functions made for it
	work   int   // rows that the step has looked at for others
	out    *Result
	write  func(*Row) error // Step.Write
	// releasing is true while rows that the state has held are handed on.
	releasing bool
	texts     []byte          // of the rows of the step
	rows      [][]value.Value // a row for each input
	args      []value.Value   // what the row at hand adds to totals
	buffer    [][]value.Value // a row for each query
}

// MostState is how many bytes the windows of a slice may take.
const MostState = 2 << 20

// mostMemory bounds what functions make for an event, or for a row of a window.
const mostMemory = 16 << 20

// New begins a slice.
func (p *Plan) New() *Run {
	r := &Run{plan: p, nextClose: math.MinInt64 + 1, buffer: make([][]value.Value, len(p.queries)), fires: make([]int64, len(p.triggers))}
	r.clocks.alone, r.clocks.others = p.Program.Placement == pipeline.ByOrigin, math.MinInt64
	for i := range p.queries {
		r.holds = append(r.holds, holder{held: p.queries[i].begin()})
	}
	for _, in := range p.Inputs {
		r.rows = append(r.rows, make([]value.Value, len(in.Row)))
	}
	return r
}

// Do takes events in.
func (r *Run) Do(s *Step) Result {
	var out Result
	r.begin(s, &out)
	fireTriggers(r, s.Now)
	for out.Taken < len(s.Events) && !r.full() {
		r.failed, r.grown, r.missed = nil, 0, false
		if !r.take(&s.Events[out.Taken]) {
			break
		}
		if r.failed != nil {
			out.Faults = append(out.Faults, Fault{out.Taken, r.failed, s.Events[out.Taken].Depth})
		}
		if r.missed {
			out.Late = append(out.Late, out.Taken)
		}
		out.Taken++
	}
	r.failed = nil
	if out.More = out.Taken < len(s.Events); !out.More {
		r.clocks.silence(s.Upto)
		out.More = closeDue(r) && !r.close()
	}
	r.Events += uint64(out.Taken)
	r.Rows += uint64(len(out.Rows))
	r.Faults += uint64(len(out.Faults))
	r.out, r.env, r.tables, r.write = nil, nil, tables{}, nil
	return out
}

// begin makes what expressions see besides their row. It is made anew for each step, as they keep what does not change in one.
func (r *Run) begin(s *Step, out *Result) {
	r.out, r.tables.find, r.write, r.now, r.work = out, s.Find, s.Write, s.Now, 0
	r.texts = make([]byte, 0, len(r.texts)+len(r.texts)/8) // rows keep the old one
	grow := func(bytes int) error {
		if r.grown += bytes; r.grown <= mostMemory {
			return nil
		}
		r.fail(fmt.Errorf("the expressions take more than %d MiB", mostMemory>>20))
		return r.failed
	}
	r.env = &closure.Env{Failed: &r.failed, Grow: grow, Context: &fn.Context{NowMs: s.Now, Random: s.Random, Grow: grow, Fail: r.fail}}
	r.plan.shape.Begin(r.env, value.Object())
}

func (r *Run) fail(err error) {
	if r.failed == nil {
		r.failed = err
	}
}

// take takes one event in; false when windows that end before it have given too much already.
func (r *Run) take(e *Event) bool {
	at := e.Time
	if at == 0 {
		at = e.At
	}
	in, row := r.plan.Inputs[e.Input], r.rows[e.Input]
	there, err := r.read(e, at)
	if in.Time >= 0 && err == nil && there {
		at, err = timeOf(row[in.Time], at)
		row[len(row)-1] = value.Int(at)
	}
	if err != nil {
		r.fail(err)
	}
	if err != nil || !there { // only rows move clocks
		return true
	}
	if r.clocks.saw(e.Origin, e.Input, e.At, at); closeDue(r) && (!r.close() || r.full()) {
		return false
	}
	r.share(r.plan.first[e.Input], row, moment{at, e.Depth})
	return true
}

// timeOf reads the time that a field has, in Unix milliseconds. Without a value it is the one that is known otherwise.
func timeOf(v value.Value, otherwise int64) (int64, error) {
	if v.IsNull() {
		return otherwise, nil
	}
	if ms, whole := v.Int64(); whole && v.Kind() == value.KindNumber {
		return ms, nil
	}
	at, err := time.Parse(time.RFC3339, v.Str())
	if err != nil {
		return otherwise, fmt.Errorf("the time of the event is %s, want Unix milliseconds or a text such as 2026-01-31T14:05:00Z", short(v))
	}
	return at.UnixMilli(), nil
}

// share gives a row to all that read its stream. One that fails keeps nothing from the others.
func (r *Run) share(readers []reading, row []value.Value, m moment) {
	var first error
	for i := range readers {
		r.failed = nil
		r.hand(&readers[i], row, m)
		if first == nil {
			first = r.failed
		}
	}
	r.failed = first
}

// read makes a row of a message. There is none for a document that was removed.
func (r *Run) read(e *Event, at int64) (there bool, err error) {
	in, row := r.plan.Inputs[e.Input], r.rows[e.Input]
	v, err := value.Parse(e.Payload, value.DefaultLimits)
	if err != nil {
		return false, fmt.Errorf("the message is not JSON: %w", err)
	}
	if in.Of != "" {
		if v, there = v.Get("after"); !there {
			return false, nil
		}
	}
	if v.Kind() != value.KindObject {
		return false, fmt.Errorf("the message is %s, want an object with the fields of %s", v.Kind(), in.Name)
	}
	for i, f := range in.Fields {
		x, _ := v.Get(f.Name)
		if !fits(x, f.Type) {
			return false, fmt.Errorf("the field %s is %s, want %s", f.Name, short(x), f.Type)
		}
		row[i] = x
	}
	row[len(row)-1] = value.Int(at)
	return true, nil
}

func fits(v value.Value, t pipeline.Type) bool {
	if v.IsNull() {
		return true
	}
	switch t {
	case pipeline.String:
		return v.Kind() == value.KindString
	case pipeline.Int, pipeline.Long:
		_, whole := v.Int64()
		return whole && v.Kind() == value.KindNumber
	case pipeline.Double, pipeline.Float:
		return v.Kind() == value.KindNumber
	case pipeline.Bool:
		return v.Kind() == value.KindBool
	}
	return true
}

func short(v value.Value) string {
	const most = 40
	if s := v.String(); len(s) <= most {
		return s
	}
	return "a long " + v.Kind().String()
}

// hand gives a row of a stream to who reads it.
func (r *Run) hand(to *reading, row []value.Value, m moment) {
	if to.part != nil {
		before := r.part
		defer func() { r.part = before }()
		if !enterPart(r, to, row) {
			return
		}
	}
	switch to.stage {
	case asInput:
		r.pass(to.query, row, m)
	case asJoin:
		r.join(to.query, row, m)
	case asLeft, asRight:
		meetRows(r, to.query, to.stage, row, m)
	case asList:
		eachElement(r, to.query, row, m)
	case asAny:
		branch(r, to.query, to.from, row, m)
	default:
		r.follow(to.query, to.stage, row, m)
	}
}

// alone hands on a row of a depth. Its failure is no matter of the event at hand.
func (r *Run) alone(depth uint8, do func()) {
	failed, grown, releasing := r.failed, r.grown, r.releasing
	r.failed, r.grown, r.releasing = nil, 0, true
	do()
	if r.failed != nil {
		r.out.Faults = append(r.out.Faults, Fault{-1, r.failed, depth})
	}
	r.failed, r.grown, r.releasing = failed, grown, releasing
}

// pass gives a row of the input to a query.
func (r *Run) pass(number int, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	if q.filter != nil && !q.filter(r.env, row) {
		return
	}
	if q.Window != nil {
		r.gather(number, row, m)
		return
	}
	r.give(number, "", row, m)
}

// give gives a row that has become of a group, if it is to be and when it is to be.
func (r *Run) give(number int, group string, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	if q.having != nil && !q.having(r.env, row) || r.failed != nil {
		return
	}
	if q.Rate != nil {
		holdBack(r, q, group, row, m)
		return
	}
	r.emit(number, row, m)
}

// emit makes the row that a query selects, and hands it on.
func (r *Run) emit(number int, row []value.Value, m moment) {
	q := &r.plan.queries[number]
	if q.emit != nil {
		if overflows(r) {
			return
		}
		start := len(r.texts)
		r.texts = q.emit(r.env, row, r.texts)
		if r.failed != nil {
			return
		}
		r.out.Rows = append(r.out.Rows, Row{Into: q.Into, Change: q.Change, Text: r.texts[start:len(r.texts):len(r.texts)], moment: m})
		added := &r.out.Rows[len(r.out.Rows)-1]
		if q.Into.Table && r.write != nil {
			added.Refused = r.write(added)
		}
		if added.Refused == nil {
			noteDocument(r, added)
		}
	}
	if len(q.next) == 0 {
		return
	}
	if r.buffer[number] == nil {
		r.buffer[number] = make([]value.Value, len(q.fields)+1)
	}
	made := r.buffer[number]
	for i, field := range q.fields {
		made[i] = field(r.env, row)
	}
	if r.failed != nil {
		return
	}
	made[len(q.fields)] = value.Int(m.Time)
	r.share(q.next, made, m)
}

var errMuch = fmt.Errorf("it gives more than %d rows or %d MiB at once: select shorter fields, make the windows of joins shorter, or the conditions behind ON narrower",
	overfull*mostRows, overfull*mostTexts>>20)

var errFull = errors.New("the windows of the pipeline are full: group by something with fewer values, make the windows or the lateness shorter, or place the pipeline by key")
