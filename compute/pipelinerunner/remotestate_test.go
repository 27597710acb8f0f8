package pipelinerunner_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/s3test"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// storeLinkState writes the state of a link, and cells of its table of objects.
func (l *location) storeLinkState(stream, text string, cells ...state.Cell) {
	l.t.Helper()
	w := &fabric.PartitionWrite{Key: l.linkSubscription(stream).Key(partition.Whole()), Term: l.linkRecord(stream).Term, State: []byte(text)}
	slices.SortFunc(cells, func(a, b state.Cell) int { return slices.Compare(a.Key, b.Key) })
	changes := state.Changes{Cells: cells}
	for _, c := range cells {
		changes.Bytes += int64(len(c.Key) + len(c.Value))
	}
	_, err := l.fabric.Commit(l.t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: stream, Partition: w}},
		Cells: []fabric.CellsWrite{{Table: l.objectsTable(stream), Changes: changes}}})
	l.check(err)
}

func (l *location) objectsTable(stream string) fabric.TableID {
	coll, _ := l.fabric.Collection(stream)
	s := l.linkSubscription(stream)
	return fabric.SubscriptionTable(fabric.SubscriptionKey(coll, s.Name), s.ID, "objects")
}

// awaitEntries waits until the source r has stored these entries of objects, in any order.
func (l *location) awaitEntries(want ...string) {
	l.t.Helper()
	slices.Sort(want)
	l.await(func() (any, bool) {
		v := l.fabric.View()
		defer func() { _ = v.Close() }()
		var got []string
		l.check(l.fabric.Streams().Tables().Reader(v, l.objectsTable("p-r-inbox")).Scan(nil, nil, false, func(_, stored []byte) bool {
			got = append(got, string(stored))
			return true
		}))
		slices.Sort(got)
		return got, slices.Equal(got, want)
	})
}

// storedOf returns the member "of" of a position. A sample cannot have it, because it depends on the port of the server.
func storedOf(quotedParts string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte("["+quotedParts+"]")))
}

func TestStoredPositionInABucket(t *testing.T) {
	t.Parallel()
	b, l := s3test.Start(t), newNetworkedLocation(t, loopback)
	var cells []state.Cell
	for i, sample := range []struct{ key, entry string }{
		{"d8299d45a01bc85c08c80eec5150dd3a", "f\x00"}, {"90ca6c791136cae5285f644bec832a4d", "s\x01"}, {"ab18a589670074acc0766ef08bdc36b7", "b\x01"},
	} {
		b.Put(fmt.Sprint(i), s3test.Object{Content: fmt.Sprintf("{\"v\":%d1}\n{\"v\":%[1]d2}", i+1)})
		key, err := hex.DecodeString(sample.key)
		l.check(err)
		cells = append(cells, state.Cell{Key: key, Value: []byte(sample.entry)})
	}
	l.stop()
	l.deploy(copyProgram(b.Options()))
	of := storedOf(`"` + strings.TrimPrefix(b.URL, "http://") + `" "plant" ""`)
	l.storeLinkState("p-r-inbox", `{"position":{"of":"`+of+`","changes":7}}`, cells...)
	l.start()
	l.awaitMessages("out", ":32}", ":22}")
	l.awaitEntries("f\x00", "f\x00", "f\x00")
	if got := string(l.linkRecord("p-r-inbox").State); got != `{"position":{"of":"`+of+`","changes":11}}` {
		t.Errorf("the state is %s", got)
	}
}

// A source of Kafka leaves the entries of an earlier source with its name.
func TestEntriesWithoutAPositionAreDropped(t *testing.T) {
	t.Parallel()
	b, l := s3test.Start(t), newNetworkedLocation(t, loopback)
	b.Put("a", s3test.Object{Content: `{"v":1}`})
	l.stop()
	l.deploy(copyProgram(b.Options()))
	l.storeLinkState("p-r-inbox", `{"offsets":{"in":{"partitions":{}}}}`, state.Cell{Key: make([]byte, 16), Value: []byte("b\x01")})
	l.start()
	l.awaitMessages("out", ":1}")
	l.awaitEntries("f\x00")
}

func TestStoredPositionInEvents(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		if r.Header.Get("Last-Event-ID") == "7" {
			_, _ = fmt.Fprint(w, "id: 8\ndata: {\"v\":8}\n\n")
		}
	}))
	t.Cleanup(server.Close)
	l := newNetworkedLocation(t, loopback)
	l.stop()
	l.deploy(copyProgram("type = 'sse', receiver.url = '" + server.URL + "'"))
	l.storeLinkState("p-r-inbox", `{"position":{"of":"`+storedOf(`"`+server.URL+`"`)+`","mark":"7"}}`)
	l.start()
	l.awaitMessages("out", ":8}")
}

// continueStoredSession has the position of a session that the broker lacks.
func continueStoredSession(_ *testing.T, m *mosquitto) {
	m.stop()
	m.deploy(copyProgram(m.options("a") + ", client.id = 'source'"))
	m.storeLinkState("p-r-inbox", `{"position":{"of":"`+storedOf(`"`+m.address+`" "source"`)+`","mark":"a"}}`)
	m.start()
	m.awaitMessages("p-faults", "no longer has the session")
}

// continueStoredBatch has a batch that was being uploaded, which waits for no further rows.
func continueStoredBatch(b *bucket) {
	b.deploy(sendProgram(b.options("batch") + ", flush.interval = '24 hours', map.type = 'csv'"))
	b.publish("s", `{"v":1}`, `{"v":2}`, `{"v":3}`)
	b.awaitEach("p-r-outbox", `"v":3`)
	b.stop()
	b.storeLinkState("p-r-outbox", `{"batch":2}`)
	b.start()
	b.await(func() (any, bool) {
		got := b.contents("batch/")
		return got, len(got) == 1 && strings.Contains(got[0], "2") && !strings.Contains(got[0], "3")
	})
}

func TestEntriesFollowTheBucket(t *testing.T) {
	t.Parallel()
	b, other, l := s3test.Start(t), s3test.Start(t), newNetworkedLocation(t, loopback)
	b.Put("a", s3test.Object{Content: `{"v":1}`, Status: http.StatusForbidden})
	b.Put("b", s3test.Object{Content: `{"v":2}`})
	b.Put("c", s3test.Object{Content: `{"v":3}`})
	l.deploy(copyProgram(b.Options()))
	l.awaitMessages("out", ":2}", ":3}")
	l.awaitMessages("p-faults", `"key":"a"`)
	b.Delete("c")
	l.awaitEntries("s\x00", "f\x00")

	other.Put("b", s3test.Object{Content: `{"v":2}`})
	l.deploy(copyProgram(other.Options()))
	l.awaitMessages("out", ":2}", ":3}", ":2}")
	l.awaitEntries("f\x00")
	l.awaitMessages("p-faults", "Access Denied")
}
