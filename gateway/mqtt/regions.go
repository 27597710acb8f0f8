package mqtt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/region"
)

// Some messages may be stored only in certain locations, such as those in the EU. Their stream is "placed": it keeps them in regions,
// separate fabrics that only the permitted locations hold. The main fabric is the regions' parent.
//
// An MQTT client connects either to the parent or, by its user name, to one region. Its session is stored there, and its subscriptions
// read from there. A connection to the parent can also publish to placed streams.

// namedRegion returns the region in a user name that begins with FABRIC.REGION and a colon.
func namedRegion(user, fabric string) string {
	scope, _, found := strings.Cut(user, ":")
	if parent, name := region.SplitFabric(scope); found && parent == fabric {
		return name
	}
	return ""
}

// checkWillRegion refuses an MQTT will message that could not reach its region, because the client cannot be told later.
func (n *session) checkWillRegion(m *api.Publication) error {
	placed := n.server.service.Scopes.Placed(&n.call, m.Stream)
	if placed == nil { // the stream is not placed
		return n.server.checkStreamInRegion(&n.call, m.Stream, m.Key)
	}
	name, err := placed.RegionOfMessage(m.Key)
	if err != nil {
		return err
	}
	return placed.Admit(name) // applies the region's policy on access from other locations
}

// checkStreamInRegion refuses, on a connection to a region, a topic or filter whose stream is outside that region.
func (s *Server) checkStreamInRegion(c *api.Call, stream, topic string) error {
	if c.Fabric.Scope.Region == "" || stream != DefaultStream {
		return nil
	}
	streams := api.StreamsOf(s.service)
	first, _, _ := strings.Cut(topic, "/")
	// A topic falls back to DefaultStream if its first level names no stream of the region. That is valid only if the region has
	// DefaultStream, and the level names no other stream of the parent. Wildcards always pass.
	if first == "#" || first == "+" || streams.Exists(c, stream) && (first == stream || !streams.Exists(s.service.Scopes.Parent(c), first)) {
		return nil
	}
	return api.Fail(api.WrongScope, "the stream of the topic is not placed in region %s: use a connection without a region", c.Fabric.Scope.Region)
}

// commitPlaced commits a transaction that has messages for a region. It bypasses the commit queue that clients share, where a distant
// region would delay the others.
//
// unreleased holds the packet ids of the QoS 2 messages that await their PUBREL, and t.records, if set, stores them with the
// persistent session. No transaction spans the parent and a region, so publishPlaced refuses one that still has such records.
func (p *publisher) commitPlaced(t *transaction, unreleased map[uint16]uint64) error {
	if len(t.records) == 0 || slices.ContainsFunc(t.messages, func(m api.Publication) bool { return m.Tag.QoS == 2 }) {
		return p.session.commit(t)
	}
	t.records = nil // without a QoS 2 message, the records only reflect PUBRELs, so they can be committed separately
	if err := p.session.commit(t); err != nil {
		return err
	}
	return p.stored.SaveUnreleased(unreleased)
}

// firstPlacedStream returns a handle for publishing to the transaction's first placed stream, or nil if it has none.
func (s *Server) firstPlacedStream(c *api.Call, t *transaction) *api.PlacedRows {
	for i := range t.messages {
		if i > 0 && t.messages[i].Stream == t.messages[i-1].Stream {
			continue
		}
		if placed := s.service.Scopes.Placed(c, t.messages[i].Stream); placed != nil {
			return placed
		}
	}
	return nil
}

func publishPlaced(ctx context.Context, placed *api.PlacedRows, t *transaction) error {
	if len(t.records) > 0 {
		return api.Fail(api.WrongScope, "QoS 2 stores a message together with its persistent session: begin the user name with FABRIC.REGION and a colon")
	}
	_, err := placed.Publish(ctx, t.messages)
	return err
}

// redactForLog returns a message's topic and refusal for the log. It redacts both for a placed stream, because the log may be outside the region.
func (n *session) redactForLog(in *inboundPacket, refusal error) (topic, reason string) {
	first, _, _ := strings.Cut(in.topic, "/")
	parent := n.server.service.Scopes.Parent(&n.call).Fabric
	for _, name := range []string{first, DefaultStream} {
		if coll, ok := parent.Collection(name); ok && coll.Placement != nil {
			if errors.As(refusal, new(packets.Code)) {
				return name + "/#", refusal.Error()
			}
			return name + "/#", string(api.AsError(refusal).Code)
		}
	}
	return in.topic[:min(len(in.topic), maxTopicBytes)], refusal.Error()
}
