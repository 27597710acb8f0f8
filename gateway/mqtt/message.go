package mqtt

import (
	"bytes"
	"math"
	"strconv"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// message is a stored message in the form in which it is sent. It does not change, so all clients share it.
type message struct {
	mqttstore.Message
	topic      string
	topicValid bool                // the topic is legal in a PUBLISH; publishers over HTTP can use any key
	properties *packets.Properties // nil for none
	expires    int64               // Unix milliseconds; math.MaxInt64 for never
	size       int
}

// newMessage copies a message out of its batch, so that a queue does not keep whole batches in memory.
func newMessage(stored *mqttstore.Message, topic string) *message {
	m := &message{Message: stored.Clone(), topic: topic, topicValid: validTopic(topic), expires: math.MaxInt64, size: len(topic) + stored.Size()}
	if properties := stored.Properties(); !properties.IsNull() {
		m.properties = new(packets.Properties)
		setProperties(m.properties, properties, 0)
		text, _ := properties.Get(expiresAt)
		if at, err := strconv.ParseInt(text.Str(), 10, 64); err == nil {
			m.expires = at
		}
	}
	return m
}

// qos is the highest QoS with which the message is delivered: the publisher's QoS if it was published over MQTT, and 2 otherwise.
func (m *message) qos() byte {
	if m.Tag.MQTT {
		return m.Tag.QoS
	}
	return 2
}

// appendPublish appends the PUBLISH of an in-flight message. The caller holds writeMu, and p is scratch space.
func (n *session) appendPublish(to *bytes.Buffer, p *packets.Packet, f *flight, now int64) error {
	m := f.message
	p.FixedHeader = packets.FixedHeader{Type: packets.Publish, Qos: f.QoS, Dup: f.Sent, Retain: f.Retain}
	p.PacketID, p.TopicName, p.Payload, p.Properties = f.PacketID, m.topic, m.Payload, packets.Properties{}
	if m.properties != nil {
		p.Properties = *m.properties
	}
	if p.Properties.SubscriptionIdentifier = f.Identifiers; m.expires != math.MaxInt64 {
		p.Properties.MessageExpiryInterval = uint32(min((max(m.expires, now+1)-now-1)/1000+1, math.MaxUint32))
	}
	return n.encodeNext(to, p)
}
