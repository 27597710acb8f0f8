package sim

import (
	"bytes"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/sim/check"
)

// In the deterministic simulation, clients publish messages to two streams while faults are injected. Each simulated location (a site) then
// compares its copies with the ledger, the record of all commits that the simulated world (s.w) keeps.

const (
	streamName          = "events"
	compactedStreamName = "latest" // a stream with compaction
	messageRetentionMs  = 20_000
	// messagesSlackMs is how early a message may expire. It allows for clock skew, and for replication progress that advances the time while a
	// location's own clock does not.
	messagesSlackMs = 10_000
)

// streamSpec describes the stream to which simulated clients publish with their writes. checkMessages verifies that no location
// loses, duplicates or reorders their messages.
func streamSpec() fabric.CollectionSpec {
	return fabric.CollectionSpec{Name: streamName, Type: fabric.DocumentCollection, Stream: &fabric.StreamSpec{Retention: messageRetentionMs * time.Millisecond}}
}

// latestSpec describes the stream that keeps only the latest message of each key.
func latestSpec() fabric.CollectionSpec {
	spec := streamSpec()
	spec.Name, spec.Stream.Compact = compactedStreamName, fabric.CompactAll
	return spec
}

// messages generates the batches that a client publishes with each write: one for the plain stream, and one with some keys for the compacted
// stream.
func (g *content) messages(producer string, number int) []fabric.MessagesWrite {
	n := 1 + g.rng.below(3)
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, n)
	for i := range n {
		batch = codec.AppendMessage(batch, &codec.Message{Payload: fmt.Appendf(nil, "%s/%06d.%d", producer, number, i)})
	}
	latest := codec.AppendMessagesHead(nil, codec.Producer{}, n)
	for i := range n {
		m := codec.Message{Key: fmt.Appendf(nil, "k%d", (number+i)%7)}
		if number%3 > 0 {
			m.Payload = fmt.Appendf(nil, "%s/%d.%d", producer, number, i)
		}
		latest = codec.AppendMessage(latest, &m)
	}
	return []fabric.MessagesWrite{{Stream: streamName, Batch: batch}, {Stream: compactedStreamName, Batch: latest}}
}

// checkCompacted compares the latest message of each key in the compacted stream with the ledger.
func (s *site) checkCompacted(v *fabric.View) {
	c, ok := v.Collection(compactedStreamName)
	if !ok {
		return
	}
	var shown []check.KeyedMessage
	err := v.Batches(c, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for i := b.First; r.Next(&m); i++ {
			shown = append(shown, check.KeyedMessage{Stamp: b.Stamp, Index: i, Key: string(m.Key), Payload: string(m.Payload)})
		}
		return true
	})
	if err != nil {
		s.w.fail(check.Delivery, s, "reading messages: %v", err)
		return
	}
	// Holding extends the snapshot's version vector by the commits of locations that have left the fabric, which the vector omits.
	check.CompactedContents(s.w.ledger, s.name, c.Name, c.Generation, s.w.ledger.Holding(v.Vector()), shown)
}

// checkMessages compares the streams with what was published.
func (s *site) checkMessages(v *fabric.View) {
	s.checkCompacted(v)
	c, ok := v.Collection(streamName)
	if !ok {
		return
	}
	s.w.report.Now = s.w.now
	s.w.count.StreamReads++
	var shown []check.StreamBatch
	err := v.Batches(c, 0, func(b fabric.Batch) bool {
		a := check.StreamBatch{Stamp: b.Stamp}
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for r.Next(&m) {
			a.Messages = append(a.Messages, string(m.Payload))
		}
		shown = append(shown, a)
		return true
	})
	if err != nil {
		s.w.fail(check.Delivery, s, "reading messages: %v", err)
		return
	}
	check.StreamContents(s.w.ledger, s.name, c.Name, c.Generation, s.w.ledger.Holding(v.Vector()), s.wall()-messageRetentionMs+messagesSlackMs, shown)
}

// tornMessages loses or duplicates batches on their way to the disk. These bugs (mutants) are injected to prove that the checks find them. It
// returns the value to store, or false to drop the write.
func (s *site) tornMessages(key, data []byte) ([]byte, bool) {
	const kindOffset = layout.PrefixLen + 5 // the offset of the key's kind, after the collection's number; 'b' is a batch
	if len(key) <= kindOffset || key[layout.PrefixLen] != layout.Messages || key[kindOffset] != 'b' {
		return data, true
	}
	if s.w.mutant == "lost-messages" {
		return data, !s.rng.chance(3)
	}
	before := s.published // the previously stored batch
	if s.published = bytes.Clone(data); before != nil && s.rng.chance(3) {
		return before, true
	}
	return data, true
}
