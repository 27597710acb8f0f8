package fabric_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// scanCountingDB counts the records with "truncated" in their key that snapshot iterators visit.
type scanCountingDB struct {
	kv.DB
	scanned atomic.Int64
}

type scanCountingSnapshot struct {
	kv.Snapshot
	db *scanCountingDB
}

type scanCountingIterator struct {
	kv.Iterator
	db *scanCountingDB
}

func (s *scanCountingDB) Snapshot() kv.Snapshot { return scanCountingSnapshot{s.DB.Snapshot(), s} }

func (s scanCountingSnapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.Snapshot.Scan(lower, upper)
	return scanCountingIterator{it, s.db}, err
}

func (i scanCountingIterator) Next() bool {
	more := i.Iterator.Next()
	if more && strings.Contains(string(i.Key()), "truncated") {
		i.db.scanned.Add(1)
	}
	return more
}

// Each transaction of a long truncation resumes where the previous one ended, without rescanning removed documents.
func TestBatchedTruncationDoesNotRescan(t *testing.T) {
	t.Parallel()
	const documents = 100
	db := &scanCountingDB{DB: memory.New(memory.Options{})}
	f := openOn(t, db, fabric.Limits{BatchBytes: 2000})
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, nil); err != nil {
		t.Fatal(err)
	}
	for i := range documents {
		commit(t, f, write(t, fabric.Insert, "docs", fmt.Sprint("truncated", i), `{"v":"`+strings.Repeat("x", 300)+`"}`))
	}
	db.scanned.Store(0)
	if err := f.Truncate(t.Context(), "docs"); err != nil {
		t.Fatal(err)
	}
	if n := db.scanned.Load(); n < documents || n > 3*documents {
		t.Errorf("the truncation has read %d records, there are %d documents", n, documents)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("docs"); n != 0 || err != nil {
		t.Errorf("%d documents are left: %v", n, err)
	}
}
