package inverted

import (
	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/search"
)

// Checksum adds up hashes of the live keys and of all their occurrences of terms. It does not depend on how they are stored.
func (s Set) Checksum(store Store) (sum uint64, err error) {
	r := &reader{Store: store, uncached: true}
	var places []place
	for _, p := range s.parts {
		table, keys := r.keys(p.segment), make([]uint64, p.documents)
		for doc := range p.live.all {
			keys[doc] = xxhash.Sum64String(table.key(doc))
			sum += keys[doc]
		}
		c := r.terms(p.segment)
		for ok := c.seek(""); ok; ok = c.next() {
			term := xxhash.Sum64String(c.key())
			places = r.appendPlaces(places[:0], c.list(), p.live)
			for _, at := range places {
				sum += occurrenceHash(keys[at.doc()], term, at.position())
			}
		}
	}
	return sum, r.err
}

// DocumentChecksum returns what a document adds to Set.Checksum.
func DocumentChecksum(e *search.Extractor, key string, content []byte) uint64 {
	sink := checksumSink{key: xxhash.Sum64String(key)}
	e.Extract(key, content, &sink)
	return sink.key + sink.sum
}

func occurrenceHash(key, term uint64, position uint32) uint64 {
	return (key | 1) * (term | 1) * (2*uint64(position) + 1)
}

type checksumSink struct {
	key, sum uint64
	prefix   []byte
}

// Field implements search.TermSink.
func (c *checksumSink) Field(f search.Field) { c.prefix = append(c.prefix[:0], termKey(f, "")...) }

// Term implements search.TermSink.
func (c *checksumSink) Term(term []byte, position uint32) {
	whole := append(c.prefix, term...)
	c.sum += occurrenceHash(c.key, xxhash.Sum64(whole), position)
	c.prefix = whole[:len(c.prefix)]
}
