package fabric_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// bytesInSpace returns the size of a replica's keys and values under a key prefix.
func (r *replica) bytesInSpace(space []byte) (bytes int) {
	r.t.Helper()
	it, err := r.db.Scan(space, layout.End(space))
	if err != nil {
		r.t.Fatal(err)
	}
	for it.Next() {
		bytes += len(it.Key()) + len(it.Value())
	}
	if err := it.Close(); err != nil {
		r.t.Fatal(err)
	}
	return bytes
}

// logBytes returns the size of a replica's own log.
func (r *replica) logBytes() int { return r.bytesInSpace(layout.NewKeys(3).LogSpace(r.self)) }

// publishDuringOutage sets up three replicas and a stream with a retention of one hour. The replica named away has a reader,
// and is disconnected while a publishes. Then 70 minutes pass at a and b, so the messages have expired there.
func publishDuringOutage(t *testing.T, oldForms bool) (a, b, away *replica) {
	t.Helper()
	a, b, away = newReplica(t, "a", 1), newReplica(t, "b", 2), newReplica(t, "away", 3)
	all := []*replica{a, b, away}
	a.found() // creates the fabric
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil))
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil))
	a.join(b, away)
	agree(all) // replicates everything and runs background maintenance
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "own", Type: 2, Local: true, Stream: &fabric.StreamSpec{Retention: time.Hour}}, nil))
	away.storePosition("s", "reader", 1, []byte("r"))
	large := strings.Repeat("m", 50_000)
	a.oldForms = oldForms
	a.publish("s", large, large)
	a.publish("own", large)
	if _, err := a.try(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "docs", "with", `{"n":1}`)},
		Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf(large)}}}); err != nil {
		t.Fatal(err)
	}
	a.seal()
	a.sync()
	exchange([]*replica{a, b})
	for _, r := range []*replica{a, b} {
		r.wall += 70 * time.Minute.Milliseconds()
		r.renew()
		r.learn(all) // updates which writes r knows to be at all replicas
	}
	return a, b, away
}

// Background maintenance (upkeep) deletes expired messages from stream and log without waiting for a disconnected location.
// Digests, the checksums by which locations compare their data, do not depend on whether that has happened yet. The returning
// location receives all other data.
func TestExpiredMessagesAreStrippedFromLogDuringOutage(t *testing.T) {
	t.Parallel()
	a, b, away := publishDuringOutage(t, false)
	expectSameDigest := func(when string, at clock.Time, all ...*replica) {
		t.Helper()
		var first fabric.Digest
		for i, r := range all {
			v := r.core.NewView(r.wall)
			d, err := v.Digest(at)
			if err != nil {
				t.Fatal(err)
			}
			_ = v.Close()
			if i == 0 {
				first = d
			} else if d.Hash != first.Hash {
				t.Errorf("%s, %s has digest %s and %s has %s", when, all[0].name, first.Hash, r.name, d.Hash)
			}
		}
	}
	before := a.logBytes()
	a.upkeep()
	if after := a.logBytes(); before < 200_000 || after > 10_000 {
		t.Errorf("the log had %d bytes and has %d", before, after)
	}
	v := a.core.NewView(a.wall)
	if left := append(readStream(t, v, "s", 0), readStream(t, v, "own", 0)...); len(left) > 0 {
		t.Errorf("%d messages are left after their time", len(left))
	}
	_ = v.Close()
	expectSameDigest("with messages at one location only", a.core.Watermark(), a, b)
	b.upkeep()
	expectSameDigest("with messages at none", a.core.Watermark(), a, b)
	a.crash()

	late := newReplica(t, "late", 4)
	a.join(late)
	expectSameDigest("after a copy", a.core.Watermark(), a, late)

	away.wall = a.wall
	away.renew()
	all := []*replica{a, b, away, late}
	exchange(all)
	if got := away.text("docs", "with"); !strings.Contains(got, `"n":1`) {
		t.Errorf("the document that came with messages is %q", got)
	}
	v = away.core.NewView(away.wall)
	if got, p := readStream(t, v, "s", 0), readPosition(t, v, "s", "reader"); len(got) > 0 || p.Skipped != 3 || p.FirstNeeded != 1 {
		t.Errorf("the location that was away has %d messages, and its reader the position %+v", len(got), p)
	}
	_ = v.Close()
	expectSameDigest("after all", a.core.Watermark(), all...)
	expectSameDigest("for the present time", clock.TimeOf(a.wall+1), all...)
	away.publish("s", "next")
	exchange(all)
	for _, r := range all {
		v := r.core.NewView(r.wall)
		if got := readStream(t, v, "s", 0); len(got) != 1 || !strings.HasSuffix(got[0], ":next") {
			t.Errorf("%s has %q", r.name, got)
		}
		_ = v.Close()
	}
	pass(all, 2*time.Hour.Milliseconds())
	agree(all)
	pass(all, time.Minute.Milliseconds())
	agree(all)
	for _, r := range all {
		if left := r.bytesInSpace(layout.NewKeys(3).Space(nil, layout.Messages)); left > 200 {
			t.Errorf("in the end, the streams of %s take %d bytes", r.name, left)
		}
	}
}

// The messages that an earlier version has logged stay in the log until a disconnected location has them.
func TestEntriesOfEarlierVersionsStayWhole(t *testing.T) {
	t.Parallel()
	a, b, away := publishDuringOutage(t, true)
	before := a.logBytes()
	a.upkeep()
	if after := a.logBytes(); after < 150_000 || after > before-40_000 {
		t.Errorf("the log had %d bytes and has %d: only the messages of the local stream may have left", before, after)
	}
	away.wall = a.wall
	away.renew()
	exchange([]*replica{a, b, away})
	v := away.core.NewView(away.wall)
	defer func() { _ = v.Close() }()
	if got := readStream(t, v, "s", 0); len(got) != 3 {
		t.Errorf("the location that was away has %d messages", len(got))
	}
}
