package searchindex

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/vectors"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Snapshot is the state that a Reader shows.
type Snapshot struct {
	Committed kv.Reader
	Current   kv.Reader  // Committed with the writes of the transaction, if there is one
	Own       *OwnWrites // nil outside a transaction
	// Documents is equal for snapshots in which the collection has the same documents, or 0 if that is unknown.
	Documents uint64
	// Shared identifies Committed if other searches may use the very same snapshot, and is nil otherwise.
	Shared  any
	Scratch *inverted.Scratch
	// Rewind is set if Committed is later than the state to show. Written then replaces Own: the sorted keys that Current has changed.
	Rewind  *Rewind
	Written []string
}

// Reader answers one search. It belongs to one goroutine.
type Reader struct {
	Index
	Snapshot
	interrupt func() error
	store     inverted.Store
	version   *version
	visible   restriction
}

// restriction is the documents of a version that a caller may see.
type restriction struct {
	id                      string
	documents, base, serial uint64 // the state for which it holds
	set                     inverted.Set
	keys                    map[string]struct{} // of a vector index; nil for all
}

// Open returns a reader of a ready index. visible and interrupt may be nil.
func (x Index) Open(s Snapshot, visible *rows.Visibility, interrupt func() error) (*Reader, error) {
	r := &Reader{Index: x, Snapshot: s, interrupt: interrupt, store: x.segments(s.Committed, interrupt)}
	if interrupt == nil {
		r.interrupt = func() error { return nil }
	}
	var err error
	if s.Rewind != nil {
		err = r.rewind()
	} else if err = r.loadVersion(); err == nil && s.Own != nil {
		err = r.addOwnWrites()
	}
	if err != nil {
		return nil, err
	}
	if r.visible.set = r.version.set; visible != nil {
		err = r.restrict(visible)
	}
	return r, err
}

func (r *Reader) restrict(visible *rows.Visibility) (err error) {
	v := restriction{id: visible.ID, documents: r.Documents, base: r.version.base, serial: r.version.serial}
	key, size := blockcache.Key{Version: xxhash.Sum64String(v.id), Kind: cachedRestriction}, 0
	if old, ok := r.Cache.Get(key).(restriction); ok && old.id == v.id && old.documents == v.documents && old.base == v.base && old.serial == v.serial {
		r.visible = old
		return nil
	}
	if r.Inverted != nil {
		v.set, err = r.version.set.Restrict(r.store, visible.Keys)
		bitmaps, segments := v.set.MemoryBytes()
		size = bitmaps + segments
	} else {
		v.keys = map[string]struct{}{}
		err = visible.Keys(func(key []byte) error {
			v.keys[string(key)], size = struct{}{}, size+len(key)+40
			return nil
		})
	}
	if r.visible = v; err == nil && v.id != "" && v.documents != 0 {
		r.Cache.Put(key, v, size+len(v.id))
	}
	return err
}

// Statistics counts the terms of a query.
func (r *Reader) Statistics(q *search.Query) (search.Statistics, error) {
	return r.visible.set.Statistics(r.store, q)
}

// Search returns one page of hits, expired documents included.
func (r *Reader) Search(request rows.TextSearch) ([]search.Hit, error) {
	return r.visible.set.Search(r.store, request, r.Scratch)
}

// maxExactKeys is up to how many visible documents are all compared with a vector.
const maxExactKeys = 2000

// Nearest returns the nearest documents. content returns the JSON of one, or nil if the caller does not count it.
func (r *Reader) Nearest(request rows.VectorSearch, content func(key string) ([]byte, error)) (hits []search.Hit, err error) {
	buffer, keys, pending := make([]float64, 0, r.Vector.Dimension), r.visible.keys, r.version.vectors
	exact := func(key string) (float64, bool, error) {
		text, err := content(key)
		if err != nil || text == nil {
			return 0, false, err
		}
		vector, ok := r.Vector.Extract(buffer, text)
		if !ok {
			return 0, false, nil
		}
		return r.Vector.Metric.Score(request.Vector, vector), true, nil
	}
	if keys != nil && len(keys) <= maxExactKeys {
		for key := range keys {
			score, found, err := exact(key)
			if err = cmp.Or(err, r.interrupt()); err != nil {
				return nil, err
			} else if found {
				hits = append(hits, search.Hit{Key: key, Score: score})
			}
		}
		return best(hits, request.Limit), nil
	}
	q := vectors.Request{Vector: request.Vector, Limit: request.Limit, Probes: request.Probes, Exact: exact, Interrupt: request.Interrupt}
	if keys != nil || len(pending) > 0 {
		q.Accept = func(key []byte) bool {
			_, changed := pending[string(key)]
			_, listed := keys[string(key)]
			return !changed && (listed || keys == nil)
		}
	}
	if hits, err = r.clusters().Nearest(r.Committed, q); err != nil || len(pending) == 0 {
		return hits, err
	}
	return r.addPending(hits, request, content)
}

// addPending adds the nearest pending vectors to the hits of the stored index.
func (r *Reader) addPending(hits []search.Hit, request rows.VectorSearch, content func(key string) ([]byte, error)) ([]search.Hit, error) {
	var nearer []search.Hit
	for key, vector := range r.version.vectors {
		if _, listed := r.visible.keys[key]; vector != nil && (listed || r.visible.keys == nil) {
			hit := search.Hit{Key: key, Score: r.Vector.Metric.Score(request.Vector, vector)}
			if len(hits) < request.Limit || search.CompareRank(hit, hits[len(hits)-1]) < 0 {
				nearer = append(nearer, hit)
			}
		}
	}
	slices.SortFunc(nearer, search.CompareRank)
	for room := request.Limit; room > 0 && len(nearer) > 0; nearer = nearer[1:] {
		if text, err := content(nearer[0].Key); err != nil {
			return nil, err
		} else if text != nil {
			hits, room = append(hits, nearer[0]), room-1
		}
	}
	return best(hits, request.Limit), nil
}

func best(hits []search.Hit, limit int) []search.Hit {
	slices.SortFunc(hits, search.CompareRank)
	return hits[:min(len(hits), limit)]
}
