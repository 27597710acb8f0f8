package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

func BenchmarkRedisWrites(b *testing.B) {
	for _, template := range []string{"SET R V", "INCR n", "HSET h R V", "ZADD z R R", "LPUSH l V"} {
		b.Run(template[:strings.IndexByte(template, ' ')], func(b *testing.B) {
			f := openWith(b, b.TempDir(), pebble.Options{CacheBytes: 256 << 20, MemtableBytes: 64 << 20, Records: recordcache.New(128<<20, layout.DocumentKeys{})})
			create(b, f, "r", nil)
			b.ReportAllocs()
			b.SetParallelism(25)
			b.RunParallel(func(pb *testing.PB) {
				words, value := strings.Fields(template), strings.Repeat("x", 100)
				args := make([]string, len(words))
				for pb.Next() {
					for i, word := range words {
						if args[i] = word; word == "R" {
							args[i] = fmt.Sprint(rand.IntN(1_000_000))
						} else if word == "V" {
							args[i] = value
						}
					}
					command, _ := redis.Check(args)
					if _, err := f.Keys().Write(b.Context(), "r", fabric.KeyWrite{Run: func(tx *fabric.KeyTx) error { command.Run(tx, args); return nil }}); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
