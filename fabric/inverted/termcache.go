package inverted

import (
	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/search"
)

const (
	maxCachedLists    = 1024 // that one search takes from the cache, and so keeps in memory
	maxCopiedPostings = 2048 // a longer list takes more time to read than to find
	listBytes         = 80
)

// cachedLists has the lists of one term in the large segments, in one piece of memory. A lookup in a segment's dictionary misses the
// processor's caches about ten times, which is most of what a short search costs.
type cachedLists struct {
	key   string
	lists []list
}

// stableParts returns the stored parts without the small ones at the end, which change with each round, and a hash of their segments.
func (s Set) stableParts() (parts []*part, hash uint64) {
	var running uint64
	for i, p := range s.parts {
		if p.unstored != nil {
			break
		}
		if running = (running+p.number)*1099511628211 + p.hash; 16*p.documents >= s.parts[0].documents {
			parts, hash = s.parts[:i+1], running
		}
	}
	return parts, hash
}

// termLists returns the lists of a dictionary key in some of the first parts. The caller looks up the others.
func (s Set) termLists(r *reader, key string) []list {
	parts, hash := s.stableParts()
	if r.heldLists += len(parts); len(parts) == 0 || r.heldLists > maxCachedLists {
		return nil
	}
	name := blockcache.Key{Version: hash, Number: uint32(xxhash.Sum64String(key)), Kind: cachedTerm}
	if cached, ok := r.Cache.Get(name).(*cachedLists); ok && cached.key == key {
		return cached.lists
	}
	lists, size := make([]list, len(parts)), 0
	for i, p := range parts {
		l := r.lookup(p.segment, key)
		if l.verified = l.documents > 0 && l.documents <= maxCopiedPostings; l.verified {
			if l.block != 0 && r.step(4096) {
				l.postings = r.get(p.segment, r.blockKey(p.number, l.block))
			}
			_, err := l.decode(l.postings)
			r.corrupt(p.segment, err)
		}
		lists[i], size = l, size+len(l.postings)+len(l.positions)
	}
	if r.err != nil {
		return nil
	}
	memory := make([]byte, 0, size)
	move := func(data []byte) []byte {
		memory = append(memory, data...)
		return memory[len(memory)-len(data):]
	}
	for i := range lists {
		lists[i].postings, lists[i].positions = move(lists[i].postings), move(lists[i].positions)
	}
	r.Cache.Put(name, &cachedLists{key, lists}, len(key)+size+listBytes*len(lists))
	return lists
}

// term finds the lists of a dictionary key.
type term struct {
	key   string
	lists []list // of the first parts
}

func (s Set) term(r *reader, q *search.Query) term {
	key := termKey(q.Field, q.Text)
	return term{key, s.termLists(r, key)}
}

func (t *term) list(r *reader, part int, s *segment) list {
	if part < len(t.lists) {
		l := t.lists[part]
		l.segment = s // a deletion replaces its description, and so the shortcut to its header
		return l
	}
	return r.lookup(s, t.key)
}
