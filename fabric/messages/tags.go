package messages

import "strings"

// A tag is fixed-size metadata of one message, such as its MQTT publish options (see delivery.Tag). A batch stores its tags in the field
// for its producer's name: TagFormat, then TagBytes bytes for each message. Messages beyond the last tag have a tag of zeros.
const (
	TagFormat = "\x01"
	TagBytes  = 9
)

// TagMoved is the flag, in the first byte of a tag, of a message that the move of a data subject has published.
const TagMoved = 1 << 6

// MovedTags returns the producer name of a batch of such messages.
func MovedTags(count int) string {
	tag := [TagBytes]byte{TagMoved}
	return TagFormat + strings.Repeat(string(tag[:]), count)
}

// SliceTags returns the producer name that holds the tags of a part of a batch: the count messages that begin at index.
func SliceTags(producer string, index, count int) string {
	tags, ok := strings.CutPrefix(producer, TagFormat)
	if !ok || len(tags) <= index*TagBytes {
		return ""
	}
	return TagFormat + tags[index*TagBytes:min(len(tags), (index+count)*TagBytes)]
}

// AppendTags joins the tags of two batches. name is the producer name of the first batch, which has count messages, and
// producer is that of the second.
func AppendTags(name []byte, count int, producer string) []byte {
	tags, ok := strings.CutPrefix(producer, TagFormat)
	if !ok {
		return name
	}
	if len(name) == 0 {
		name = append(name, TagFormat...)
	}
	name = append(name, make([]byte, len(TagFormat)+count*TagBytes-len(name))...)
	return append(name, tags...)
}
