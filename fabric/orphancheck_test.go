package fabric_test

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// interruptedStore calls interrupt once, when a snapshot looks up the key, and counts the scans that reach the customer 10.
type interruptedStore struct {
	kv.DB
	key       string
	interrupt atomic.Pointer[func()]
	scans     atomic.Int64
}

type interruptedSnapshot struct {
	kv.Snapshot
	store *interruptedStore
}

func (s *interruptedStore) Snapshot() kv.Snapshot { return interruptedSnapshot{s.DB.Snapshot(), s} }

func (s interruptedSnapshot) Get(key []byte) ([]byte, bool, error) {
	if bytes.HasSuffix(key, []byte("10")) {
		s.store.scans.Add(1)
	}
	if bytes.HasSuffix(key, []byte(s.store.key)) {
		if interrupt := s.store.interrupt.Swap(nil); interrupt != nil {
			(*interrupt)()
		}
	}
	return s.Snapshot.Get(key)
}

// The writes commit from within the check, so they would deadlock if it held the sequencing lock.
func TestDeclarationOrphansNothingWrittenDuringItsCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		writes []fabric.Write
		want   fabric.Code
	}{
		"truncation":     {nil, fabric.ReferenceMissing},
		"parent":         {[]fabric.Write{remove("customers", "11")}, fabric.ReferenceMissing},
		"last parent":    {[]fabric.Write{remove("customers", "9")}, fabric.ReferenceMissing},
		"dangling child": {[]fabric.Write{put(t, "orders", "11", `{"customer":"nobody"}`)}, fabric.ReferenceMissing},
		"both":           {[]fabric.Write{remove("customers", "11"), remove("orders", "11"), remove("customers", "9"), remove("orders", "9")}, ""},
		"moved child":    {[]fabric.Write{remove("customers", "11"), put(t, "orders", "11", `{"customer":"12"}`)}, ""},
	} {
		for _, at := range []string{"20", "attempt2", "attempt3"} { // in the scan, after it, and just before the lock is taken
			t.Run(name+" at "+at, func(t *testing.T) {
				t.Parallel()
				db, cfg := &interruptedStore{DB: memory.New(memory.Options{}), key: at}, configOf(1)
				cfg.Options.BuildRound, cfg.Options.Limits.TruncateDocs = 1, 1
				f := openRunning(t, &fabrictest.Store{DB: db}, cfg)
				create(t, f, "customers", nil)
				create(t, f, "orders", nil)
				commit(t, f, shopWrites(t, 70)...)
				db.interrupt.Store(new(func() {
					if c.writes == nil {
						noError(t, f.Truncate(t.Context(), "customers"))
					} else {
						commit(t, f, c.writes...)
					}
				}))
				attempts := 0
				err := f.SchemaUpdate(t.Context(), func(s *schema.Schema) ([]fabric.Write, error) {
					if attempts++; attempts <= 3 { // the fourth holds the lock
						commit(t, f, put(t, "orders", fmt.Sprint("attempt", attempts), `{}`))
					}
					return setReferences("customer=>customers")(s)
				})
				if fabric.CodeOf(err) != c.want || db.interrupt.Load() != nil || c.want == "" && (err != nil || db.scans.Load() != 1) {
					t.Errorf("%v after %d scans and %d attempts, want %q", err, db.scans.Load(), attempts, c.want)
				}
			})
		}
	}
}
