package rows

import "strings"

// eventsSuffix ends the name of a stream that belongs to a collection. No collection that users make has a colon in its name.
const eventsSuffix = ":events"

// DepthProperty names the message property that holds the length of the chain of functions and pipelines that produced the message.
const DepthProperty = "selvedge-depth"

// EventsOf returns the name of the stream to which a collection publishes its changes, if that is enabled.
func EventsOf(collection string) string { return collection + eventsSuffix }

// PublisherOf returns the collection that publishes its changes to a stream. ok is false for any other stream.
func PublisherOf(stream string) (collection string, ok bool) {
	return strings.CutSuffix(stream, eventsSuffix)
}
