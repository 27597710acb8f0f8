package retained

import (
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

const documentLimit = 1000

var samples = []Message{
	{Key: "k", Payload: []byte(`{"a":1,"b":1}`), JSON: true},
	{Key: "k", Payload: []byte(`{"a":2,"b":1}`), JSON: true, Tag: delivery.Tag{MQTT: true, QoS: 1}},
	{Key: "k", Payload: []byte(`{"a":1,"c":{"d":2}}`), JSON: true},
	{Key: "k", Payload: []byte(`text`), Properties: value.Object(value.Member{Name: "p", Value: value.String("q")})},
	{Key: "k", Payload: []byte(`{"b": 1.0, "a": 1}`), JSON: true},
	{Key: "k", Payload: []byte(` "text"`), JSON: true},
	{Key: "k", Payload: []byte(`"text"`)},
}

func expectMessage(t *testing.T, doc value.Value, want Message) {
	t.Helper()
	got := decode(&fabric.Document{Text: value.AppendJSON(nil, doc)})
	if value.Identical(got.Properties, want.Properties) {
		got.Properties = want.Properties
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s gives %s with %s and %+v, want %s", doc, got.Payload, got.Properties, got.Tag, want.Payload)
	}
}

// Documents merge field by field, so a retained message is also stored whole in one field, the copy. Of two concurrent
// messages, the later one must win without mixing in parts of the other.
func TestTheLaterOfTwoConcurrentMessagesWinsWhole(t *testing.T) {
	t.Parallel()
	before := encode(&samples[0], documentLimit)
	for _, existed := range []bool{false, true} {
		for _, pair := range [][2]int{{1, 2}, {2, 1}, {1, 3}, {3, 1}} {
			merged := crdt.New()
			if existed {
				merged = crdt.Uniform(before, clock.Stamp{})
			}
			for i, sample := range pair {
				ops, err := crdt.Difference(before, existed, encode(&samples[sample], documentLimit), true, crdt.Declarations{})
				for ; err == nil && len(ops) > 0; ops = ops[1:] {
					_, err = merged.Merge(clock.Stamp{Time: clock.Time(i + 1), Origin: clock.Origin(i + 1)}, nil, ops[0], nil)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			expectMessage(t, merged.HiddenView(crdt.Declarations{}), samples[pair[1]])
		}
	}
}

func TestDocumentsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const sample = `{"key":"k","message":"AAEJAWsJeyJwIjoicSJ9BHRleHQ=","payload":"dGV4dA==","properties":{"p":"q"},"value":"text"}`
	if got := encode(&samples[3], documentLimit).String(); got != sample {
		t.Errorf("the document is %s", got)
	}
	for _, m := range samples { // without the copy, as older versions store them
		expectMessage(t, encode(&m, 0), m)
	}
}

func TestTheCopyMakesNoDocumentTooLarge(t *testing.T) {
	t.Parallel()
	for length := 240; length < 300; length++ {
		m := Message{Key: "k", Payload: []byte(strings.Repeat("x", length))}
		doc := encode(&m, documentLimit)
		if expectMessage(t, doc, m); len(value.AppendJSON(nil, doc)) > documentLimit {
			t.Errorf("the document for %d bytes is too large", length)
		}
	}
}

func TestTheCopyIsWrittenBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Feature: func() uint32 { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if _, ok := Write(f, "s", &samples[0]).Document.Get(fabric.RetainedCopy); !ok {
		t.Error("the document has no copy")
	}
}
