package mqttstore

import (
	"fmt"
	"maps"
	"reflect"
	"testing"
)

// The stored format of parked messages must not change. An MQTT session parks a delayed message by copying it into a key-value
// table, ordered by due time. The sample has one entry of such a table (cell), the list of the session's tables (record), and
// the session's delivery state with that message in flight (progress).
func TestParkedMessagesKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const sample = `
cell 000002000000000000000100000000000000000300000001=000109016b097b2261223a2262227d0178
record 01056100612f31026418000002000000000000000100000000000000000300000001
progress 010000000101010300056100612f310000010000000000000000030211000109016b097b2261223a2262227d0178000000`
	// Only the Ref is borrowed: the message's stream, stamp and position.
	m := Message{Ref: sampleProgress().Deferred[0].Ref, Key: []byte("k"), Payload: []byte("x"), Due: 1 << 41, properties: []byte(`{"a":"b"}`)}
	cell := encodeCell(&m)
	tables := map[string]tableSummary{m.Stream: {messages: 1, bytes: 50, first: string(cell.Key)}}
	p := Progress{Flights: []Flight{{Ref: Ref{Stream: m.Stream, stamp: m.stamp, copy: string(cell.Value)}, PacketID: 1, QoS: 1}}}
	p.Flights[0].id.Index = 2
	record, progress := encodeParked(tables), encodeProgress(&p, holdsOf(&p), nil)
	if got := fmt.Sprintf("\ncell %x=%x\nrecord %x\nprogress %x", cell.Key, cell.Value, record, progress); got != sample {
		t.Errorf("the stored form is%s", got)
	}
	decoded, err := decodeCell(cell.Key, cell.Value)
	// A cell does not store the batch number, nor the epoch of the batch numbers (numbering).
	decoded.ID.Number = m.id.Number
	if got := (&Stream{ID: m.Stream, numbering: m.numbering}).message(&decoded); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("the message is %+v (%v)", got, err)
	}
	if got, err := decodeParked(record); err != nil || !maps.Equal(got, tables) {
		t.Errorf("the tables are %+v (%v)", got, err)
	}
	// A hold keeps retention from deleting a message. An in-flight message that carries its own copy needs none.
	if got, h, err := decodeProgress(progress); err != nil || !reflect.DeepEqual(got, p) || len(h) > 0 {
		t.Errorf("the progress is %+v with the holds %v (%v)", got, h, err)
	}
}

// FuzzParked checks that no record or cell causes a panic.
func FuzzParked(f *testing.F) {
	cell := encodeCell(&Message{})
	f.Add(cell.Key, cell.Value)
	f.Add([]byte{}, encodeParked(map[string]tableSummary{"a": {first: "short"}}))
	f.Fuzz(func(_ *testing.T, key, data []byte) {
		_, _ = decodeCell(key, data)
		if tables, err := decodeParked(data); err == nil {
			for id := range tables {
				(&Parked{tables: tables}).NextDue(id)
			}
		}
	})
}
