package messages

import (
	"math"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

func TestLastAtOrBeforeAnErasedBatch(t *testing.T) {
	t.Parallel()
	l := newTestLog(t)
	l.publish(1)
	c := Compaction{Log: l.log, Reader: l}
	l.check(l.log.Each(l, 0, func(b *Batch) bool {
		_, err := c.Erase(b, func(*codec.Message) bool { return true })
		l.check(err)
		return true
	}))
	var work sequencer.Prepared
	l.check(c.AddWrites(&work))
	l.write(append(work.Deletes, work.Puts...))
	for _, at := range []Position{{1, 0}, {1, math.MaxUint32}, {2, 0}} {
		if _, index, found, err := l.log.LastAtOrBefore(l, at); index != 0 || !found || err != nil {
			t.Errorf("at %v: index %d, found %v, %v, want the first erased message", at, index, found, err)
		}
	}
}
