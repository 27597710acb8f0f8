package pipelinerunner_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// A pipeline queues the calls of its sinks in an outbox stream; here each row calls the saved query add. A second deployment
// right after the first row was queued must neither lose nor repeat that call.
func TestSecondDeploymentKeepsTheOutbox(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.deploy(querySink)
		l.publish("s", `{"v":"a"}`)
		l.advance(time.Second)
		l.deploy(querySink)
		l.publish("s", `{"v":"b"}`)
		l.advance(10 * time.Second)
		l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
	})
}

// TestSnapshotRenumbersTheInput installs a snapshot in which a new message has the batch number of one that the pipeline has
// already read. The new message must not be skipped.
func TestSnapshotRenumbersTheInput(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:placement('everywhere') CREATE STREAM s (x LONG); CREATE STREAM LOCAL out (x LONG); INSERT INTO out SELECT x FROM s;`)
		l.advance(time.Second)
		other := l.rootCall()
		other.Fabric = openFabric(l.t)
		l.check(other.Fabric.Reset())
		l.copyFabric(l.fabric, other.Fabric)
		l.publish("s", `{"x":1}`)
		l.advance(time.Minute)
		_, err := api.StreamsOf(l.service).Publish(l.t.Context(), other, "s", []api.StreamMessage{{Payload: []byte(`{"x":2}`), JSON: true}})
		l.check(err)
		l.copyFabric(other.Fabric, l.fabric)
		l.advance(time.Minute)
		l.wantMessages("out", `{"x":1} {"x":2}`)
	})
}

func (l *location) copyFabric(from, to *fabric.Fabric) {
	l.t.Helper()
	s, err := from.OpenSnapshot(l.t.Context())
	l.check(err)
	defer func() { _ = s.Close() }()
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		l.check(err)
		l.check(to.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), 1))
	}
}
