package keyindex_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

type recorder struct{ strings.Builder }

func (r *recorder) Set(key, value []byte) { fmt.Fprintf(r, "%x %x\n", key, value) }
func (r *recorder) Delete([]byte)         {}

// The sample is a list of two levels, with an expiry.
func TestIndexOfVersion1(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/index-1.txt")
	must(t, err)
	db, key := memory.New(memory.Options{}), rediskey.DigestOf("k")
	index := keyindex.Index{Reader: db, Keys: layout.NewKeys(1), Collection: 9}
	update := keyindex.Update{Index: index}
	must(t, update.Apply(&keyindex.Change{Key: key, Type: rediskey.String, After: keyindex.Entry{ExpiresMs: 4_000_000_000_000}}))
	for i := range 50 {
		must(t, update.Apply(&keyindex.Change{Key: key, Type: rediskey.List, After: keyindex.Entry{SortKey: fmt.Sprintf("%02d", i)}}))
	}
	var written recorder
	_, err = update.Flush(&written)
	if must(t, err); written.String() != string(sample) {
		t.Errorf("the index is stored as\n%s", written.String())
	}

	batch := db.NewBatch()
	for line := range strings.Lines(string(sample)) {
		var key, value []byte
		_, _ = fmt.Sscanf(line, "%x %x", &key, &value) // an expiry has no value
		batch.Set(key, value)
	}
	_, err = db.Apply(batch)
	must(t, err)
	head, err := index.Head(key)
	must(t, err)
	tree, err := index.Tree(key, rediskey.List, &head)
	must(t, err)
	rank, err := tree.Rank("40")
	must(t, err)
	var expiresMs int64
	must(t, index.EachExpiry(0, func(atMs int64, _ rediskey.Digest) bool { expiresMs = atMs; return true }))
	if count, err := index.Count(); count != 1 || tree.Size() != 50 || rank != 40 || expiresMs != 4_000_000_000_000 || err != nil {
		t.Errorf("it has %d keys, %d members, the rank %d and the expiry %d; %v", count, tree.Size(), rank, expiresMs, err)
	}
}

func TestHeadOfAStreamHasVersion2(t *testing.T) {
	t.Parallel()
	const sample = "02" + "00000000000000000000" + "0100"
	db, key := memory.New(memory.Options{}), rediskey.DigestOf("k")
	update := keyindex.Update{Index: keyindex.Index{Reader: db, Keys: layout.NewKeys(1), Collection: 9}}
	must(t, update.Apply(&keyindex.Change{Key: key, Type: rediskey.Stream, After: keyindex.Entry{SortKey: "stream"}}))
	var written recorder
	_, err := update.Flush(&written)
	if must(t, err); !strings.Contains(written.String(), fmt.Sprintf("%x %s\n", key, sample)) {
		t.Errorf("the index is stored as\n%s", written.String())
	}
}
