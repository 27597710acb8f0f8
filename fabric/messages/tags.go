package messages

import "strings"

// A batch stores the tags of its messages as the name of its producer: TagFormat, then TagBytes for each message. Messages beyond the last
// tag have a tag of zeros. Package stream gives the bytes their meaning.
const (
	TagFormat = "\x01"
	TagBytes  = 9
)

// SliceTags returns the producer's name for a part of a batch: count messages from an index on.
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
