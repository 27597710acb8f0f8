package mqttstore

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// A session can connect and leave before the copies of discarded messages arrive, so its record must keep what it had delivered.
func TestDiscardedReadsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const sample = "01000001000161000000000000020f00000000000000000007000000026c02130000000000000000000700000002750100000001000000"
	stamp, c := clock.Stamp{Origin: 2, Time: 7}, Cursor{Stream: "a"}
	c.discarded.pass(messages.ID{Stamp: stamp, Index: 2})
	c.discarded.except(messages.ID{Stamp: stamp, Index: 1})
	data := encodeProgress(&Progress{Cursors: []Cursor{c}}, nil, nil)
	if got := fmt.Sprintf("%x", data); got != sample {
		t.Errorf("the stored form is %s", got)
	}
	p, _, err := decodeProgress(data)
	if err != nil || !reflect.DeepEqual(p.Cursors[0].discarded, c.discarded) || p.Cursors[0].partial != nil {
		t.Fatalf("the progress is %+v (%v)", p, err)
	}
	for index, want := range []bool{true, false, true, false} {
		if got := p.Cursors[0].HasDeliveredOriginal(&Message{originals: []messages.ID{{Stamp: stamp, Index: uint32(index)}}}); got != want {
			t.Errorf("message %d counts as delivered: %t", index, got)
		}
	}
}
