package fabric_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// batchOf makes a batch of messages with these payloads.
func batchOf(payloads ...string) []byte {
	b := codec.AppendMessagesHead(nil, codec.Producer{}, len(payloads))
	for _, p := range payloads {
		b = codec.AppendMessage(b, &codec.Message{Payload: []byte(p)})
	}
	return b
}

// payloads decodes the payloads of a batch.
func payloads(t testing.TB, batch []byte) (out []string) {
	t.Helper()
	r, m := codec.ReadMessages(batch), codec.Message{}
	for r.Next(&m) {
		out = append(out, string(m.Payload))
	}
	if r.Err() != nil {
		t.Fatal(r.Err())
	}
	return out
}

// readStream returns a stream's messages from the given batch number on, each as number:payload.
func readStream(t testing.TB, v *fabric.View, stream string, from uint64) (out []string) {
	t.Helper()
	in, ok := v.Collection(stream)
	if !ok {
		t.Fatalf("there is no stream %s", stream)
	}
	err := v.Batches(in, from, func(b fabric.Batch) bool {
		if n, found, err := v.BatchOf(in, b.Stamp); n != b.Number || !found || err != nil {
			t.Errorf("batch %d of %s is found as %d, %v, %v", b.Number, b.Stamp, n, found, err)
		}
		for _, p := range payloads(t, b.Data) {
			out = append(out, fmt.Sprint(b.Number, ":", p))
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestPublishingAndReading(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	for _, spec := range []fabric.CollectionSpec{{Name: "events", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour}},
		{Name: "here", Type: 2, Local: true, Stream: &fabric.StreamSpec{}}, {Name: "docs", Type: 2}} {
		if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
	}
	events, _ := f.Collection("events")
	if events.Stream == nil || events.Stream.Retention != time.Hour {
		t.Fatalf("declared as %+v", events.Stream)
	}
	more := f.Streams().Watch(events)
	publish := func(transaction fabric.Transaction) fabric.Receipt {
		t.Helper()
		r, err := f.Commit(t.Context(), transaction)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	both := fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "docs", "a", value.Object())},
		Messages: []fabric.MessagesWrite{{Stream: "events", Batch: batchOf("one", "two")}, {Stream: "here", Batch: batchOf("x")}}, Idempotency: "once"}
	first := publish(both)
	<-more
	if again := publish(both); again.Stamp != first.Stamp || !again.Replayed {
		t.Errorf("published again as %+v", again)
	}
	publish(fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "events", Batch: batchOf("three")}}})
	done := publish(fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "events", Name: "reader", FirstNeeded: 2, Data: []byte("d")}}})
	if !done.Stamp.IsZero() {
		t.Errorf("a position was logged at %s", done.Stamp)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "events", 0); !slices.Equal(got, []string{"1:one", "1:two", "2:three"}) {
		t.Errorf("events has %q", got)
	}
	if got := readStream(t, v, "events", 2); !slices.Equal(got, []string{"2:three"}) {
		t.Errorf("from the second batch, events has %q", got)
	}
	if got := readStream(t, v, "here", 0); !slices.Equal(got, []string{"1:x"}) {
		t.Errorf("here has %q", got)
	}
	if first, next, err := v.Bounds(events); first != 1 || next != 3 || err != nil {
		t.Errorf("bounds are %d, %d, %v", first, next, err)
	}
	if n, err := v.Count("events"); n != 3 || err != nil {
		t.Errorf("there are %d messages, %v", n, err)
	}
	var positions []fabric.Position
	if err := v.Positions(events, func(p fabric.Position) bool { positions = append(positions, p); return true }); err != nil || len(positions) != 1 ||
		positions[0].Name != "reader" || positions[0].FirstNeeded != 2 || string(positions[0].Data) != "d" {
		t.Errorf("positions are %+v, %v", positions, err)
	}
}

func TestStreamRefusesInvalidRequests(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	for _, spec := range []fabric.CollectionSpec{{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, {Name: "docs", Type: 2}} {
		if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
	}
	message := func(stream string, batch []byte) fabric.Transaction {
		return fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: stream, Batch: batch}}}
	}
	twice := message("s", batchOf("a"))
	twice.Messages = append(twice.Messages, twice.Messages[0])
	for name, c := range map[string]struct {
		t    fabric.Transaction
		want fabric.Code
	}{
		"a document":          {fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "s", "a", value.Object())}}, fabric.BadArgument},
		"no batch":            {message("s", []byte("rubbish")), fabric.BadArgument},
		"an empty batch":      {message("s", batchOf()), fabric.BadArgument},
		"a cut batch":         {message("s", batchOf("abc")[:4]), fabric.BadArgument},
		"a large message":     {message("s", batchOf(string(make([]byte, 4<<20+1)))), fabric.TooLarge},
		"another collection":  {message("docs", batchOf("a")), fabric.BadArgument},
		"no stream":           {message("none", batchOf("a")), fabric.CollectionNotFound},
		"two batches":         {twice, fabric.BadArgument},
		"a position of docs":  {fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "docs", Name: "r", Data: []byte{1}}}}, fabric.BadArgument},
		"a nameless position": {fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "s", Data: []byte{1}}}}, fabric.BadArgument},
	} {
		if _, err := f.Commit(t.Context(), c.t); fabric.CodeOf(err) != c.want {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
	var created fabric.Index
	if err := f.SchemaUpdate(t.Context(), fabric.CreateIndex("s", fabric.IndexSpec{Type: "persistent", Fields: []string{"a"}}, &created)); fabric.CodeOf(err) != fabric.BadArgument {
		t.Errorf("an index: %v", err)
	}
	if _, _, err := f.Get(t.Context(), "s", "a"); fabric.CodeOf(err) != fabric.BadArgument {
		t.Errorf("a key: %v", err)
	}
	for _, spec := range []fabric.CollectionSpec{{Type: 3, Stream: &fabric.StreamSpec{}}, {Type: 2, Stream: &fabric.StreamSpec{Retention: time.Millisecond}},
		{Type: 2, Stream: &fabric.StreamSpec{Retention: -time.Hour}}} {
		spec.Name = "bad"
		if _, err := f.CreateCollection(t.Context(), spec, nil); fabric.CodeOf(err) != fabric.BadArgument {
			t.Errorf("%+v: %v", spec, err)
		}
	}
}

// TestPositionsAreBounded stores as many positions as a stream may have, and one more.
func TestPositionsAreBounded(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil); err != nil {
		t.Fatal(err)
	}
	var all fabric.Transaction
	for i := range 1024 {
		all.Positions = append(all.Positions, fabric.PositionWrite{Stream: "s", Name: fmt.Sprint("reader", i), Data: []byte{1}})
	}
	if _, err := f.Commit(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Positions: all.Positions[:1]}); err != nil {
		t.Errorf("storing one again: %v", err)
	}
	one := fabric.PositionWrite{Stream: "s", Name: "other", Data: []byte{1}}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{one}}); fabric.CodeOf(err) != fabric.TooLarge {
		t.Errorf("one more: %v", err)
	}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Positions: append(all.Positions, one)}); fabric.CodeOf(err) != fabric.TooLarge {
		t.Errorf("too many at once: %v", err)
	}
}
