package pipelinerunner

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a streaming SQL job, such as "sum the sales per shop and minute". It runs in steps: each reads some input messages (events),
// computes result rows, and commits them in one transaction. This file turns the rows into that transaction's writes and messages.
//
// One bad row or event must not fail the step, so it becomes a fault: a message in the pipeline's dead-letter stream. Pipelines can also
// feed each other in a loop. To end such loops, rows and messages carry a hop count, their depth, which consumer.MaxDepth limits.

// Output holds the document writes and messages that a step commits.
type Output struct {
	Writes []fabric.Write

	pipeline        string
	maxMessageBytes int
	batches         []outputBatch
	traffic         stepTraffic

	// These are set only if the pipeline runs in a region: a child fabric that keeps data at certain locations, say in the EU.
	// A person can be erased from a region or moved out of it. Faults and late events must then not store that person's data again.
	region               *regionStep
	exports              []fabric.Write // rows queued for export to the parent fabric
	subject              string         // the data subject: the person whom the current row or event is about; may be empty
	subjectErasedOrMoved bool           // that person's data was erased, or has left the region
	owners               []string       // the subjects whose values the current row holds, whether or not it names them
}

// outputBatch holds the messages of a step for one stream.
type outputBatch struct {
	stream string
	count  int
	data   []byte         // the encoded messages, without the head of a batch
	tags   []delivery.Tag // one for each message, up to the last one that has an MQTT topic
}

// buildOutput turns the result of a step into writes and messages. messages holds the step's input, which r.Faults and r.Late index.
// A gathering pipeline also passes their shards.
func (p *Processor) buildOutput(v *fabric.View, r *flow.Result, messages []*delivery.Message, shards ...string) *Output {
	out := &Output{pipeline: p.program.def.Name, maxMessageBytes: p.program.maxMessageBytes, region: p.region}
	var properties []byte
	depth := -1
	for i := range r.Rows {
		row := &r.Rows[i]
		if retractsInDroppedStream(v, &p.program.def, row) {
			continue
		}
		out.setSubject(v, nil, row.Text) // in a region, notes which person the row is about
		if row.Into.Sink.Kind != "" || row.Refused != nil || row.Depth >= consumer.MaxDepth || p.region.isExported(row) {
			out.listOwners(row.Subjects) // other rows need that only if they fail
		}
		if row.Depth >= consumer.MaxDepth {
			p.run.Faults++
			out.addLoopFault(row.Depth, value.Member{Name: "row", Value: value.Lazy(row.Text)})
			continue
		}
		toOwnCollection := row.Into.Table && !p.region.isExported(row) // a table of the SQL program is a collection
		if toOwnCollection {
			if w := documentWrite(row); row.Refused == nil {
				out.Writes = append(out.Writes, w)
			} else {
				p.run.Faults++
				out.addFault(row.Depth, errcode.From(row.Refused).Message, value.Member{Name: "collection", Value: value.String(w.Collection)}, value.Member{Name: "document", Value: w.Document})
			}
			continue
		}
		if depth != int(row.Depth) {
			depth, properties = int(row.Depth), nextDepthProperties(row.Depth)
		}
		// A window that waits for an unreachable location may emit a provisional row, and finalize or retract it later. row.Revision
		// says which of these the row is. Consumers match such rows by an id, which includes the name of the processor's state table.
		stateTable := p.cells.name
		m := rowMessage(row, withRevision(properties, out.pipeline, stateTable, row.Revision))
		if err := out.publishRow(v, row, &m); err != nil {
			p.run.Faults++
			out.listOwners(row.Subjects)
			out.addFault(row.Depth, err.Error(), value.Member{Name: "row", Value: value.Lazy(row.Text)})
		}
	}
	for _, f := range r.Faults {
		if f.Event < 0 { // the fault concerns a result row, not an input event
			out.setSubject(v, nil, nil)
			out.listOwners(f.Subjects)
			out.addFault(f.Depth, f.Err.Error())
			continue
		}
		out.setSubject(v, messages[f.Event].Key, messages[f.Event].Payload)
		out.addSubjectOfKey(messages[f.Event])
		out.addFault(f.Depth, f.Err.Error(), eventMember(messages[f.Event], p.messageID(messages, shards, f.Event)))
	}
	p.addLate(v, out, r.Late, messages, shards)
	return out
}

// addLate publishes the late events of a step as the program asks.
func (p *Processor) addLate(v *fabric.View, out *Output, late []int, messages []*delivery.Message, shards []string) {
	program := p.program.plan.Program
	for _, i := range late {
		switch m := messages[i]; {
		case program.LateStream != "":
			out.setSubject(v, m.Key, nil)
			if out.addSubjectOfKey(m); !out.subjectErasedOrMoved {
				out.publishLate(program.LateStream, m, p.messageID(messages, shards, i))
			}
		case program.OnLate == pipeline.FaultLate:
			p.run.Faults++
			out.setSubject(v, m.Key, m.Payload)
			out.addSubjectOfKey(m)
			out.addFault(depthOf(m), "the event is late, so a query has left it out: raise @App:idle if producers pause, or @App:lateness if events are out of order",
				eventMember(m, p.messageID(messages, shards, i)))
		}
	}
}

// messageID returns the id by which clients know one of a step's messages.
func (p *Processor) messageID(messages []*delivery.Message, shards []string, i int) string {
	switch id := stream.MessageID(messages[i]); {
	case i < len(shards):
		return stream.IDIn(shards[i], id)
	case p.region == nil:
		return id
	default:
		return id + p.region.idSuffix
	}
}

func rowMessage(row *flow.Row, properties []byte) codec.Message {
	m := codec.Message{EventTime: row.Time, Properties: properties, Payload: row.Text, JSON: true}
	if row.Into.Key >= 0 {
		key, _ := value.Lazy(row.Text).Get(row.Into.Fields[row.Into.Key].Name)
		m.Key = []byte(pipeline.PlainText(key))
	}
	return m
}

// retractsInDroppedStream reports whether a row is a retraction for a stream that has since been dropped. The pipeline must not
// wait for that stream, because the current program may no longer write to it. d is nil for a dropped pipeline.
func retractsInDroppedStream(v *fabric.View, d *Definition, row *flow.Row) bool {
	if row.Revision == nil || row.Revision.Kind != flow.Retracted {
		return false
	}
	c, exists := v.FindStream(d.StreamName(v, row.Into.Target))
	return !exists || c.Stream == nil
}

// documentWrite turns a row for a table into a write.
func documentWrite(row *flow.Row) fabric.Write {
	doc := value.Lazy(row.Text)
	w := fabric.NewWrite(fabric.Upsert, row.Into.Target, "", doc)
	w.KeepFiles = true
	if w.Depth = int(row.Depth) + 1; row.Change == pipeline.Put {
		return w
	}
	key, _ := doc.Get("_key")
	w.Op, w.Key, w.Document, w.MergeObjects = fabric.Update, pipeline.PlainText(key), doc.Without("_key"), false
	if row.Change == pipeline.Remove {
		w.Op, w.Document, w.IgnoreAbsent = fabric.Remove, value.Null(), true
	}
	return w
}

// nextDepthProperties returns the properties of a message that is derived from messages of the given depth.
func nextDepthProperties(depth uint8) []byte {
	return value.AppendJSON(nil, value.Object(value.Member{Name: rows.DepthProperty, Value: value.String(strconv.Itoa(int(depth) + 1))}))
}

// publishLate copies a message to the stream of late events, because it arrived after its window had closed.
func (o *Output) publishLate(name string, m *delivery.Message, id string) {
	depth := depthOf(m)
	if depth >= consumer.MaxDepth {
		o.addLoopFault(depth, eventMember(m, id))
		return
	}
	eventTime := m.EventTime
	if eventTime == 0 {
		eventTime = m.Stamp.Time.Millis() // the commit time
	}
	publish := o.publish
	if o.region != nil && o.region.gathered != nil { // its stream of late events is global
		publish = o.exportMessage
	}
	if err := publish(name, &codec.Message{Key: m.Key, EventTime: eventTime, Properties: nextDepthProperties(depth), Payload: m.Payload, JSON: m.JSON}); err != nil {
		o.addFault(depth, err.Error(), eventMember(m, id))
	}
}

// eventMember describes a message in a fault.
func eventMember(m *delivery.Message, id string) value.Member {
	members := []value.Member{{Name: "id", Value: value.String(id)}}
	if len(m.Key) > 0 {
		members = append(members, value.Member{Name: "key", Value: value.String(string(m.Key))})
	}
	if m.EventTime != 0 {
		members = append(members, value.Member{Name: "eventTime", Value: value.Int(m.EventTime)})
	}
	if content, err := value.Parse(m.Payload, value.DefaultLimits); m.JSON && err == nil {
		members = append(members, value.Member{Name: "value", Value: content})
	} else {
		members = append(members, value.Member{Name: "text", Value: value.String(string(m.Payload))})
	}
	return value.Member{Name: "event", Value: value.Object(members...)}
}

// addLoopFault reports a row or message that has reached consumer.MaxDepth.
func (o *Output) addLoopFault(depth uint8, detail value.Member) {
	o.addFault(depth, "the message has passed through "+strconv.Itoa(consumer.MaxDepth)+" pipelines, which may form a loop", detail)
}

// addFault publishes to the dead-letter stream. Other pipelines may read that stream and so form a loop. A fault therefore has a depth
// too, and is not published if that exceeds consumer.MaxDepth.
func (o *Output) addFault(depth uint8, reason string, details ...value.Member) {
	if depth > consumer.MaxDepth {
		return
	}
	key := fmt.Appendf(nil, "%.254s", o.subject)
	if o.subjectErasedOrMoved {
		key, reason, details = nil, consumer.ErasedOrMovedReason, nil
		o.owners = nil
	}
	message := func(reason string, members []value.Member) *codec.Message {
		members = append(members, value.Member{Name: "error", Value: value.String(reason)}, value.Member{Name: "pipeline", Value: value.String(o.pipeline)})
		return &codec.Message{Key: key, Properties: o.withSubjects(nextDepthProperties(depth)), Payload: value.AppendJSON(nil, value.Object(members...)), JSON: true}
	}
	if o.publish(o.pipeline+FaultsSuffix, message(reason, details)) != nil {
		o.add(o.pipeline+FaultsSuffix, message(fmt.Sprintf("%.300s; the data is too large to be part of this fault", reason), nil))
	}
}

// publish adds a message. It refuses one that is too large, because that would fail the whole step.
func (o *Output) publish(name string, m *codec.Message) error {
	if size := len(m.Key) + len(m.Properties) + len(m.Payload); size > o.maxMessageBytes {
		return fmt.Errorf("the message for %s has %d bytes, at most %d are allowed: select shorter fields", errcode.Quote(name), size, o.maxMessageBytes)
	}
	o.add(name, m)
	return nil
}

// publishTopic is publish for a message to an MQTT topic. It tags the message as MQTT, so that topic filters with a leading wildcard,
// such as +/alerts, find it in any stream.
func (o *Output) publishTopic(name string, m *codec.Message) error {
	if err := o.publish(name, m); err != nil {
		return err
	}
	b := &o.batches[slices.IndexFunc(o.batches, func(b outputBatch) bool { return b.stream == name })]
	b.tags = append(b.tags, make([]delivery.Tag, b.count-len(b.tags))...)
	b.tags[b.count-1] = delivery.Tag{MQTT: true, QoS: 2}
	return nil
}

func (o *Output) add(name string, m *codec.Message) {
	i := 0
	for i < len(o.batches) && o.batches[i].stream != name {
		i++
	}
	if i == len(o.batches) {
		o.batches = append(o.batches, outputBatch{stream: name})
	}
	o.batches[i].count++
	o.batches[i].data = codec.AppendMessage(o.batches[i].data, m)
}

// size returns the number of messages and their bytes.
func (o *Output) size() (count, bytes int) {
	for i := range o.batches {
		count, bytes = count+o.batches[i].count, bytes+len(o.batches[i].data)
	}
	return count, bytes
}

// Messages returns one batch for each stream that the step publishes to.
func (o *Output) Messages() (writes []fabric.MessagesWrite) {
	for _, b := range o.batches {
		batch := append(codec.AppendMessagesHead(make([]byte, 0, len(b.data)+16), stream.Producer(b.tags), b.count), b.data...)
		writes = append(writes, fabric.MessagesWrite{Stream: b.stream, Batch: batch})
	}
	return writes
}
