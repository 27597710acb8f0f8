package fabric_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// taggedBatch returns a batch with one message per letter, keyed by that letter. A tag is fixed-size metadata of a message,
// stored in the batch's producer name. Only capitals get a tag, which repeats the letter.
func taggedBatch(letters string) []byte {
	var name, data []byte
	for i, letter := range strings.Split(letters, "") {
		if letter == strings.ToUpper(letter) {
			name = messages.AppendTags(name, i, messages.TagFormat+strings.Repeat(letter, messages.TagBytes))
		}
		data = codec.AppendMessage(data, &codec.Message{Key: []byte(letter), Payload: []byte("1")})
	}
	return append(codec.AppendMessagesHead(nil, codec.Producer{Name: string(name)}, len(letters)), data...)
}

// wantTags compares the first byte of each tag in a stream, by key.
func wantTags(t *testing.T, v *fabric.View, stream string, want map[string]string) {
	t.Helper()
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(stream)
	got := map[string]string{}
	err := v.Batches(coll, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for i := 0; r.Next(&m); i++ {
			tag := strings.Trim(messages.SliceTags(r.Producer.Name, i, 1), messages.TagFormat+"\x00")
			got[string(m.Key)] = tag[:min(1, len(tag))]
		}
		return true
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("the tags are %q, %v; want %q", got, err, want)
	}
}

func TestCompactionKeepsTags(t *testing.T) {
	t.Parallel()
	a := newReplica(t, "a", 1)
	w := &compactWorld{t: t, all: []*replica{a}, retention: 60_000}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Minute}}, nil))
	a.setCompaction("s", true)
	if _, err := a.try(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: taggedBatch("AbAcDe")}}}); err != nil {
		t.Fatal(err)
	}
	a.seal()
	a.sync()
	w.expireAll()
	if left := a.keyedMessages("s"); len(left) != 5 {
		t.Fatalf("compaction has left %+v", left)
	}
	wantTags(t, a.core.NewView(a.wall), "s", map[string]string{"A": "A", "b": "", "c": "", "D": "D", "e": ""})
}
