package searchindex

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/store/kv"
)

// version is a stored index with the pending entries up to a serial. It is immutable. Searches share versions, and derive one from the
// last, so a pending document is analyzed once.
type version struct {
	base    uint64 // identifies the stored index
	serial  uint64
	set     inverted.Set
	vectors map[string][]float64 // of the pending documents; nil for one that has none
	bytes   int                  // of the pending documents
}

// maxPendingBytes bounds a version. Commits are throttled before, but a location that catches up is not.
const maxPendingBytes = 512 << 20

// ErrBehind refuses a search while too many entries are pending.
var ErrBehind = errors.New("the index is catching up with many changes: try again in a moment")

// keptVersions is enough for the snapshots that concurrent searches have.
const keptVersions = 8

// history has the recent versions of an index, the newest last.
type history struct {
	mu       sync.Mutex
	versions []*version
	behind   *version // the base and serial at which ErrBehind was found, so that other searches fail at once
	shared   atomic.Pointer[sharedVersion]
}

// sharedVersion lets further searches of a snapshot find its version without reading the store.
type sharedVersion struct {
	snapshot any
	*version
}

// advance returns the version of a snapshot, and whether it is new. first has no entries, and load completes it when it is needed.
func (h *history) advance(r *Reader, store kv.Reader, letter byte, first version, load func(*version) error) (v *version, isNew bool, err error) {
	last, err := r.lastEntry(store, letter, first.serial)
	if err != nil {
		return nil, false, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, old := range slices.Backward(h.versions) {
		if old.base != first.base || old.serial > last || v != nil && old.serial <= v.serial {
			continue
		}
		if old.serial == last {
			return old, false, nil
		}
		// A truncation or the rollback to a savepoint takes entries back.
		_, found, err := store.Get(r.entryKey(letter, old.serial))
		if err != nil {
			return nil, false, err
		}
		if found || old.serial == first.serial {
			v = old
		}
	}
	if h.behind != nil && h.behind.base == first.base && h.behind.serial < last {
		return nil, false, ErrBehind
	}
	next := first
	if v != nil {
		next = *v
	} else {
		err = load(&next)
	}
	for next.vectors = maps.Clone(next.vectors); err == nil && next.serial < last; {
		err = r.addBatch(&next, store, letter)
	}
	if errors.Is(err, ErrBehind) && first.serial != 0 { // a truncation would leave the base of a new index as it is
		h.behind = &version{base: next.base, serial: next.serial}
	}
	if err != nil {
		return nil, false, err
	}
	if n := len(h.versions); n > 0 && h.versions[n-1].base != next.base { // two bases are enough, and each has its own pending documents
		previous := h.versions[n-1].base
		h.versions = slices.DeleteFunc(h.versions, func(old *version) bool { return old.base != previous && old.base != next.base })
	}
	h.versions = append(slices.Delete(h.versions, 0, max(0, len(h.versions)+1-keptVersions)), &next)
	return &next, true, nil
}

// addBatch adds the next entries to a version that is not shared yet.
func (r *Reader) addBatch(v *version, store kv.Reader, letter byte) error {
	if v.bytes > maxPendingBytes {
		return ErrBehind
	}
	if err := r.interrupt(); err != nil {
		return err
	}
	b, err := r.readBatch(store, letter, v.serial)
	if err != nil {
		return err
	}
	v.serial = b.last()
	return r.apply(v, b)
}

// apply replaces the documents of a batch in a version that is not shared yet.
func (r *Reader) apply(v *version, b batch) (err error) {
	if r.Vector != nil {
		if v.vectors == nil {
			v.vectors = make(map[string][]float64, len(b.documents))
		}
		for _, d := range b.documents {
			v.bytes += 8*(len(d.vector)-len(v.vectors[d.key])) + len(d.key) + 64
			v.vectors[d.key] = d.vector
		}
		return nil
	}
	v.set, err = b.applyTexts(v.set, r.store)
	for merged := true; merged && err == nil; {
		v.set, merged, err = v.set.Merge(r.store, inverted.InMemory)
	}
	_, v.bytes = v.set.MemoryBytes()
	return err
}

// loadVersion finds the version of the committed state.
func (r *Reader) loadVersion() error {
	key := blockcache.Key{Kind: cachedVersions}
	h, cached := r.Cache.Get(key).(*history)
	if !cached {
		h = &history{}
		r.Cache.Put(key, h, 0) // so that concurrent searches wait for this one
	}
	if last := h.shared.Load(); last != nil && r.Shared != nil && last.snapshot == r.Shared {
		r.version = last.version
		return nil
	}
	s, err := r.readState(r.Committed)
	if err != nil {
		return err
	}
	v, isNew, err := h.advance(r, r.Committed, pendingSpace, version{base: xxhash.Sum64(s.manifest) ^ s.merged, serial: s.merged}, func(v *version) (err error) {
		v.set, err = inverted.Open(r.store, s.manifest)
		return err
	})
	if err == nil {
		h.shared.Store(&sharedVersion{r.Shared, v})
	}
	if r.version = v; isNew {
		r.Cache.Put(key, h, min(h.size(), r.Cache.Limit()/2)) // if it did not fit, each search would analyze the backlog again
	}
	return err
}

// size estimates the memory of the versions. Those of one base share most of theirs.
func (h *history) size() (sum int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, v := range h.versions {
		if sum += 64 * len(v.vectors); i+1 == len(h.versions) || h.versions[i+1].base != v.base {
			bitmaps, _ := v.set.MemoryBytes()
			sum += bitmaps + 2*v.bytes
		}
	}
	return sum
}

// OwnWrites lets a transaction search what it has written. The zero value is ready.
type OwnWrites struct {
	serial    uint64
	histories map[uint32]*history // by the number of the index
}

// Note changes the key of an Entry to the one under which the transaction keeps it.
func (w *OwnWrites) Note(key []byte) {
	w.serial++
	key[len(key)-9] = ownSpace
	binary.BigEndian.PutUint64(key[len(key)-8:], w.serial)
	if w.histories == nil {
		w.histories = map[uint32]*history{}
	}
	if index := binary.BigEndian.Uint32(key[len(key)-13:]); w.histories[index] == nil {
		w.histories[index] = &history{}
	}
}

func (r *Reader) addOwnWrites() (err error) {
	if h := r.Own.histories[r.Number]; h != nil {
		first := *r.version
		first.serial = 0
		r.version, _, err = h.advance(r, r.Current, ownSpace, first, func(*version) error { return nil })
	}
	return err
}
