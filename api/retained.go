package api

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/retained"
)

// Publication is a message for a stream.
type Publication struct {
	Stream string
	StreamMessage
	Retain bool // keep it as the retained message of its key; an empty payload deletes the retained message
}

// CheckTopic refuses a topic that is outside the patterns of a caller who has no right to the whole stream.
func (p *Publication) CheckTopic(c *Call) error {
	if !c.Rights.HasTopics() {
		return nil
	}
	if topic := stream.TopicOf(p.Stream, p.Key); !c.Rights.MayPublish(p.Stream, topic) {
		return Fail(Forbidden, "the right to publish the topic %s is missing: no pattern in the roles of the caller covers it", quote(topic))
	}
	return nil
}

// PublishAll publishes messages to several streams in one transaction, together with writes to the stored state of MQTT sessions (records).
func (s Streams) PublishAll(ctx context.Context, c *Call, list []Publication, records ...fabric.RecordWrite) error {
	if c.joined != nil { // inside an interactive transaction
		return Fail(TransactionOperation, "cannot publish these messages in a transaction: publish them outside it, or use an atomic batch").
			WithHelp("Send this request outside the transaction.")
	}
	t := fabric.Transaction{Records: records}
	var names []string
	byStream, lastRetained := map[string][]StreamMessage{}, map[string]int{} // lastRetained has indexes into list, by stream and key
	for i := range list {
		p := &list[i]
		if byStream[p.Stream] == nil {
			if err := s.MayPublish(c, p.Stream); err != nil {
				return err
			}
			if names = append(names, p.Stream); i == 0 { // usually all messages are for one stream
				byStream[p.Stream] = make([]StreamMessage, 0, len(list))
			}
		}
		if err := p.CheckTopic(c); err != nil {
			return err
		}
		if err := p.CheckContent(c); err != nil {
			return err
		}
		// Mark a message that went to the default MQTT stream only because its publisher could not see the topic's own stream.
		p.Tag.Shadowed = p.Tag.MQTT && p.Stream == TopicsStream && stream.HasOwnStream(c.Fabric, p.Key)
		byStream[p.Stream] = append(byStream[p.Stream], p.StreamMessage)
		if p.Retain {
			lastRetained[p.Stream+"/"+p.Key] = i
		}
	}
	for _, name := range names {
		batch, err := s.service.limits.Streams.encode(byStream[name])
		if err != nil {
			return err
		}
		t.Messages = append(t.Messages, fabric.MessagesWrite{Stream: name, Batch: batch})
	}
	for i := range list {
		if p := &list[i]; p.Retain && lastRetained[p.Stream+"/"+p.Key] == i {
			w, err := p.retainWrites(ctx, c.Fabric)
			if err != nil {
				return err
			}
			t.Writes = append(t.Writes, w...)
		}
	}
	if len(t.Writes) == 0 {
		_, err := s.service.commitAsCaller(ctx, c, t)
		return orNil(err)
	}
	// The right to publish includes the right to retain, so this commit checks no rights on the collection of retained messages.
	_, err := c.commitMetered(ctx, t)
	return orNil(err)
}

// retainWrites returns the writes of a retained message.
func (p *Publication) retainWrites(ctx context.Context, f *fabric.Fabric) ([]fabric.Write, error) {
	if err := checkName("collection of retained messages", p.Stream+stream.RetainedSuffix, false); err != nil {
		return nil, err
	}
	if err := retained.Ensure(ctx, f, p.Stream); err != nil {
		return nil, AsError(err)
	}
	writes, err := retained.RemoveFromTopicsStream(f, p.Stream, p.Key) // deletes any copy that the default MQTT stream still retains
	return append(writes, retained.Write(f, p.Stream, &retained.Message{Key: p.Key, Properties: p.Properties, Payload: p.Payload, JSON: p.JSON, Tag: p.Tag})), orNil(err)
}
