package rows

import "strings"

// eventsSuffix ends the name of a stream that belongs to a collection. No collection that users make has a colon in its name.
const eventsSuffix = ":events"

// DepthProperty is the property of messages that counts the functions and pipelines which led to them, one after the other.
const DepthProperty = "selvedge-depth"

// EventsOf returns the name of the stream to which a collection publishes its changes, when it does.
func EventsOf(collection string) string { return collection + eventsSuffix }

// PublisherOf returns the collection that publishes its changes to a stream. It is false for other names.
func PublisherOf(stream string) (collection string, ok bool) {
	return strings.CutSuffix(stream, eventsSuffix)
}
