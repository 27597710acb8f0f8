package flow

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline's program is a set of continuous SQL queries over message streams. This file is its event loop. The caller passes a batch
// of messages (a Step) to Run.Do, and commits the resulting rows together with the changed operator state.
//
// Any location can publish to an input, so each pair of input stream and publishing location (a Source) has its own event-time clock.
// The slowest clocks set the watermark that closes windows. An unreachable location can thus hold a window open, and the window may
// meanwhile emit early results, called provisional rows.

// Event is a message of the input. Times are Unix milliseconds.
type Event struct {
	Input   int          // the number of its stream in Plan.Inputs
	Origin  clock.Origin // the replica id of the location that published it
	At      int64        // when it was published
	Count   uint16       // the logical counter of its hybrid timestamp; At, Count, Origin and Index identify the message
	Index   uint32       // its index among the messages of its commit
	Time    int64        // the event time; 0 for the later of At and Due
	Due     int64        // it is not processed before this time; 0 for none
	Lead    int64        // how far its time is ahead of the slowest partition of its Kafka source, or UnknownLead
	Depth   uint8        // how many pipelines it has passed through
	Topic   string       // needed only if the stream has a Topic
	Shard   string       // the shard or region that a gathering pipeline has read it from
	Key     []byte       // needed only with Due or Step.Subjects
	Payload []byte
}

func (e *Event) source() Source { return Source{e.Input, e.Origin} }

// Step is the input of one call of Run.Do: a batch of events whose effects commit in one transaction.
type Step struct {
	Events []Event
	Now    int64         // the time that functions see
	Random func() uint64 // may be nil
	// Location is the name of the location that runs the step.
	Location string
	// Upto is the publication time up to which the input is complete after this step, except for the sources in Unread. It is 0 if unknown.
	Upto           int64
	UptoObservedAt int64          // the time at which Upto was looked up; with 0 the step emits no provisional rows
	Unread         []Source       // sources that have messages after Events, and so are not idle
	Closed         []clock.Origin // replica ids that are retired: they publish nothing after Events and Unread
	Members        []clock.Origin // replica ids that can publish; may be nil
	Shared         []SharedClock  // of the Kafka sources whose events are divided by key
	// Find visits, in key order, the documents of a table whose field has the given value, or all documents if field is empty. See also KeysAfter.
	// indexed is false when no index covers the field. Programs without joins do not need it.
	Find func(table, field string, wanted value.Value, visit func(doc value.Value) bool) (indexed bool, err error)
	// Write stores a row for a table as soon as it is produced. If it refuses the row, later rows of the step do not see it. Write may be nil.
	Write func(row *Row) (refused error)
	// WholeKey returns the stored form of a key, for tables in which a document has two. It may be nil.
	WholeKey func(table, key string) string
	// CheckElsewhere fails if a join matches a document that Find cannot reach. It may be nil.
	CheckElsewhere func(table, field string, wanted value.Value, matches func(doc value.Value) bool) error
	// Script calls a JavaScript function of the program, and returns its result as JSON. An error becomes a Fault. Script may be nil.
	Script func(name string, args []value.Value) ([]byte, error)
	// Overdue reports that the step has taken too long, and should leave the rest for the next one. It may be nil.
	Overdue func() bool
	// Subjects is nil outside regions, where the state has no provenance.
	Subjects Subjects
}

// Row is a row that leaves the program.
type Row struct {
	Into   *pipeline.Stream
	Change pipeline.Change // what the row does to a table
	Text   []byte          // a JSON object
	eventMeta
	Refused  error     // the result of Step.Write
	Before   string    // Step.Write may note here, as JSON, what the row overwrites
	Revision *Revision // nil unless the row is provisional, or finalizes one that was
}

// eventMeta is what a row carries besides its fields.
type eventMeta struct {
	Time  int64 // the event time
	Depth uint8 // the greatest Event.Depth of the events that produced the row

	owners owners
}

// Fault reports an event that could not be processed, or a result row that could not be computed. Event is an index in Step.Events, or -1 for a row.
type Fault struct {
	Event int
	Err   error
	Depth uint8 // the depth of the event, or of the events behind the row

	owners owners // of a row
}

// Result is the output of a step.
type Result struct {
	// Consumed is how many events the step has consumed. A step that reaches its size limits leaves the rest for the next one. More
	// reports that another step is needed, even without events.
	Consumed int
	More     bool
	Rows     []Row
	Faults   []Fault
	Late     []int // events that came too late for a query
	Fired    bool  // a trigger (a scheduled source of rows) has fired, so the state has to be stored
	// Released has the delayed events of earlier steps that have become due. Faults and Late number them after Step.Events.
	Released []Event
}

// Counts holds the counters of a run since the program was deployed.
type Counts struct {
	Events, Rows, Late, Faults uint64
}

// Run is the state of a program for one partition of its input. It belongs to one goroutine.
type Run struct {
	Counts
	// MaxBytes limits the total size of the operator state, a key-value table whose entries are called cells. A row that needs more
	// becomes a Fault, because waiting would stall the watermark that frees space.
	MaxBytes int64

	plan             *Plan
	table            *state.Table
	memory           *state.Memory // has the cells of a run from New, or is nil
	clocks           clocks
	chains           []chain // the operators of each query
	nextFire         []int64 // when each trigger fires next; 0 for a new one
	sequence         uint64  // see nextSequence
	lastID           uint64  // the highest chain.id so far
	untilDue         int64   // how far the clocks have to advance until an operator may emit a row, or never
	nextDue          int64   // when the first delayed event is due, or never
	advanceRequested bool    // an operator has work to do before the next event, even if the watermark stands still
	damaged          bool    // a cell is missing or cannot be decoded

	partitionKey []byte // the current key of PARTITION WITH, as JSON
	groupKey     []byte // the GROUP BY values of the row that is being passed to an output rate limiter
	rowID        rowID
	previewing   bool // the current row is provisional, so other queries do not get it
	now          int64
	eventLate    bool // the current event came late
	tables       joinTables
	env          *closure.Env
	rowErr       error // the first error of the current event or row
	allocated    int   // bytes that functions have allocated for it
	work         int   // rows and documents that the step has examined for joins and patterns
	out          *Result
	write        func(*Row) error // Step.Write
	overdue      func() bool      // Step.Overdue
	// releasing is true while the run emits rows that were buffered in its state.
	releasing  bool
	outputJSON []byte          // the JSON text of the step's rows
	inputRows  [][]value.Value // a row buffer for each input
	outputRows [][]value.Value // a row buffer for each query

	subjects  Subjects // Step.Subjects
	erasing   bool     // rows leave their windows without a result
	rowOwners owners   // of the buffered row that is being emitted, for its fault
	// cacheOwners are the owners of the current row of a query that calls a cache, and of the entries that it has read.
	cacheOwners owners

	lastPrefetch missCount // the counters as of the last decision whether to prefetch
}

// maxEventMemory limits what functions allocate for one event, or for one row of a window.
const maxEventMemory = 16 << 20

// newRun returns a run that has no operators yet.
func (p *Plan) newRun(table *state.Table) *Run {
	r := &Run{MaxBytes: DefaultMaxBytes, plan: p, table: table, clocks: newClocks(p), untilDue: never, chains: make([]chain, len(p.queries)),
		outputRows: make([][]value.Value, len(p.queries)), nextFire: make([]int64, len(p.triggers))}
	for _, input := range p.Inputs {
		r.inputRows = append(r.inputRows, make([]value.Value, len(input.Row)))
	}
	r.loadInputClocks()
	r.loadNextDue()
	return r
}

var errDamagedCell = errors.New("a cell in the state of the pipeline is missing or damaged")

// Err reports that cells could not be read. The caller must then discard the step and the run.
func (r *Run) Err() error {
	if err := r.table.Err(); err != nil || !r.damaged {
		return err
	}
	return errDamagedCell
}

// nextSequence returns a number above all that the partition has used. A key that contains it is known to be new.
func (r *Run) nextSequence() uint64 {
	r.sequence++
	return r.sequence
}

// Do processes the events of a step, and closes the windows that are due. The caller checks Err afterwards.
func (r *Run) Do(s *Step) Result {
	var out Result
	r.beginStep(s, &out)
	// First delete the state of queries that a redeployment has removed. Events wait until that is done.
	out.More = !removeDropped(r) || !r.process(s)
	r.storeInputClocks()
	if r.updateDeadline(); r.memory != nil {
		r.commitToMemory()
	}
	r.Events += uint64(out.Consumed)
	r.Rows += uint64(len(out.Rows))
	r.Faults += uint64(len(out.Faults))
	r.out, r.env, r.tables, r.write, r.overdue = nil, nil, joinTables{}, nil, nil
	r.subjects, r.rowOwners = nil, nil
	return out
}

// process does the work of a step, and returns false if it leaves some for the next one.
func (r *Run) process(s *Step) (done bool) {
	// Sources with unread messages hold back the watermark. advance closes the windows that are due, and returns false if the step
	// must end first.
	if r.clocks.holdForUnread(s.Unread, s.Events); !r.advance() {
		return false
	}
	fireTriggers(r, s.Now)
	r.prefetch(s.Events)
	for out := r.out; ; out.Consumed++ {
		r.rowErr, r.allocated = nil, 0
		if r.advanceRequested && !r.advance() {
			return false
		}
		if out.Consumed == len(s.Events) {
			break
		}
		e := &s.Events[out.Consumed]
		if !r.releaseDelayed(s, e.At) {
			return false
		}
		if r.eventLate = false; r.stepFull() || !r.admit(e) {
			return false
		}
		r.recordOutcome(out.Consumed, e.Depth)
	}
	if !r.releaseDelayed(s, max(s.Now, s.Upto)) {
		return false
	}
	r.clocks.advanceIdle(s.Upto, s.Unread)
	r.clocks.dropClosedOrigins(s.Closed, s.Unread)
	return r.advance() && s.preview(r) // preview emits the provisional rows
}

// recordOutcome reports the current event as a fault or as late, if it is one.
func (r *Run) recordOutcome(index int, depth uint8) {
	if r.rowErr != nil {
		r.out.Faults = append(r.out.Faults, Fault{Event: index, Err: r.rowErr, Depth: depth})
	}
	if r.eventLate {
		r.out.Late = append(r.out.Late, index)
	}
	r.rowErr, r.allocated = nil, 0
}

// beginStep creates the environment of expressions. Each step gets a new one, because expressions cache what is constant within a step.
func (r *Run) beginStep(s *Step, out *Result) {
	r.out, r.tables.find, r.write, r.now, r.work = out, s.Find, s.Write, s.Now, 0
	r.tables.wholeKey, r.tables.checkElsewhere = s.WholeKey, s.CheckElsewhere
	r.overdue, r.clocks.members, r.clocks.shared = s.Overdue, s.Members, s.Shared
	r.subjects = s.Subjects
	r.outputJSON = make([]byte, 0, len(r.outputJSON)+len(r.outputJSON)/8) // a new buffer, because earlier rows still point into the old one
	grow := func(bytes int) error {
		if r.allocated += bytes; r.allocated <= maxEventMemory {
			return nil
		}
		r.fail(fmt.Errorf("the expressions take more than %d MiB", maxEventMemory>>20))
		return r.rowErr
	}
	r.env = &closure.Env{Failed: &r.rowErr, Grow: grow, Context: &fn.Context{NowMs: s.Now, Random: s.Random, Script: scriptsOf(r, s), Grow: grow, Fail: r.fail}}
	r.plan.shape.Begin(r.env, value.Object())
}

func (r *Run) fail(err error) {
	if r.rowErr == nil {
		r.rowErr = err
	}
}

// consume processes one event. It returns false when the windows that end before the event have already filled the step.
func (r *Run) consume(e *Event, readers []streamReader) bool {
	at, hasRow, err := e.decode(r.plan.Inputs[e.Input], r.inputRows[e.Input])
	if err != nil {
		r.fail(err)
	}
	if err != nil || !hasRow { // only rows move clocks
		return true
	}
	r.clocks.setStateNearlyFull(r.table.Bytes() > r.MaxBytes/4*3)
	if r.clocks.observe(e, at); !r.advance() || r.stepFull() {
		return false
	}
	r.eventLate = false // a row of a closing window may have been late
	r.rowID = rowID{event: e}
	if owners, ok := r.eventOwners(e, r.inputRows[e.Input]); ok {
		r.fanOut(readers, r.inputRows[e.Input], eventMeta{at, e.Depth, owners})
	}
	return true
}

// fanOut passes a row to all readers of its stream. A reader that fails does not affect the others.
func (r *Run) fanOut(readers []streamReader, row []value.Value, m eventMeta) {
	var firstErr error
	for i := range readers {
		r.rowErr = nil
		if r.deliver(&readers[i], row, m); r.rowErr != nil && readers[i].faults != nil {
			readers[i].sendToFaultStream(r, row, m)
		}
		if firstErr == nil {
			firstErr = r.rowErr
		}
	}
	r.rowErr = firstErr
}

// deliver passes a row to one reader of its stream.
func (r *Run) deliver(reader *streamReader, row []value.Value, m eventMeta) {
	if r.plan.Program.UsesCache {
		defer func(outer owners) { r.cacheOwners = outer }(r.cacheOwners)
		r.cacheOwners = m.owners
	}
	if reader.partitionKey != nil {
		before := r.partitionKey
		defer func() { r.partitionKey = before }()
		if !reader.setPartitionKey(r, row) {
			return
		}
	}
	switch reader.stage {
	case asInput:
		r.filterRow(reader.query, row, m)
	case asJoin:
		r.joinTable(reader.query, row, m)
	case asList:
		unnest(r, reader.query, row, m)
	default: // a side of a stream join, or an element of a row pattern
		r.chains[reader.query].source.processRow(reader.stage, row, m)
	}
}

// setPartitionKey makes the key of a row the current key of PARTITION WITH. It returns false when the row has none.
func (reader *streamReader) setPartitionKey(r *Run, row []value.Value) bool {
	key, c := reader.partitionKey(r.env, row), &r.chains[reader.query]
	c.partitionKey = r.plan.queries[reader.query].appendKey(c.partitionKey[:0], key)
	r.partitionKey = c.partitionKey
	return !key.IsNull() && r.rowErr == nil
}

// isolateFaults calls do to emit a row that was buffered in the state. A failure is a fault of that row, not of the current event.
func (r *Run) isolateFaults(depth uint8, do func()) {
	outerErr, allocated, releasing, part := r.rowErr, r.allocated, r.releasing, r.partitionKey
	r.rowErr, r.allocated, r.releasing = nil, 0, true
	outerOwners := r.rowOwners
	r.rowOwners = nil
	do()
	if r.rowErr != nil {
		r.out.Faults = append(r.out.Faults, Fault{-1, r.rowErr, depth, r.rowOwners})
	}
	r.rowOwners = outerOwners
	r.rowErr, r.allocated, r.releasing, r.partitionKey = outerErr, allocated, releasing, part
}

// filterRow applies the filter of a query to a row of its input, and passes the row on to the window or the output.
func (r *Run) filterRow(queryIndex int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[queryIndex]
	if q.UsesCache {
		defer func(outer owners) { r.cacheOwners = outer }(r.cacheOwners)
		r.cacheOwners = r.cacheOwners.union(m.owners) // a join has added those of a document
	}
	if q.filter != nil && !q.filter(r.env, row) {
		return
	}
	if q.Window != nil {
		r.chains[queryIndex].window.processRow(asInput, row, m)
		return
	}
	r.groupKey = nil
	r.output(queryIndex, row, m)
}

// output applies HAVING and the output rate limiter to a result row.
func (r *Run) output(queryIndex int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[queryIndex]
	if q.having != nil && !q.having(r.env, row) || r.rowErr != nil {
		return
	}
	if q.Rate != nil {
		r.chains[queryIndex].rate.processRow(asInput, row, m)
		return
	}
	r.emit(queryIndex, row, m)
}

// emit computes the columns that a query selects, and passes them on.
func (r *Run) emit(queryIndex int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[queryIndex]
	if q.UsesCache {
		row = q.columnsInOrder(r, row)
		m = m.with(r.cacheOwners)
	}
	if q.emit != nil {
		if failIfOverHardLimit(r) {
			return
		}
		start := len(r.outputJSON)
		r.outputJSON = q.emit(r.env, row, r.outputJSON)
		if r.rowErr != nil {
			return
		}
		text := r.outputJSON[start:len(r.outputJSON):len(r.outputJSON)]
		r.out.Rows = append(r.out.Rows, Row{Into: q.Into, Change: q.Change, Text: text, eventMeta: m})
		added := &r.out.Rows[len(r.out.Rows)-1]
		if q.Into.Time >= 0 {
			r.setOutputTime(added)
		}
		if q.Into.Table && r.write != nil {
			added.Refused = r.write(added)
		}
		if added.Refused == nil {
			recordWrite(r, added) // so that later joins in this step find the document
		}
	}
	if len(q.downstream) == 0 || r.previewing {
		return
	}
	if r.outputRows[queryIndex] == nil {
		r.outputRows[queryIndex] = make([]value.Value, len(q.fields)+1)
	}
	fields := r.outputRows[queryIndex]
	for i, field := range q.fields {
		if q.emit != nil { // a second evaluation could give another UUID or random number
			fields[i], _ = value.Lazy(r.out.Rows[len(r.out.Rows)-1].Text).Get(q.Select[i].Name)
			continue
		}
		if q.UsesCache {
			fields[i] = row[i]
			continue
		}
		fields[i] = field(r.env, row)
	}
	if r.rowErr != nil {
		return
	}
	fields[len(q.fields)] = value.Int(m.Time)
	id := r.rowID
	if q.stateful() {
		r.rowID = rowID{encoded: q.rowID}
	}
	r.fanOut(q.downstream, fields, m)
	r.rowID = id
}

// setOutputTime applies the option event.time of an output. An unreadable time is a fault, but does not cost the row.
func (r *Run) setOutputTime(row *Row) {
	field, _ := value.Lazy(row.Text).Get(row.Into.Fields[row.Into.Time].Name)
	at, err := EventTime(field, row.Time)
	if err != nil {
		r.out.Faults = append(r.out.Faults, Fault{-1, fmt.Errorf("a row of %s keeps the time of its query: %w", row.Into.Name, err), row.Depth, row.owners})
		return
	}
	row.Time = at
}
