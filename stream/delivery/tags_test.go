package delivery

import (
	"testing"
)

// A Tag holds the MQTT attributes of a message. The tags of a batch are stored in its producer name, whose encoding must not change.
func TestTagsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	tags := []Tag{{}, {MQTT: true, QoS: 2, Retain: true, Client: 0x0102}, {MQTT: true, Shadowed: true}, {}}
	const sample = "\x01" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "\x0e\x00\x00\x00\x00\x00\x00\x01\x02" + "\x14\x00\x00\x00\x00\x00\x00\x00\x00"
	if got := Producer(tags).Name; got != sample {
		t.Errorf("the producer is %q", got)
	}
	for i, want := range tags {
		if got := TagAt(sample, i); got != want {
			t.Errorf("tag %d is %+v, want %+v", i, got, want)
		}
	}
	if got := Producer(tags[:1]).Name; got != "" {
		t.Errorf("a batch without MQTT messages has the producer %q", got)
	}
}
