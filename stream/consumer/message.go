package consumer

import (
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// Message is a message that a handler publishes.
type Message struct {
	Key        string
	EventTime  int64       // Unix milliseconds; 0 for none
	Due        int64       // Unix milliseconds; no consumer receives the message earlier
	Properties value.Value // an object of strings, or null
	Value      value.Value
	Depth      int  // see the function Depth
	Fault      bool // marks an error record (delivery.Tag.Fault); ignored for a message that joins a transaction
}

// MaxDepth limits a chain of functions and pipelines that trigger each other through messages, so that a loop ends.
const MaxDepth = 16

// Depth returns the length of the chain of functions and pipelines that has produced a message.
func Depth(m *delivery.Message) int {
	if m.Properties == nil {
		return 0
	}
	text, _ := value.Lazy(m.Properties).Get(rows.DepthProperty)
	n, _ := strconv.Atoi(text.Str())
	return max(n, 0)
}

// WithDepth adds a depth to the properties of a message, which may be null.
func WithDepth(properties value.Value, depth int) value.Value {
	if depth == 0 {
		return properties
	}
	if properties.IsNull() {
		properties = value.Object()
	}
	return properties.With(rows.DepthProperty, value.String(strconv.Itoa(depth)))
}

// envelope returns the JSON fields of an event that identify its message.
func envelope(f *fabric.Fabric, streamName string, m *stream.LeasedMessage) []value.Member {
	return []value.Member{{Name: "id", Value: value.String(stream.MessageID(&m.Message) + stream.IDSuffix(f))}, {Name: "stream", Value: value.String(streamName)},
		{Name: "publishedAt", Value: value.Int(m.Stamp.Time.Millis())}, {Name: "attempt", Value: value.Int(int64(m.Failed) + 1)}}
}

// SubjectsProperty lists, one on each line, the data subjects whose values a derived message holds. An erasure finds the message by it.
const SubjectsProperty = fabric.SubjectsProperty

// maxTopicLevels bounds the topic levels of an event, because a key that did not come by MQTT can have any number of slashes.
const maxTopicLevels = 1024

// Event returns a message of a stream as the JSON object that functions receive and dead letters contain.
func Event(f *fabric.Fabric, streamName string, m *stream.LeasedMessage) value.Value {
	topic := stream.TopicOf(streamName, string(m.Key))
	var levels []value.Value
	for _, level := range strings.SplitN(topic, "/", maxTopicLevels) {
		levels = append(levels, value.String(level))
	}
	out := append(envelope(f, streamName, m), value.Member{Name: "topic", Value: value.String(topic)}, value.Member{Name: "levels", Value: value.Array(levels...)})
	if len(m.Key) > 0 {
		out = append(out, value.Member{Name: "key", Value: value.String(string(m.Key))})
	}
	if m.EventTime != 0 {
		out = append(out, value.Member{Name: "eventTime", Value: value.Int(m.EventTime)})
	}
	if m.Properties != nil {
		properties, _ := value.Parse(m.Properties, value.DefaultLimits) // publishing has validated them
		out = append(out, value.Member{Name: "properties", Value: properties})
	}
	return value.Object(append(out, Content(m.Payload, m.JSON))...)
}

// Content returns a payload as a JSON member: "value" if it is declared as JSON and valid, else "text" if it is UTF-8, else "payload" in base64.
func Content(payload []byte, isJSON bool) value.Member {
	if isJSON {
		if content, err := value.Parse(payload, value.DefaultLimits); err == nil {
			return value.Member{Name: "value", Value: content}
		}
	}
	if utf8.Valid(payload) {
		return value.Member{Name: "text", Value: value.String(string(payload))}
	}
	return value.Member{Name: "payload", Value: value.String(base64.StdEncoding.EncodeToString(payload))}
}
