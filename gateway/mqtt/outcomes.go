package mqtt

import (
	"context"
	"maps"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/dispatch"
)

// publishEach gives each message its own outcome, for packets that cannot share one transaction. It bypasses the shared commit queue,
// where a distant location would delay the other clients.
func (p *publisher) publishEach(list []inboundPacket, messages []*inboundPacket) {
	n := p.session
	batch := dispatch.Messages{List: publicationsOf(messages), Ends: func(i int, refusal error) bool {
		return !p.ignores(messages[i], refusal) && p.endsConnection(messages[i], codeOf(refusal))
	}}
	if p.stored.Persistent && slices.ContainsFunc(messages, func(in *inboundPacket) bool { return in.qos == 2 }) {
		batch.Records = func(positions []int) []mqttstore.Record {
			published := make(map[*inboundPacket]bool, len(positions))
			for _, i := range positions {
				published[messages[i]] = true
			}
			ids := p.unreleasedAfter(list, func(in *inboundPacket) bool { return published[in] })
			return []mqttstore.Record{p.stored.UnreleasedRecord(ids)}
		}
	}
	var outcomes []dispatch.Outcome
	err := retryWhileRateLimited(n.ctx, n.server.clock, func() error {
		ctx, cancel := n.server.detachedContext()
		defer cancel()
		return n.request.DoWrite(ctx, publishOperation.ID, batch.List[0].Stream, func(ctx context.Context, r *api.Request) error {
			outcomes = n.server.produce(ctx, r, batch)
			return nil
		})
	})
	for i, in := range messages {
		if outcomes != nil {
			err = outcomes[i].Err
		}
		p.setOutcome(in, err)
	}
	p.sendOutcomes(list)
}

func (p *publisher) setOutcome(in *inboundPacket, err error) {
	switch n := p.session; {
	case err == nil:
		in.published = true
	case !dispatch.IsRefusal(err):
		in.failure = err
	default:
		_, reason := n.redactForLog(in, err)
		n.server.log.Debug("a message of an MQTT client was refused", "client", n.clientID, "stream", in.message.Stream, "error", reason)
		if !p.ignores(in, err) {
			in.refusal = err
		}
	}
}

// ignores reports whether a refused message is acknowledged anyway. By default an MQTT 3 bridge (another broker) publishes its connection
// state, and a refusal would close its connection.
func (p *publisher) ignores(in *inboundPacket, refusal error) bool {
	n := p.session
	return n.version < 5 && codeOf(refusal) == packets.ErrNotAuthorized && in.message.Key == bridgeStateTopic(n.clientID)
}

// sendOutcomes stores the unreleased ids, and answers packets whose messages have their outcomes.
func (p *publisher) sendOutcomes(list []inboundPacket) {
	var err error
	if ids := p.unreleasedAfter(list, func(in *inboundPacket) bool { return in.published }); !maps.Equal(ids, p.unreleased) {
		p.unreleased = ids
		if p.stored.Persistent {
			err = p.saveUnreleased(list)
		}
	}
	latest := map[uint16]*inboundPacket{}
	for i := range list {
		in := &list[i]
		if original := latest[in.id]; in.duplicate && original != nil {
			in.refusal, in.failure = original.refusal, original.failure
		} else if in.qos == 2 {
			latest[in.id] = in
		}
	}
	p.sendAcks(list, err)
}

// saveUnreleased stores nothing if a message of QoS 2 is in doubt. Its commit may have stored its id, which must answer its repeat.
func (p *publisher) saveUnreleased(list []inboundPacket) error {
	for i := range list {
		if in := &list[i]; in.qos == 2 && in.failure != nil && api.AsError(in.failure).MayHaveWritten() {
			return in.failure
		}
	}
	return p.stored.SaveUnreleased(p.unreleased)
}

// unreleasedAfter returns the value of p.unreleased after some of the messages in a list are published.
func (p *publisher) unreleasedAfter(list []inboundPacket, published func(*inboundPacket) bool) map[uint16]uint64 {
	ids := make(map[uint16]uint64, len(p.unreleased))
	maps.Copy(ids, p.unreleased)
	for i := range list {
		if in := &list[i]; in.isPubrel {
			delete(ids, in.id)
		} else if in.qos == 2 && published(in) {
			ids[in.id] = in.digest
		}
	}
	return ids
}
