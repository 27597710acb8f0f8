package searchindex

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	// maxRewindBytes is lower than maxPendingBytes, because each transaction has its own copy.
	maxRewindBytes = 128 << 20
	rewindBatch    = 4096 // documents between two checks of the memory and the deadline
)

// ErrTooOld refuses a Rewind over more changes than fit into memory.
var ErrTooOld = errors.New("too many documents changed while the index was built: begin a new transaction")

// Rewind makes the index of a later snapshot show an earlier one, in which it was not built yet. The documents that differ are
// replaced in memory, like pending ones.
type Rewind struct {
	Earlier kv.Reader

	mu      sync.Mutex
	version *version // nil before the first search
}

// rewind finds the version of the earlier snapshot, with the writes of its transaction.
func (r *Reader) rewind() error {
	w := r.Rewind
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.version == nil {
		keys, err := r.changedKeys(w.Earlier, r.Committed)
		if err == nil {
			err = r.loadVersion()
		}
		if err == nil {
			w.version, err = r.withDocuments(r.version, w.Earlier, keys)
		}
		if err != nil {
			return err
		}
	}
	var err error
	r.version, err = r.withDocuments(w.version, r.Current, r.Written)
	return err
}

// changedKeys returns the sorted keys of the documents that differ between two snapshots.
func (r *Reader) changedKeys(earlier, later kv.Reader) (keys []string, err error) {
	space := r.Keys.DocumentSpace(r.Collection.Number)
	a, err := earlier.Scan(space, layout.End(space))
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, a.Close()) }()
	b, err := later.Scan(space, layout.End(space))
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, b.Close()) }()
	for n, inA, inB := 0, a.Next(), b.Next(); err == nil && (inA || inB); n++ {
		switch {
		case !inB || inA && bytes.Compare(a.Key(), b.Key()) < 0:
			keys = append(keys, string(a.Key()[len(space):]))
			inA = a.Next()
		case !inA || !bytes.Equal(a.Key(), b.Key()):
			keys = append(keys, string(b.Key()[len(space):]))
			inB = b.Next()
		default:
			if !bytes.Equal(a.Value(), b.Value()) {
				keys = append(keys, string(a.Key()[len(space):]))
			}
			inA, inB = a.Next(), b.Next()
		}
		if n%rewindBatch == 0 {
			err = r.interrupt()
		}
	}
	return keys, err
}

// withDocuments returns a version in which the documents of some sorted keys are those of a store.
func (r *Reader) withDocuments(from *version, store kv.Reader, keys []string) (*version, error) {
	if len(keys) == 0 {
		return from, nil
	}
	v := *from
	for v.vectors = maps.Clone(v.vectors); len(keys) > 0; {
		if v.bytes-from.bytes > maxRewindBytes {
			return nil, ErrTooOld
		}
		b, err := r.readDocuments(store, keys[:min(len(keys), rewindBatch)])
		if err = cmp.Or(err, r.interrupt()); err == nil {
			err = r.apply(&v, b)
		}
		if err != nil {
			return nil, err
		}
		keys = keys[len(b.documents):]
	}
	return &v, nil
}

// readDocuments returns a batch that replaces the documents of the first keys.
func (x Index) readDocuments(store kv.Reader, keys []string) (b batch, _ error) {
	if x.Inverted != nil {
		extractor, release := x.extractor()
		defer release()
		b.added = inverted.NewBuilder(extractor)
	}
	for _, key := range keys {
		content, err := x.content(store, key)
		if err != nil {
			return b, err
		}
		d := document{key: key}
		if x.Vector != nil {
			d.vector = x.vectorOf(content)
		} else if content != nil {
			b.added.Add(key, content)
		}
		if b.documents = append(b.documents, d); b.added != nil && b.added.Filled() > 0 {
			break
		}
	}
	return b, nil
}
