package pebble_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func TestOnlySmallValuesGrowTheMemtable(t *testing.T) {
	t.Parallel()
	for valueBytes, grows := range map[int]bool{256 << 10: false, 4 << 10: true} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			s := purgeFixture{t, open(t, dir, pebble.Options{MemtableBytes: 64 << 20})}
			for i := range 80 {
				s.apply(func(b kv.Batch) {
					for j := range (512 << 10) / valueBytes {
						b.Set(fmt.Appendf(nil, "%03d%03d", i, j), make([]byte, valueBytes))
					}
				})
				time.Sleep(time.Second)
			}
			if size := s.db.Metrics().MemtableBytes; size >= 32<<20 != grows {
				t.Errorf("values of %d bytes leave memtables of %d", valueBytes, size)
			}
			s.must(s.db.Close())
		})
	}
}
