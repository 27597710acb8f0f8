package mqtt

import (
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"
)

// maxAliases is the limit of topic aliases of a connection, in each direction.
const maxAliases = 256

// inboundAliases holds the topics of the aliases that the client has set.
type inboundAliases map[uint16]string

// resolve stores the alias that a PUBLISH sets, or fills in the topic of the alias that it uses.
func (a *inboundAliases) resolve(p *packets.Packet) error {
	alias := p.Properties.TopicAlias
	switch {
	case !p.Properties.TopicAliasFlag:
	case alias == 0 || alias > maxAliases:
		return packets.ErrTopicAliasInvalid
	case p.TopicName == "":
		if p.TopicName = (*a)[alias]; p.TopicName == "" {
			return violation("the topic alias was not set on this connection")
		}
	default:
		if *a == nil {
			*a = inboundAliases{}
		}
		// An oversized topic is truncated to bound memory, but stays over the limit so that it is still refused.
		(*a)[alias] = strings.Clone(p.TopicName[:min(len(p.TopicName), maxTopicBytes+1)])
	}
	return nil
}

// outboundAliases assigns aliases to the first topics that are sent to the client. It never reassigns one, because a client
// with more topics than aliases would then pay for a new alias in most messages.
type outboundAliases struct {
	limit   int // from the client's Topic Alias Maximum
	byTopic map[string]uint16
}

// find returns the alias of a topic and whether the client knows it. The alias is 0 if the topic has none and none is free.
func (a *outboundAliases) find(topic string) (alias uint16, known bool) {
	if alias, known = a.byTopic[topic]; known || len(a.byTopic) >= a.limit {
		return alias, known
	}
	return uint16(len(a.byTopic) + 1), false
}

// add records that a topic is being sent to the client together with its alias.
func (a *outboundAliases) add(topic string, alias uint16) {
	if a.byTopic == nil {
		a.byTopic = map[string]uint16{}
	}
	a.byTopic[strings.Clone(topic)] = alias
}
