package mqttstore

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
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

// A restored location serves while its old origin is still being evicted. A session that connects then loses its flights of missing messages.
func TestFlightsAreNotedBeforeTheirOriginEnds(t *testing.T) {
	t.Parallel()
	var members member.Table
	for i, change := range []member.Change{{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "iad"}, {Kind: member.Join, Origin: 2, Name: "ams"},
		{Kind: member.Join, Origin: 3, Name: "syd"}, {Kind: member.Evict, Origin: 2}} {
		var err error
		if members, err = members.Apply(change, clock.Stamp{Origin: 1, Time: clock.Time(i + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	evicting, missing := clock.Stamp{Origin: 2, Time: 7}, clock.Stamp{Origin: 3, Time: 9}
	stored := clock.Stamp{Origin: 3, Time: 8}
	p := Progress{Cursors: []Cursor{{Stream: "a"}}, Deferred: []Deferral{{Ref: Ref{Stream: "a", stamp: missing}}},
		Flights: []Flight{{Ref: Ref{Stream: "a", stamp: evicting}}, {Ref: Ref{Stream: "a", stamp: stored}}}}
	p.noteUndelivered(1, members, clock.Vector{{Origin: stored.Origin, Time: stored.Time}})
	p.Flights, p.Deferred = nil, nil
	p, _, err := decodeProgress(encodeProgress(&p, nil, nil))
	if err != nil {
		t.Fatal(err)
	}
	c := &p.Cursors[0]
	c.discarded.pass(messages.ID{Stamp: evicting, Index: 1}) // the origins have ended
	c.discarded.pass(messages.ID{Stamp: missing})
	for id, want := range map[messages.ID]bool{{Stamp: evicting}: false, {Stamp: evicting, Index: 1}: true, {Stamp: missing}: false, {Stamp: stored}: true} {
		if got := c.HasDeliveredOriginal(&Message{originals: []messages.ID{id}}); got != want {
			t.Errorf("message %v counts as delivered: %t", id, got)
		}
	}
}
