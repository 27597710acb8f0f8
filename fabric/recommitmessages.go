package fabric

import (
	"bytes"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// A location can keep its subscriptions and pipelines when it rejoins after an eviction. They may have handled the messages and change
// events of the transactions that Recommit replays. So each new message names the old one (messages.Originals), and they skip it.

// IsDiscarded reports whether a commit lies beyond the end of an evicted replica's log, so that it will never arrive.
func (v *View) IsDiscarded(stamp clock.Stamp) bool {
	writer, known := v.state.members.ByOrigin(stamp.Origin)
	return known && writer.State == member.Closed && stamp.Time > writer.End
}

// IsRecommitPending reports whether this location may still publish copies of discarded messages.
func (f *Fabric) IsRecommitPending() (bool, error) {
	if f.cfg.IsRecommitPending == nil {
		return false, nil
	}
	return f.cfg.IsRecommitPending()
}

// originalEvents has the ids of the change events of an unsent transaction. The replay publishes its own events, which can have another
// order or be in several batches, so they are matched by their documents.
type originalEvents map[eventID][]messages.ID

// eventID names an event of a transaction. A write over an expired document has two.
type eventID struct {
	stream, key string
	isExpiry    bool
}

func eachEventID(stream string, batch []byte, visit func(index int, id eventID)) {
	r, m := codec.ReadMessages(batch), codec.Message{}
	for i := 0; r.Next(&m); i++ {
		visit(i, eventID{stream, string(m.Key), bytes.HasPrefix(m.Payload, []byte(`{"type":"`+eventExpire+`"`))})
	}
}

func (o originalEvents) add(ch *codec.Change, stamp clock.Stamp) {
	ids := messages.IDsOf(ch.Data, stamp)
	eachEventID(ch.Collection, ch.Data, func(i int, id eventID) { o[id] = ids[i] })
}

// attach returns a batch of new events with their originals.
func (o originalEvents) attach(stream *Collection, batch []byte) []byte {
	if len(o) == 0 {
		return batch
	}
	var originals messages.Originals
	eachEventID(stream.StoredName(), batch, func(_ int, id eventID) { originals = append(originals, o[id]) })
	return messages.WithOriginals(batch, originals)
}
