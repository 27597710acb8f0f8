package pipelinerunner

import (
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/gather"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// positionInterval is how often a partition commits its position if it has only skipped messages of other partitions.
const positionInterval = 10 * time.Second

// errUnreadable marks a failure to read the state table. Retrying the step would fail in the same way.
var errUnreadable = errors.New("the state of the pipeline cannot be read")

// Processor runs a pipeline, a streaming SQL program such as "count the orders per minute", over one partition of its input streams.
// It works in steps. A step processes some messages, and commits the output in one transaction with a checkpoint: the input
// positions and the operators' state, such as open windows. After a crash, a new Processor resumes from that checkpoint.
//
// For each step the caller calls Read, Run, Checkpoint and, after the commit, Committed. If a commit fails, the processor is ahead
// of the stored state, and the caller discards it. Arguments of type time.Duration are readings of a monotonic clock.
//
// The operators' state is in a key-value table whose entries are called cells.
type Processor struct {
	program *Program
	part    partition.Partition
	cursor  *Cursor
	tables  StateTables
	inputs  []*input
	// gatherer replaces inputs in a pipeline that reads all shards; see gathering.go.
	gatherer *gather.Reader
	// region is nil unless this fabric holds one geographic region's part of a parent fabric. It gives the step access to the parent.
	region *regionStep

	stored          record     // the checkpoint as last committed or inherited
	inherits        bool       // stored dates from before this location rejoined or was restored; see handover.go
	run             *flow.Run  // the program's operators with their state
	cells           stateTable // the key-value table that stores that state
	needsCheckpoint bool       // the state was inherited, or converted from another program or format, and is not stored yet

	events   []flow.Event        // the messages of the last read, in the form that the program takes
	messages []*delivery.Message // the message of each event
	consumed int                 // how many of the events run has taken
	hasMore  bool                // the inputs have messages after the events
	horizon  readHorizon         // how complete the input is, which limits how far watermarks may advance
	// members is the fabric's membership, read before the snapshot for the next Read is opened. That snapshot therefore has all
	// messages of each location that members lists as departed.
	members  member.Table
	lastWait int64 // milliseconds until the next window or timer was due, as of the previous step

	committedAt time.Duration // the time of the last commit
}

// Cursor is a partition's position in the one stream that the pipeline subscribes to. The subscription, like a consumer group,
// divides that stream into partitions and stores their positions. The positions in any other inputs are in Checkpoint.State.
type Cursor struct {
	Self           clock.Origin // the replica id of this location
	Declaration    string       // the key of the subscription's definition; see fabric.SubscriptionKey
	SubscriptionID string
	StreamID       string             // Collection.ID
	Tracker        *partition.Tracker // selects the unprocessed messages of the partition
	Upto           subscription.ID    // all messages up to it are done
}

// NewProcessor resumes a partition from its stored checkpoint. cursor is nil for a pipeline that has no subscription, because each
// location processes all events itself.
func NewProcessor(v *fabric.View, tables StateTables, program *Program, part partition.Partition, cursor *Cursor, stored []byte) (*Processor, error) {
	r, err := decodeRecord(stored)
	if err != nil {
		return nil, err
	}
	// Streams are stored as numbered batches of messages. A state transfer from another location may have renumbered them.
	program.lastBatchCaches = map[string]*lastBatchCache{}
	p := &Processor{program: program, part: part, cursor: cursor, tables: tables, stored: r}
	if program.def.Scope.Gathers() {
		return p, p.open(v)
	}
	if p.inputs, err = openInputs(v, program, part, cursor, r.positions); err != nil {
		return nil, err
	}
	return p, p.open(v)
}

// Read reads the next messages of all inputs, unless messages of the last read are still pending. The snapshot v has all
// messages published up to upto, in Unix milliseconds, which is 0 if unknown. durableEnd returns the number of a stream's first
// batch that is not yet durable.
func (p *Processor) Read(v *fabric.View, upto int64, durableEnd func(*fabric.Collection) (uint64, error)) error {
	if p.Pending() > 0 {
		return nil
	}
	p.events, p.messages, p.consumed, p.hasMore = resetSlice(p.events), resetSlice(p.messages), 0, false
	for _, in := range p.inputs { // one view serves all inputs, so that no message is seen while an earlier one is missed
		if err := in.read(v, p.program, durableEnd); err != nil {
			return err
		}
		p.hasMore = p.hasMore || in.hasMore
	}
	if len(p.inputs) == 1 {
		in := p.inputs[0]
		p.events, p.messages, in.events, in.messages = in.events, in.messages, p.events, p.messages
	} else {
		p.merge()
	}
	if p.Pending() == 0 {
		p.consume(0) // move the positions past any messages that the read skipped
	}
	return p.updateHorizon(v, upto)
}

// merge interleaves the messages of several inputs by event time, if the program allows that, and then by commit timestamp. It
// keeps the order within each input. It stops when an input with unread messages runs out, because those may come first.
func (p *Processor) merge() {
	next, times := make([]int, len(p.inputs)), make([][]int64, len(p.inputs))
	for i, in := range p.inputs {
		if times[i] = p.program.plan.MergeTimes(in.events); in.hasMore && len(in.events) > 1 {
			times[i] = times[i][:len(in.events)-1] // the time of the last event depends on the unread one after it
		}
	}
	before := func(i, k int) bool {
		if a, b := times[i][next[i]], times[k][next[k]]; a != b {
			return a < b
		}
		return p.inputs[i].messages[next[i]].Stamp.Less(p.inputs[k].messages[next[k]].Stamp)
	}
	for {
		first := -1
		for i, in := range p.inputs {
			if next[i] == len(times[i]) {
				if in.hasMore {
					first = -1
					break
				}
				continue
			}
			if first < 0 || before(i, first) {
				first = i
			}
		}
		if first < 0 {
			break
		}
		in := p.inputs[first]
		p.events, p.messages = append(p.events, in.events[next[first]]), append(p.messages, in.messages[next[first]])
		next[first]++
	}
	for i, in := range p.inputs {
		if next[i] < len(in.messages)/2 {
			in.doublings = 0 // most of this read goes unused, so the next one returns to the base size
		}
		if next[i] < len(in.messages) { // the next read repeats the rest
			in.readEnd = in.consumed
			if next[i] > 0 {
				in.readEnd = in.messages[next[i]-1].ID
			}
		}
	}
}

// Pending returns the number of events that have been read and have not run yet.
func (p *Processor) Pending() int { return len(p.events) - p.consumed }

// Idle reports whether a step would have nothing to do: no event is pending, no window is open, and everything is stored.
func (p *Processor) Idle() bool {
	return p.Pending() == 0 && p.run.MillisUntilDue() == 0 && !p.hasUnstoredPosition() && !p.needsCheckpoint
}

// Run takes up to limit pending events through the program, and closes the windows that are due. It fills in the events and the time bound of the
// step. out is nil when there is nothing to commit, and more reports that the next step should follow at once.
func (p *Processor) Run(v *fabric.View, step flow.Step, limit int, now time.Duration) (out *Output, more bool, err error) {
	first := p.consumed
	step.Events, more = p.events[first:first+limit], limit < p.Pending()
	p.horizon.applyTo(&step, p.events[first+limit:])
	p.cells.begin(p.tables, v)
	result := p.run.Do(&step)
	if err := p.run.Err(); err != nil {
		return nil, false, errors.Join(errUnreadable, err)
	}
	p.noteOldEvents(v, result.Consumed, step.Now)
	p.consume(result.Consumed)
	changed := result.Consumed+len(result.Rows)+len(result.Faults) > 0 || result.Fired || p.needsCheckpoint || p.cells.dirty()
	if changed || p.hasUnstoredPosition() && now-p.committedAt >= positionInterval {
		out = p.buildOutput(v, &result, withReleased(p.messages[first:first+limit], &result), p.shardsOf(p.events[first:first+limit], &result)...)
		out.traffic = stepTraffic{events: p.events[first:p.consumed], rows: result.Rows, late: len(result.Late)}
	}
	return out, more || result.More || p.hasMore, nil
}

// consume moves the positions past the next n events.
func (p *Processor) consume(n int) {
	for i := p.consumed; i < p.consumed+n && p.gatherer == nil; i++ {
		p.inputs[p.events[i].Input].consumed = p.messages[i].ID
	}
	if p.consumed += n; p.Pending() == 0 {
		for _, in := range p.inputs {
			in.consumed = in.readEnd
		}
	}
}

// hasUnstoredPosition reports whether a position is ahead of the stored one.
func (p *Processor) hasUnstoredPosition() bool {
	for _, in := range p.inputs {
		if in.consumed != in.stored {
			return true
		}
	}
	return false
}

// savepoint returns a function that rolls the processor back to its current position and the last stored state, for another attempt at a step.
func (p *Processor) savepoint() (rollback func(*fabric.View) error) {
	consumed, positions := p.consumed, make([]subscription.ID, len(p.inputs))
	for i, in := range p.inputs {
		positions[i] = in.consumed
	}
	return func(v *fabric.View) error {
		for i, in := range p.inputs {
			in.consumed = positions[i]
		}
		p.consumed = consumed
		return p.open(v)
	}
}

// Checkpoint is what a step commits together with its Output.
type Checkpoint struct {
	Position subscription.Position // in the stream of the subscription
	State    []byte                // the encoded positions in the other inputs, and the state or the name of its table
	Cells    []fabric.CellsWrite   // the changes to the state table
	record   record
	ownShard *fabric.Checkpoint // replaces Position in a gathering pipeline
}

// Checkpoint returns the positions and the state after Run.
func (p *Processor) Checkpoint(v *fabric.View) (c Checkpoint, err error) {
	for _, in := range p.inputs {
		if in.tracker == nil { // the subscribed stream, whose position the subscription stores
			c.Position.Upto = in.consumed
			continue
		}
		position, err := in.advance(v)
		if err != nil {
			return c, err
		}
		c.record.positions = append(c.record.positions, position)
	}
	if p.gatherer != nil {
		p.addShardPositions(&c)
	}
	c.record.flow = p.run.Header()
	c.record.table, c.Cells = p.cells.checkpoint()
	if p.cursor != nil && !p.stored.hasTable() {
		c.Cells = append(c.Cells, p.cursor.featureMarkerWrite())
	}
	c.State = c.record.encode()
	return c, nil
}

// Committed records that a checkpoint is stored.
func (p *Processor) Committed(c *Checkpoint, now time.Duration) {
	for _, in := range p.inputs {
		in.tracker, in.stored = in.nextTracker, in.consumed
	}
	if p.gatherer != nil {
		p.gatherer.Committed(c.record.positions)
	}
	p.cells.markCommitted(c.record.table)
	p.stored, p.committedAt = c.record, now
	p.inherits, p.needsCheckpoint = false, false
}
