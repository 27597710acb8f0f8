package pebble_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

type countedGets struct {
	kv.Reader
	gets int
}

func (c *countedGets) Get(key []byte) ([]byte, bool, error) {
	c.gets++
	return c.Reader.Get(key)
}

func TestAscendingReaderAgreesWithGet(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	db, err := pebble.Open(t.TempDir(), pebble.Options{MemtableBytes: 256 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	const keys, rounds = 2000, 5
	key := func(i int) []byte { return fmt.Appendf(nil, "%d%c%04d", i/1000, 'a'+i%1000/400, i) }
	random, counted := rand.New(rand.NewPCG(1, 2)), &countedGets{Reader: db}
	reader := kv.AscendingReader{Reader: counted, PrefixBytes: 1}
	for range rounds {
		batch := db.NewBatch()
		for i := range keys {
			if batch.Set(key(i), bytes.Repeat([]byte{byte(random.Int())}, random.IntN(100))); random.IntN(100) == 0 {
				batch.Delete(key(i))
			}
		}
		batch.DeleteRange(key(700), key(710))
		if pending, err := db.Apply(batch); err != nil || pending.Wait() != nil {
			t.Fatal("the batch failed: ", err)
		}
		for i := range keys {
			if random.IntN(200) == 0 {
				i = random.IntN(keys)
			}
			want, exists, _ := db.Get(key(i))
			if got, found, err := reader.Get(key(i)); err != nil || found != exists || !bytes.Equal(got, want) {
				t.Fatalf("%s: got %x, %v, %v; want %x, %v", key(i), got, found, err, want, exists)
			}
		}
		reader.Close()
	}
	if counted.gets > keys*rounds/4 {
		t.Errorf("%d of %d keys needed a Get", counted.gets, keys*rounds)
	}
}
