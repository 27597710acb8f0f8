package stream

import (
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logWith returns the log of a new stream "s", with one batch for each string and one message for each of its letters.
func logWith(t *testing.T, batches ...string) Log {
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
	check(t, Ensure(t.Context(), f, "s", false))
	for _, letters := range batches {
		publish(t, f, letters)
	}
	l, err := OpenLog(f, "s")
	check(t, err)
	return l
}

// publish commits one batch to the stream s, with one message for each letter.
func publish(t *testing.T, f *fabric.Fabric, letters string) {
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(letters))
	for i := range letters {
		batch = codec.AppendMessage(batch, &codec.Message{Payload: []byte{letters[i]}})
	}
	_, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batch}}})
	check(t, err)
}

// readFrom returns the concatenated payloads after the position from, and that position as NewReader has resolved it.
func readFrom(t *testing.T, l Log, from string) (payloads, start string) {
	v, in, err := l.Open()
	check(t, err)
	defer closeView(v)
	r, start, err := NewReader(l, v, in, from)
	check(t, err)
	for {
		m, err := r.TryNext()
		if check(t, err); m == nil {
			return payloads, start
		}
		payloads += string(m.Payload)
	}
}

func TestSeek(t *testing.T) {
	t.Parallel()
	l := logWith(t, "abc", "d", "ef")
	for from, want := range map[string]string{FromEarliest: "abcdef", FromLatest: "", "latest-1": "f", "latest-2": "ef", "latest-4": "cdef", "latest-9": "abcdef",
		"2000-01-01T00:00:00Z": "abcdef"} {
		got, start := readFrom(t, l, from)
		if again, _ := readFrom(t, l, start); got != want || again != want {
			t.Errorf("from %s it reads %q, and from %s %q, want %q", from, got, start, again, want)
		}
	}
}

// TestLeasesOfALocalSubscription acknowledges one message twice, and lets the lease of another one expire on its only attempt.
func TestLeasesOfALocalSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := logWith(t, "ab")
		subscriptions := delivery.NewSubscriptions(env.Real().Clock)
		defer subscriptions.Close()
		c := l.Cursor("mail")
		c.Spec = Spec{Type: "shared", Attempts: 1, DeadLetter: "dead"}
		declare, err := c.Transaction()
		check(t, err)
		_, err = l.Fabric.Commit(t.Context(), declare)
		check(t, err)
		got, err := c.Pull(t.Context(), subscriptions, PullRequest{Max: 2, MaxBytes: 100, Lease: time.Minute}, c.LoadExisting)
		if err != nil || len(got.Messages) != 2 {
			t.Fatalf("pulled %+v, %v", got, err)
		}
		acknowledge := func(id string) error {
			return l.Cursor("mail").AcknowledgeLease(t.Context(), subscriptions, got.Lease, []Acknowledgement{{ID: id}})
		}
		a, b := MessageID(&got.Messages[0].Message), MessageID(&got.Messages[1].Message)
		check(t, acknowledge(a))
		<-time.After(2 * time.Minute)
		check(t, acknowledge(a))
		if err := acknowledge(strings.TrimSuffix(b, "1") + "x"); err == nil || errcode.From(err).Code != errcode.BadParameter {
			t.Errorf("a malformed id gives %v", err)
		}
		dead, err := OpenLog(l.Fabric, "dead")
		check(t, err)
		if payloads, _ := readFrom(t, dead, FromEarliest); payloads != "b" {
			t.Errorf("the dead letters are %q, want b", payloads)
		}
	})
}

// TestSeekSurvivesRenumbering checks the batch at which a cursor resumes after a seek, once its position is rebuilt from its
// version vector, as after the installation of a snapshot. The message x is published between the opening of the view and the
// seek, and must not be skipped.
func TestSeekSurvivesRenumbering(t *testing.T) {
	t.Parallel()
	for from, want := range map[string]uint64{FromEarliest: 1, "2000-01-01T00:00:00Z": 1, "latest-4": 2, "latest-3": 3, "latest-2": 3, "latest-1": 4,
		"2100-01-01T00:00:00Z": 5, FromLatest: 5} {
		l := logWith(t, "a", "b", "cd", "e")
		v, coll, err := l.Open()
		check(t, err)
		publish(t, l.Fabric, "x")
		c := l.Cursor("mail")
		check(t, c.Seek(v, coll, from))
		closeView(v)
		_, err = c.Transaction()
		check(t, err)
		v, coll, err = l.Open()
		check(t, err)
		check(t, c.renumber(v, coll))
		closeView(v)
		if c.firstUnacked != want {
			t.Errorf("from %s it resumes at batch %d, want %d", from, c.firstUnacked, want)
		}
	}
}

func TestSeekIntoABatchSurvivesRenumbering(t *testing.T) {
	t.Parallel()
	l := logWith(t, "a", "bcd", "e")
	v, coll, err := l.Open()
	check(t, err)
	defer closeView(v)
	c := l.Cursor("mail")
	check(t, c.Seek(v, coll, "latest-2"))
	want := c.Position.Upto
	stored, err := c.Transaction()
	check(t, err)
	c = l.Cursor("mail")
	c.Record, err = DecodeRecord(stored.Positions[0].Data)
	check(t, err)
	if check(t, c.renumber(v, coll)); c.Position.Upto != want {
		t.Errorf("it resumes after %v, want %v", c.Position.Upto, want)
	}
	// A snapshot with another order of the batches can put any of these messages after the position.
	delivered := ""
	check(t, l.Read(0, func(_ uint64, messages []delivery.Message) bool {
		for i := range messages {
			if c.Start(0).Config.Wanted(&messages[i]) {
				delivered += string(messages[i].Payload)
			}
		}
		return true
	}))
	if delivered != "de" {
		t.Errorf("it would deliver %s, want de", delivered)
	}
}

// pull leases the available messages of the subscription "mail", and acknowledges those with some payloads. It returns all payloads.
func pull(t *testing.T, f *fabric.Fabric, limit int, acknowledged string) (payloads string) {
	subscriptions := delivery.NewSubscriptions(env.Real().Clock)
	defer subscriptions.Close()
	l, err := OpenLog(f, "s")
	check(t, err)
	c := l.Cursor("mail")
	check(t, c.LoadExisting())
	got, err := c.Pull(t.Context(), subscriptions, PullRequest{Max: limit, MaxBytes: 100, Lease: time.Minute, Wait: time.Second}, c.LoadExisting)
	check(t, err)
	for i := range got.Messages {
		m := &got.Messages[i].Message
		if payloads += string(m.Payload); strings.Contains(acknowledged, string(m.Payload)) {
			check(t, l.Cursor("mail").AcknowledgeLease(t.Context(), subscriptions, got.Lease, []Acknowledgement{{ID: MessageID(m)}}))
		}
	}
	return payloads
}

func installSnapshot(t *testing.T, f *fabric.Fabric) {
	snapshot, err := f.OpenSnapshot(t.Context())
	check(t, err)
	for index, last := 0, false; !last; index++ {
		var chunk []byte
		chunk, last, err = snapshot.Chunk(index)
		check(t, err)
		check(t, f.InstallChunk(fabric.SnapshotMark{ID: snapshot.ID(), Next: uint32(index)}, chunk, last, snapshot.Vector(), 1))
	}
	check(t, snapshot.Close())
}

func TestAcknowledgementsOutOfOrderSurviveSnapshots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := logWith(t, "a", "bcd", "e", "f", "ghi", "j")
		c := l.Cursor("mail")
		c.Spec = Spec{Type: "shared"}
		declare, err := c.Transaction()
		check(t, err)
		_, err = l.Fabric.Commit(t.Context(), declare)
		check(t, err)
		// The second round stores a position that is behind what the first has acknowledged.
		for _, round := range []struct{ want, acknowledged string }{{"abcdefghij", "cehg"}, {"ab", "b"}, {"adfij", "aj"}, {"dfi", "dfi"}, {"", ""}} {
			if got := pull(t, l.Fabric, max(1, len(round.want)), round.acknowledged); got != round.want {
				t.Fatalf("it delivers %q, want %q", got, round.want)
			}
			installSnapshot(t, l.Fabric)
		}
	})
}

// A snapshot can come from a location that lacks messages which this one had. They arrive again later.
func TestAcknowledgementsOutlastASnapshotThatIsBehind(t *testing.T) {
	t.Parallel()
	l := logWith(t, "a")
	v, coll, err := l.Open()
	check(t, err)
	defer closeView(v)
	c := l.Cursor("mail")
	c.Done = v.Vector().With(2, 10)
	check(t, c.renumber(v, coll))
	_, err = c.Transaction()
	check(t, err)
	wanted := c.Start(0).Config.Wanted
	for at, want := range map[clock.Time]bool{10: false, 11: true} {
		m := delivery.Message{Stamp: clock.Stamp{Time: at, Origin: 2}}
		if m.ID.Number = 2; (wanted == nil || wanted(&m)) != want {
			t.Errorf("the delivery of the message of time %d is not %v", at, want)
		}
	}
}

func TestRecordKeepsItsFormat(t *testing.T) {
	t.Parallel()
	r := Record{Begun: map[clock.Stamp]uint32{{Time: 1 << 20, Origin: 2}: 3}, ReplayEnd: 4}
	r.ahead = ackedAhead{frontier{2: {Stamp: clock.Stamp{Time: 5, Origin: 2}, Index: 1}}, map[parking.Ref]bool{{Stamp: clock.Stamp{Time: 5, Origin: 2}}: true}}
	data, err := r.encode()
	check(t, err)
	const sample = `{"type":"","begun":["0000000000100000-00000002-3"],"replayEnd":4,"ahead":"AQIFAQIAAA=="}`
	back, err := DecodeRecord(data)
	if !strings.Contains(string(data), sample) || err != nil || !maps.Equal(back.Begun, r.Begun) || back.ReplayEnd != r.ReplayEnd || !reflect.DeepEqual(back.ahead, r.ahead) {
		t.Errorf("%q is read as %+v, %v", data, back, err)
	}
}
