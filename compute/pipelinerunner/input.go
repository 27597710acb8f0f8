package pipelinerunner

import (
	"errors"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a stream-processing job) reads streams in steps, each of which is one transaction. Its work is divided into partitions, for
// example by key hash. It subscribes to at most one stream, like a Kafka consumer group, and that subscription stores each partition's
// progress. For any other input, the pipeline stores the progress itself.
//
// A stream is stored as batches of messages, which each location numbers in order of arrival. A position (subscription.ID) uses these
// numbers, so it is only valid here. A checkpoint expresses the same progress in commit timestamps, which are valid at every location.

// maxStepInputBytes limits the decoded batches of one input in a step. A step that reaches it reads no further batch of that input.
const maxStepInputBytes = 8 << 20

// maxDoublings limits how often the step size doubles during a backlog. Larger steps rewrite each state entry less often, and
// their sorted writes have better locality.
const maxDoublings = 2

// input reads one stream for one partition.
type input struct {
	name      string // as the program has it
	def       *Definition
	streamID  string             // fabric.Collection.ID
	index     int                // in flow.Plan.Inputs; -1 for a subscribed stream that the program does not read
	fromKafka bool               // its messages can have a lead
	filter    *partition.Tracker // selects the unprocessed messages of the partition

	// The trackers turn positions into checkpoints. They are nil for the subscribed stream, whose partition does that.
	tracker     *partition.Tracker
	nextTracker *partition.Tracker // replaces tracker after the commit

	consumed    subscription.ID // the program has processed the messages up to this one
	stored      subscription.ID // the value of consumed that was last stored
	readEnd     subscription.ID // the value that consumed gets once the program has processed all of events
	skippedUpto uint64          // the batches up to this number have no unread message of the partition

	events   []flow.Event        // the events of the last read, before they are merged with those of other inputs
	messages []*delivery.Message // the message of each event
	hasMore  bool                // the stream has further unread messages

	shared    flow.SharedClock // see readSharedClock; zero if there is none
	sharedEnd uint64           // shared covers the batches before this number

	doublings int // how many times the next read doubles Program.StepEvents
}

// inputStream finds a stream that a pipeline reads.
func inputStream(v *fabric.View, name string) (*fabric.Collection, error) {
	coll, ok := v.FindStream(name)
	if !ok || coll.Stream == nil {
		return nil, errcode.Fail(errcode.CollectionNotFound, "the stream %s, which the pipeline reads, does not exist", errcode.Quote(name))
	}
	return coll, nil
}

// find looks up the stream of an input.
func (in *input) find(v *fabric.View) (*fabric.Collection, error) {
	return inputStream(v, in.def.StreamName(v, in.name))
}

// openInputs positions a partition in all inputs of a program, and in the subscribed stream.
func openInputs(v *fabric.View, program *Program, part partition.Partition, cursor *Cursor, positions []fabric.InputPosition) ([]*input, error) {
	var inputs []*input
	for i, s := range program.plan.Inputs {
		inputs = append(inputs, &input{name: s.Target, def: &program.def, index: i, fromKafka: s.Kafka() != nil})
	}
	if cursor != nil && !slices.ContainsFunc(inputs, func(in *input) bool { return in.name == program.subscribed }) {
		inputs = append(inputs, &input{name: program.subscribed, def: &program.def, index: -1})
	}
	for _, in := range inputs {
		if cursor != nil && in.name == program.subscribed {
			in.streamID, in.filter, in.consumed, in.stored = cursor.StreamID, cursor.Tracker, cursor.Upto, cursor.Upto
			continue
		}
		c, err := in.find(v)
		if err != nil {
			return nil, err
		}
		tracker, position, _, err := partition.Begin(v, c, part, checkpointIn(c.ID(), part, positions, program.starts))
		if err != nil {
			return nil, err
		}
		in.streamID, in.filter, in.tracker, in.consumed, in.stored = c.ID(), tracker, tracker, position.Upto, position.Upto
	}
	return inputs, nil
}

// read reads the durable messages of the partition that follow the consumed ones.
func (in *input) read(v *fabric.View, program *Program, durableEnd func(*fabric.Collection) (uint64, error)) error {
	in.events, in.messages, in.hasMore, in.readEnd = resetSlice(in.events), resetSlice(in.messages), false, in.consumed
	c, err := in.find(v)
	if err != nil {
		return err
	}
	if c.ID() != in.streamID {
		return errors.Join(delivery.ErrRepositioned, errcode.Fail(errcode.CollectionNotFound, "the stream %s was dropped and created again", errcode.Quote(in.name)))
	}
	end, err := durableEnd(c)
	if err = errors.Join(err, stream.RefuseMissedErasure(v, c)); err != nil {
		return err
	}
	if err := in.scan(v, c, program, end); err != nil {
		return err
	}
	if in.doublings = min(in.doublings+1, maxDoublings); !in.hasMore {
		in.doublings = 0
	}
	for _, m := range in.messages {
		in.events = append(in.events, program.event(in.index, m))
	}
	return in.readSharedClock(v, c, program, end)
}

// event converts a message of the input with an index in flow.Plan.Inputs.
func (p *Program) event(index int, m *delivery.Message) flow.Event {
	e, s := flow.Event{Input: index, Origin: m.Stamp.Origin, At: m.Stamp.Time.Millis(), Count: m.Stamp.Time.Count(), Index: m.ID.Index,
		Time: m.EventTime, Due: m.Due, Depth: depthOf(m), Key: m.Key, Payload: m.Payload}, p.plan.Inputs[index]
	if m.Properties != nil && s.Kafka() != nil {
		e.Lead = leadOf(m.Properties)
	}
	if s.Topic != nil {
		e.Topic = stream.TopicOf(s.Target, string(m.Key))
	}
	return e
}

// resetSlice empties a buffer for reuse. It clears the old elements, which would keep whole batches in memory.
func resetSlice[T any](buffer []T) []T {
	clear(buffer)
	return buffer[:0]
}

// scan collects the partition's messages from the batches before end. Its limits count the messages of all key groups (hash
// partitions), so that all partitions stop at the same batch and can share the decoding of the following ones.
func (in *input) scan(v *fabric.View, c *fabric.Collection, program *Program, end uint64) error {
	group, groups := in.filter.KeyGroup()
	from, messages, size := in.consumed.Number, 0, 0
	if in.consumed == subscription.Before(from+1) { // the whole batch is consumed
		from++
	}
	var decodeErr error
	err := v.Batches(c, from, func(stored fabric.Batch) bool {
		if stored.Number >= end {
			return false
		}
		some, all := in.filter.WantsBatch(stored.Stamp) // whether the partition may need some of the batch's messages, or needs all
		if some && in.index >= 0 && stored.Number > in.skippedUpto {
			if in.hasMore = stored.Number > in.readEnd.Number && (messages >= program.StepEvents<<in.doublings*int(groups) || size >= maxStepInputBytes); in.hasMore {
				return false
			}
			var b *routedBatch
			if b, decodeErr = program.reader.decode(in.streamID, &stored, groups); decodeErr != nil {
				return false
			}
			for _, m := range b.group(group) {
				// isFinal excludes the provisional results of an upstream pipeline's open windows, and their retractions.
				if in.consumed.Less(m.ID) && (all || in.filter.Wanted(m.Stamp, m.ID.Index, m.Key)) && isFinal(m.Properties) &&
					!(m.Tag.Moved && m.RepeatsEarlier(program.def.Scope.sinceMs())) && !in.hasHandledOriginal(m) {
					in.messages = append(in.messages, m)
				}
			}
			if stored.Number > in.consumed.Number { // the rest of a batch may be a single message
				messages, size = messages+len(b.messages), size+len(stored.Data)+len(b.messages)*messageOverheadBytes
			}
		}
		in.readEnd = subscription.Before(stored.Number + 1)
		return true
	})
	return errors.Join(err, decodeErr)
}

// hasHandledOriginal reports whether the pipeline has processed a message before an evicted location published it again. Only local
// state can have that: a subscription replicates its progress, and loses it together with the original.
func (in *input) hasHandledOriginal(m *delivery.Message) bool {
	return m.Originals != nil && in.tracker != nil && in.filter.HasHandled(m.Originals)
}

// advance converts the consumed position, whose batch numbers are local, to a checkpoint that is valid at every location.
func (in *input) advance(v *fabric.View) (fabric.InputPosition, error) {
	position := fabric.InputPosition{StreamID: in.streamID}
	c, err := in.find(v)
	if err == nil {
		position.Checkpoint, in.nextTracker, err = in.tracker.Advance(v, c, &subscription.Position{Upto: in.consumed})
	}
	return position, err
}

// depthOf returns the number of pipelines and functions that a message has passed through.
func depthOf(m *delivery.Message) uint8 {
	if m.Properties == nil {
		return 0
	}
	depth, _ := value.Lazy(m.Properties).Get(rows.DepthProperty)
	n, err := strconv.ParseUint(depth.Str(), 10, 8)
	if err != nil {
		return 0
	}
	return uint8(n)
}
