package codec_test

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
)

func appendMessages(p codec.Producer, list []codec.Message) []byte {
	data := codec.AppendMessagesHead(nil, p, len(list))
	for i := range list {
		data = codec.AppendMessage(data, &list[i])
	}
	return data
}

func readMessages(data []byte) (codec.Producer, []codec.Message, error) {
	b, list := codec.ReadMessages(data), []codec.Message(nil)
	for m := (codec.Message{}); b.Next(&m); {
		list = append(list, m)
	}
	return b.Producer, list, b.Err()
}

func someMessages() []codec.Message {
	return []codec.Message{
		{Payload: []byte(`{"at": 1}`), JSON: true},
		{Payload: []byte{}, Key: []byte("truck 7"), EventTime: -5, Due: 1 << 40, Properties: []byte(`{"a": "b"}`)},
		{Payload: []byte{0, 255}, Properties: []byte{}},
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	t.Parallel()
	for _, p := range []codec.Producer{{}, {Name: "press", Last: 300}} {
		data := appendMessages(p, someMessages())
		if got, list, err := readMessages(data); err != nil || got != p || !reflect.DeepEqual(list, someMessages()) {
			t.Errorf("%+v %+v, %v", got, list, err)
		}
		for n := range len(data) {
			if _, _, err := readMessages(data[:n]); err == nil {
				t.Errorf("the first %d of %d bytes were accepted", n, len(data))
			}
		}
		if _, _, err := readMessages(append(data, 0)); err == nil {
			t.Error("a trailing byte was accepted")
		}
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(appendMessages(codec.Producer{}, someMessages()))
	f.Add(appendMessages(codec.Producer{Name: "press", Last: 1}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, list, err := readMessages(data)
		if err != nil {
			return
		}
		q, again, err := readMessages(appendMessages(p, list))
		if err != nil || p != q || len(again) != len(list) {
			t.Fatalf("%x: %+v %+v came back as %+v %+v, %v", data, p, list, q, again, err)
		}
	})
}
