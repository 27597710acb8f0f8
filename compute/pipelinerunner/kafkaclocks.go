package pipelinerunner

import (
	"errors"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Kafka orders records only within a partition, so the watermark of a source follows its slowest partition. The link keeps a clock for
// each, and writes into a message how far it is ahead of the slowest (flow.Event.Lead). No message waits for that, and it works however
// the pipeline divides the messages. The clocks are not stored: a new link waits for each partition again.

// leadProperty is the message property with the lead in milliseconds.
const leadProperty = "selvedge-lead"

// noTime is the time of a partition without an event, and of an event that moves no clock.
const noTime = math.MinInt64

type kafkaPartition struct {
	topic  string
	number int32
}

type partitionClock struct {
	time    int64         // the latest event time
	heardAt int64         // when the link copied its last event
	peeked  *kafka.Record // the unread record that time includes, if any
}

// kafkaEvent is an event on its way from a record to the source's stream.
type kafkaEvent struct {
	record  *kafka.Record
	payload []byte
	lead    int64
}

// kafkaClocks tracks the event time of the partitions of one source. Times are Unix milliseconds.
type kafkaClocks struct {
	program    *pipeline.Program
	input      *pipeline.Stream
	partitions map[kafkaPartition]*partitionClock
	heardAt    int64 // when the link copied the last event of any partition
	// activeSince is when the source last ceased to be idle. A partition's silence counts from then at the earliest, because producers
	// do not all resume at once.
	activeSince int64
}

// newKafkaClocks returns nil if the order of a source's partitions cannot make its events late.
func newKafkaClocks(plan *flow.Plan, target string) *kafkaClocks {
	i := slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == target })
	if i < 0 || plan.Inputs[i].Time < 0 || !plan.WaitsFor(i) {
		return nil
	}
	return &kafkaClocks{program: plan.Program, input: plan.Inputs[i], partitions: map[kafkaPartition]*partitionClock{}}
}

func (c *kafkaClocks) of(topic string, number int32) *partitionClock {
	id := kafkaPartition{topic, number}
	if c.partitions[id] == nil {
		c.partitions[id] = &partitionClock{time: noTime}
	}
	return c.partitions[id]
}

// setLeads advances the clocks by a batch of events, and sets the lead of each. backlogs describes the partitions after the batch.
func (c *kafkaClocks) setLeads(events []kafkaEvent, backlogs iter.Seq[kafka.Backlog], now int64) {
	if c == nil || len(events) == 0 {
		return
	}
	if c.heardAt == 0 || c.isIdle(now-c.heardAt) {
		c.activeSince = now
	}
	c.heardAt = now
	times := make([]struct{ event, partition int64 }, len(events))
	for i, e := range events {
		at, ok := flow.ClockTime(c.input, e.payload, now)
		if !ok {
			times[i].event, times[i].partition = noTime, math.MaxInt64
			continue
		}
		p := c.of(e.record.Topic, e.record.Partition)
		p.time, p.heardAt, p.peeked = max(p.time, at), now, nil
		times[i].event, times[i].partition = at, p.time
	}
	// Each event is held back by the partitions as they are after the batch, and by the events that follow it in the batch.
	slowest := c.slowest(backlogs, now)
	for i, t := range slices.Backward(times) {
		switch lead := t.event - slowest; {
		case t.event <= slowest:
		case slowest == noTime || lead < 0: // the difference has overflowed
			events[i].lead = flow.UnknownLead
		default:
			events[i].lead = lead
		}
		slowest = min(slowest, t.partition)
	}
}

func (c *kafkaClocks) isIdle(silence int64) bool {
	return c.program.IdleTimeout != pipeline.NeverIdle && silence >= c.program.IdleTimeout
}

// slowest returns the earliest time of the partitions that are not idle.
func (c *kafkaClocks) slowest(backlogs iter.Seq[kafka.Backlog], now int64) int64 {
	slowest := int64(math.MaxInt64)
	for b := range backlogs {
		p := c.of(b.Topic, b.Partition)
		c.peek(p, b.Next, now)
		silence := now - max(p.heardAt, c.activeSince)
		idle := c.isIdle(silence) || b.Unused && silence >= c.program.FirstEventWait()
		if b.Unread || !idle {
			slowest = min(slowest, p.time)
		}
	}
	return slowest
}

// peek advances a clock to the next record of its partition, so that a gap there does not keep the windows of a backlog open.
func (c *kafkaClocks) peek(p *partitionClock, next *kafka.Record, now int64) {
	if next == p.peeked {
		return
	}
	p.peeked = next
	if next == nil {
		return
	}
	events, err := recordEvents(c.input, new(*next))
	if err != nil || len(events) == 0 {
		return // the link reports the error when it copies the record
	}
	if at, ok := flow.ClockTime(c.input, events[0], now); ok {
		p.time = max(p.time, at)
	}
}

// leadProperties returns the properties of a message with a lead.
func leadProperties(lead int64) []byte {
	if lead == 0 {
		return nil
	}
	return []byte(`{"` + leadProperty + `":"` + strconv.FormatInt(lead, 10) + `"}`)
}

func leadOf(properties []byte) int64 {
	text, _ := value.Lazy(properties).Get(leadProperty)
	lead, _ := strconv.ParseInt(text.Str(), 10, 64) // 0 without the property
	return lead
}

// sharedClockBatches is how many of a source's last batches are searched for an event with a usable time.
const sharedClockBatches = 16

// readSharedClock notes the progress of a Kafka source from its last event of any key. Without it, a key group with silent keys would
// stop waiting for a slow Kafka partition.
func (in *input) readSharedClock(v *fabric.View, c *fabric.Collection, program *Program, end uint64) error {
	_, groups := in.filter.KeyGroup()
	if !in.fromKafka || groups <= 1 || in.hasMore || program.plan.Inputs[in.index].Time < 0 || !program.plan.WaitsFor(in.index) {
		return nil
	}
	_, tail, err := v.Bounds(c)
	if err != nil {
		return err
	}
	end, found := min(end, tail), false
	for next := end; !found && next > in.sharedEnd && end-next < sharedClockBatches; next-- {
		var decodeErr error
		err := v.Batches(c, next-1, func(stored fabric.Batch) bool {
			if stored.Number >= next {
				return false
			}
			var b *routedBatch
			if b, decodeErr = program.reader.decode(in.streamID, &stored, groups); decodeErr == nil {
				found = in.noteSharedClock(program.plan, b) || found
			}
			return decodeErr == nil
		})
		if err := errors.Join(err, decodeErr); err != nil {
			return err
		}
	}
	in.sharedEnd = end
	return nil
}

func (in *input) noteSharedClock(plan *flow.Plan, b *routedBatch) (found bool) {
	for _, m := range slices.Backward(b.inOrder) {
		e := flow.Event{Input: in.index, At: m.Stamp.Time.Millis(), Payload: m.Payload}
		if m.Properties != nil {
			e.Lead = leadOf(m.Properties)
		}
		if shared, ok := plan.SharedClockAt(&e); ok {
			in.shared = shared
			return true
		}
	}
	return false
}
