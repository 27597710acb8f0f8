package stream

import (
	"encoding/binary"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// The tags of a batch are stored as the name of its producer: tagFormat, then a byte of flags and the client (u64) for each message. Properties
// would show to every reader, and every publisher could forge them. All versions replicate the name and show it to nobody.
const (
	tagFormat = messages.TagFormat
	tagBytes  = messages.TagBytes
)

const (
	tagQoS      = 0b11
	tagMQTT     = 1 << 2
	tagRetain   = 1 << 3
	tagShadowed = 1 << 4
	tagFault    = 1 << 5
)

// Producer returns the producer of a batch whose first messages have these tags.
func Producer(tags []delivery.Tag) codec.Producer {
	for len(tags) > 0 && tags[len(tags)-1] == (delivery.Tag{}) {
		tags = tags[:len(tags)-1]
	}
	if len(tags) == 0 {
		return codec.Producer{}
	}
	name := append(make([]byte, 0, len(tagFormat)+len(tags)*tagBytes), tagFormat...)
	for _, t := range tags {
		flags := t.QoS & tagQoS
		if t.MQTT {
			flags |= tagMQTT
		}
		if t.Retain {
			flags |= tagRetain
		}
		if t.Shadowed {
			flags |= tagShadowed
		}
		if t.Fault {
			flags |= tagFault
		}
		name = binary.BigEndian.AppendUint64(append(name, flags), t.Client)
	}
	return codec.Producer{Name: string(name)}
}

// TagAt returns the tag of the message with an index in the batch of a producer.
func TagAt(producer string, index int) delivery.Tag {
	tags, ok := strings.CutPrefix(producer, tagFormat)
	if !ok || len(tags) < (index+1)*tagBytes {
		return delivery.Tag{}
	}
	tag := tags[index*tagBytes:]
	return delivery.Tag{MQTT: tag[0]&tagMQTT != 0, QoS: tag[0] & tagQoS, Retain: tag[0]&tagRetain != 0, Shadowed: tag[0]&tagShadowed != 0,
		Fault: tag[0]&tagFault != 0, Client: binary.BigEndian.Uint64([]byte(tag[1:tagBytes]))}
}

// HasOwnStream reports whether a topic belongs to another stream than TopicsStream, regardless of any caller's rights.
func HasOwnStream(f *fabric.Fabric, topic string) bool {
	name, _ := SplitTopic(topic, func(name string) bool {
		in, ok := f.Collection(name)
		return ok && in.Stream != nil && !reserved.Hidden(name)
	})
	return name != TopicsStream
}
