// Package retained implements MQTT's retained messages, which a new subscriber of a topic receives first. A topic maps to a stream (a
// message log) and a key within it. The last retained message of each key is a document of the collection STREAM-retained. These replicate
// as other documents do, can be queried and do not expire. The package checks no permissions.
package retained

import (
	"context"
	"encoding/base64"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// Message is a retained message.
type Message struct {
	Key        string
	Properties value.Value // an object of strings, or null
	Payload    []byte
	JSON       bool         // Payload is JSON text
	Stamp      clock.Stamp  // of the write that stored it; set by Page and Get
	Tag        delivery.Tag // the MQTT publish options
}

// isRetainedCollection reports whether a collection was made for retained messages. A user's collection of that name has permissions of its own.
func isRetainedCollection(coll *fabric.Collection) bool {
	return coll != nil && coll.Extra[fabric.RetainsOption] != ""
}

// Ensure creates the collection for the retained messages of a stream, unless it exists.
func Ensure(ctx context.Context, f *fabric.Fabric, streamName string) error {
	name := streamName + stream.RetainedSuffix
	if _, ok := f.Collection(name); !ok {
		coll, ok := f.FindStream(streamName)
		if !ok {
			return errcode.NoStream(streamName)
		}
		if _, err := f.CreateCollection(ctx, fabric.RetainedSpec(name, coll.Local), nil); err != nil && errcode.From(err).Code != errcode.CollectionExists {
			return err
		}
	}
	if coll, _ := f.Collection(name); !isRetainedCollection(coll) {
		return errcode.Fail(errcode.CollectionType, "%s cannot hold the retained messages of the stream: a collection of that name was made for something else", errcode.Quote(name))
	}
	return nil
}

// Write returns the write that retains a message. An empty payload deletes the retained message of the key.
func Write(f *fabric.Fabric, streamName string, m *Message) fabric.Write {
	name := streamName + stream.RetainedSuffix
	if len(m.Payload) == 0 {
		w := fabric.NewWrite(fabric.Remove, name, messages.RetainedKey(m.Key), value.Null())
		w.IgnoreAbsent = true
		return w
	}
	maxBytes := f.Limits().DocumentBytes
	if coll, ok := f.Collection(name); ok && coll.Local {
		maxBytes = 0 // omits the copy, because an unreplicated document never merges
	}
	return fabric.NewWrite(fabric.Upsert, name, messages.RetainedKey(m.Key), encode(m, maxBytes))
}

// encode returns the document of a message. Concurrent documents merge field by field, which could mix two messages. So the
// field fabric.RetainedCopy repeats the whole message, unless the document would then exceed maxBytes.
func encode(m *Message, maxBytes int) value.Value {
	whole := delivery.Message{Key: []byte(m.Key), Payload: m.Payload, JSON: m.JSON, Tag: m.Tag}
	members := []value.Member{{Name: "key", Value: value.String(m.Key)}}
	exact := false
	if m.JSON {
		if v, err := value.Parse(m.Payload, value.DefaultLimits); err == nil {
			members = append(members, value.Member{Name: "value", Value: v})
			exact = string(value.AppendJSON(nil, v)) == string(m.Payload)
		}
	} else if utf8.Valid(m.Payload) {
		members = append(members, value.Member{Name: "value", Value: value.String(string(m.Payload))}) // for queries
	}
	if !exact { // spaces and the like are part of the message
		members = append(members, value.Member{Name: "payload", Value: value.String(base64.StdEncoding.EncodeToString(m.Payload))})
	}
	if !m.Properties.IsNull() {
		members = append(members, value.Member{Name: "properties", Value: m.Properties})
		whole.Properties = value.AppendJSON(nil, m.Properties)
	}
	if m.Tag.MQTT {
		// Reuse the encoding of streams, which store the publish options in the producer's name.
		tag := stream.Producer([]delivery.Tag{m.Tag}).Name
		members = append(members, value.Member{Name: "tag", Value: value.String(base64.StdEncoding.EncodeToString([]byte(tag)))})
	}
	doc := value.Object(members...)
	if maxBytes > 0 {
		withCopy := doc.With(fabric.RetainedCopy, value.String(base64.StdEncoding.EncodeToString(whole.EncodeCopy())))
		if len(value.AppendJSON(nil, withCopy)) <= maxBytes {
			return withCopy
		}
	}
	return doc
}

// DerivedFields maps each field that encodes other fields of its document to those fields. It is nil unless the collection has retained messages.
func DerivedFields(coll *fabric.Collection) map[string][]string {
	if !isRetainedCollection(coll) {
		return nil
	}
	return map[string][]string{"payload": {"value"}, fabric.RetainedCopy: {"key", "value", "payload", "properties", "tag"}}
}

// Get returns the retained message of a key.
func Get(v *fabric.View, streamName, key string) (m Message, found bool, err error) {
	name := streamName + stream.RetainedSuffix
	if coll, _ := v.Collection(name); !isRetainedCollection(coll) {
		return m, false, nil
	}
	d, found, err := v.Get(name, messages.RetainedKey(key))
	if err != nil || !found {
		return m, false, err
	}
	return decode(&d), true, nil
}

// RemoveFromTopicsStream returns the write that deletes a topic's retained message from stream.TopicsStream, the default stream that
// held the topic before it got a stream of its own. It returns no write if there is no such message.
func RemoveFromTopicsStream(f *fabric.Fabric, streamName, key string) ([]fabric.Write, error) {
	if streamName == stream.TopicsStream {
		return nil, nil
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	topic := stream.TopicOf(streamName, key)
	if _, found, err := Get(v, stream.TopicsStream, topic); err != nil || !found {
		return nil, err
	}
	return []fabric.Write{Write(f, stream.TopicsStream, &Message{Key: topic})}, nil
}

// pageSize is the number of documents that Page scans.
const pageSize = 100

// Page returns retained messages whose keys begin with a prefix. The caller passes next as after to get the following page; it is empty at the end.
func Page(v *fabric.View, streamName, prefix, after string) (out []Message, next string, err error) {
	name := streamName + stream.RetainedSuffix
	if coll, _ := v.Collection(name); !isRetainedCollection(coll) {
		return nil, "", nil
	}
	keyPrefix := ""
	if prefix != "" {
		keyPrefix, _, _ = strings.Cut(messages.RetainedKey(prefix), "==")
	}
	if after == "" && keyPrefix != "" {
		d, found, err := v.Get(name, keyPrefix)
		if err != nil {
			return nil, "", err
		}
		if after = keyPrefix; found {
			out = append(out, decode(&d))
		}
	}
	n := 0
	err = v.Each(name, after, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, keyPrefix) {
			next = ""
			return false
		}
		if n == pageSize {
			return false
		}
		n++
		if next = ""; n == pageSize {
			next = d.Key
		}
		out = append(out, decode(&d))
		return true
	})
	return out, next, err
}

func decode(d *fabric.Document) Message {
	doc, _ := d.Value() // it was stored as an object
	key, _ := doc.Get("key")
	m := Message{Key: key.Str(), Stamp: d.Stamp}
	if text, ok := doc.Get(fabric.RetainedCopy); ok {
		data, _ := base64.StdEncoding.DecodeString(text.Str()) // DecodeCopy rejects malformed data
		if whole, err := delivery.DecodeCopy(data); err == nil && len(whole.Payload) > 0 {
			if m.Payload, m.JSON, m.Tag = whole.Payload, whole.JSON, whole.Tag; whole.Properties != nil {
				m.Properties, _ = value.Parse(whole.Properties, value.DefaultLimits)
			}
			return m
		}
	}
	m.Properties, _ = doc.Get("properties")
	if text, ok := doc.Get("tag"); ok {
		tag, _ := base64.StdEncoding.DecodeString(text.Str()) // malformed data gives the zero tag
		m.Tag = delivery.TagAt(string(tag), 0)
	}
	if payload, ok := doc.Get("payload"); ok {
		m.Payload, _ = base64.StdEncoding.DecodeString(payload.Str())
		if v, ok := doc.Get("value"); ok { // the parsed payload if that is JSON, or else its text
			parsed, err := value.Parse(m.Payload, value.DefaultLimits)
			m.JSON = err == nil && value.Identical(parsed, v)
		}
		return m
	}
	v, _ := doc.Get("value")
	m.Payload, m.JSON = value.AppendJSON(nil, v), true
	return m
}
