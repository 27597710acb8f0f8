package stream

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// TopicsStream holds the MQTT topics that have no stream of their own.
const TopicsStream = "mqtt"

// SplitTopic splits an MQTT topic or filter into its stream and its key in that stream. exists reports whether there is a stream with a given name.
func SplitTopic(topic string, exists func(stream string) bool) (stream, key string) {
	first, rest, _ := strings.Cut(topic, "/")
	if first != TopicsStream && first != "" && first == streamname.Bare(first) && !strings.ContainsAny(first, "+#$") && exists(first) {
		return first, rest
	}
	return TopicsStream, topic
}

// TopicOf returns the MQTT topic of a message with a key in a stream.
func TopicOf(stream, key string) string {
	switch stream = streamname.Bare(stream); {
	case key == "":
		return stream
	case stream == TopicsStream:
		return key
	}
	return stream + "/" + key
}

// HasOwnStream reports whether a topic belongs to a stream other than TopicsStream, regardless of any caller's permissions.
func HasOwnStream(f *fabric.Fabric, topic string) bool {
	name, _ := SplitTopic(topic, func(name string) bool {
		coll, ok := f.FindStream(name)
		return ok && coll.Stream != nil && !reserved.Hidden(name)
	})
	return name != TopicsStream
}
