package fabric

import (
	"encoding/base64"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/value"
)

// AppendMessages appends a batch as a readable JSON array. Each object has payload and, where present, key, properties,
// eventTime and due. A part that is neither JSON nor text is in base64, and its name has the suffix Base64.
func AppendMessages(dst, batch []byte) []byte {
	var list []value.Value
	b, m := codec.ReadMessages(batch), codec.Message{}
	for b.Next(&m) {
		list = append(list, messageValue(&m))
	}
	return value.AppendJSON(dst, value.Array(list...))
}

func messageValue(m *codec.Message) value.Value {
	out := value.Object()
	for _, part := range []struct {
		name string
		data []byte
		json bool
	}{{"key", m.Key, false}, {"payload", m.Payload, m.JSON}, {"properties", m.Properties, true}} {
		v, err := value.Parse(part.data, storedLimits)
		switch {
		case part.data == nil:
		case part.json && err == nil:
			out = out.With(part.name, v)
		case utf8.Valid(part.data):
			out = out.With(part.name, value.String(string(part.data)))
		default:
			out = out.With(part.name+"Base64", value.String(base64.StdEncoding.EncodeToString(part.data)))
		}
	}
	if m.EventTime != 0 {
		out = out.With("eventTime", value.Int(m.EventTime))
	}
	if m.Due != 0 {
		out = out.With("due", value.Int(m.Due))
	}
	return out
}
