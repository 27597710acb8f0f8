package mqttstore

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// progressSample is the record of sampleProgress in version 1.
const progressSample = "01ac020100056100612f31050702010508ffffffff0f0b0100000100000000000300000103612f230a00056200622f3100000000000100041a0100000029aa02" +
	"01010000010000000000000000030507000002ab0200020201ffffff7f05ac020202000001000000000000000003016b000180808080804001010000010000000000000000030507010103612f23010178"

// sampleProgress returns the delivery state of an MQTT session: stream cursors, in-flight and delayed messages, and scans of retained messages.
func sampleProgress() Progress {
	stamp := clock.Stamp{Time: 1 << 40, Origin: 3}
	at := func(index uint32) Ref {
		return Ref{Stream: "a\x00a/1", stamp: stamp, id: subscription.ID{Number: 7, Index: index}, numbering: 5}
	}
	return Progress{
		LastID: 300,
		Cursors: []Cursor{
			{Stream: "a\x00a/1", Position: Position{after: subscription.Before(9), numbering: 5, seen: clock.VectorOf(clock.Row{Origin: 3, Time: stamp.Time}), replayEnd: 11},
				Starts: map[string]uint64{"a/#": 10}},
			{Stream: "b\x00b/1", Dormant: true},
		},
		Flights: []Flight{
			{PacketID: 1, QoS: 2, Sent: true, Released: true},
			{Ref: at(0), PacketID: 298, QoS: 1, Sent: true, Shared: true},
			{Ref: at(2), PacketID: 299, QoS: 2, Identifiers: []int{1, 268435455}},
			{Ref: Ref{Stream: "b\x00b/1", stamp: stamp, retained: true, key: "k"}, PacketID: 300, QoS: 1, Retain: true},
		},
		Deferred: []Deferral{{Ref: at(1), Due: 1 << 41}},
		Scans:    []Scan{{Filter: "a/#", Stream: "a\x00a/1", After: "x"}},
	}
}

// The stored format of a session's progress must not change. It includes the retention holds: the first batch of messages that
// the session still needs, by stream and numbering. A numbering is an epoch of batch numbers; installing a snapshot begins a
// new one.
func TestProgressKeepsItsFormat(t *testing.T) {
	t.Parallel()
	p := sampleProgress()
	wantHolds := retentionHolds{{"a\x00a/1", 5}: 7}
	data := encodeProgress(&p, holdsOf(&p), nil)
	if got := hex.EncodeToString(data); got != progressSample {
		t.Errorf("the record is %s", got)
	}
	if got, h, err := decodeProgress(data); err != nil || !reflect.DeepEqual(got, p) || !reflect.DeepEqual(h, wantHolds) {
		t.Errorf("decoded %+v with the holds %v (%v)", got, h, err)
	}
	for length := range len(data) {
		if _, _, err := decodeProgress(data[:length]); err == nil {
			t.Errorf("the first %d bytes are taken for a record", length)
		}
	}
}
