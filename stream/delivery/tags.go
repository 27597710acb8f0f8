package delivery

import (
	"encoding/binary"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// A Tag is the internal metadata of a message, such as its MQTT options. The tags of a batch are stored as the name of its
// producer: tagFormat, then a byte of flags and the client (u64) for each message. Message properties are unsuitable, because
// every reader sees them and every publisher could forge them. All versions replicate the producer name, and none exposes it.
const (
	tagFormat = messages.TagFormat
	tagBytes  = messages.TagBytes
)

const (
	tagQoS      = 0b11
	tagMQTT     = 1 << 2
	tagRetain   = 1 << 3
	tagShadowed = 1 << 4 // the message went to the default MQTT stream, because its publisher had no access to the topic's own stream
	tagFault    = 1 << 5 // the server published the message to record a failure of a function or an outbox
	tagMoved    = messages.TagMoved
)

// Producer encodes the tags of a batch's first messages as its producer.
func Producer(tags []Tag) codec.Producer {
	for len(tags) > 0 && tags[len(tags)-1] == (Tag{}) {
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
		if t.Moved {
			flags |= tagMoved
		}
		name = binary.BigEndian.AppendUint64(append(name, flags), t.Client)
	}
	return codec.Producer{Name: string(name)}
}

// TagAt decodes the tag of the message at index from the producer name of its batch.
func TagAt(producer string, index int) Tag {
	tags, ok := strings.CutPrefix(producer, tagFormat)
	if !ok || len(tags) < (index+1)*tagBytes {
		return Tag{}
	}
	tag := tags[index*tagBytes:]
	return Tag{MQTT: tag[0]&tagMQTT != 0, QoS: tag[0] & tagQoS, Retain: tag[0]&tagRetain != 0, Shadowed: tag[0]&tagShadowed != 0,
		Fault: tag[0]&tagFault != 0, Moved: tag[0]&tagMoved != 0, Client: binary.BigEndian.Uint64([]byte(tag[1:tagBytes]))}
}
