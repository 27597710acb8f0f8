package fabric

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// expiredRecords finds the documents that expire by a time through their expiry entries. While those are incomplete, it reads all documents.
type expiredRecords struct {
	core       *Core
	collection *schema.Collection
	upToMs     int64
	limit      int  // above this many candidates, each fails with an expiredBacklog; 0 for no limit
	unlocked   bool // it runs outside the sequencing lock, with a published schema, and ignores the open group
}

// each visits the records of those documents, of the stored one that expires next, and possibly of others. The slices may be kept.
func (s expiredRecords) each(visit func(dkey, record []byte) error) error {
	if !s.hasEntries() {
		return s.eachRecord(visit)
	}
	keys, err := s.candidates()
	if err != nil {
		return err
	}
	for _, key := range sortedKeys(keys) {
		dkey := []byte(key)
		var record []byte
		if s.unlocked {
			record, _, err = s.core.db.Get(dkey)
		} else {
			record, err = s.core.current(dkey)
		}
		if err == nil && record != nil {
			err = visit(dkey, bytes.Clone(record))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasEntries reports whether the store has all expiry entries of the collection's rule, which the open group may have changed.
func (s expiredRecords) hasEntries() bool {
	if s.unlocked {
		return !buildsExpiry(s.collection)
	}
	stored, ok := s.core.pub.schema.Numbered(s.collection.Number)
	return ok && sameExpiry(stored, s.collection) && !buildsExpiry(stored)
}

func (s expiredRecords) eachRecord(visit func(dkey, record []byte) error) error {
	if !s.unlocked {
		return s.core.eachRecord(s.collection.Number, visit)
	}
	space := s.core.keys.DocumentSpace(s.collection.Number)
	return each(s.core.db, space, layout.End(space), func(dkey, record []byte) error { return visit(bytes.Clone(dkey), bytes.Clone(record)) })
}

// candidates returns the store keys of the documents to visit.
func (s expiredRecords) candidates() (map[string]bool, error) {
	c, keys := s.core, map[string]bool{}
	documents := string(c.keys.DocumentSpace(s.collection.Number))
	for _, letter := range []byte{layout.Expiring, layout.Expired} { // in the direction in which upkeep moves entries
		space := layout.Number(c.keys.Space(nil, letter), s.collection.Number)
		err := each(c.db, space, layout.End(space), func(xkey, _ []byte) error {
			fixed, key, ok := layout.Tail(xkey, 12)
			if !ok {
				return corrupt(xkey, errors.New("an expiry entry without a time"))
			}
			if keys[documents+string(key)] = true; int64(binary.BigEndian.Uint64(fixed[4:])) > s.upToMs {
				return errStopScan
			}
			if s.limit > 0 && len(keys) > s.limit {
				return backlogError(s.collection)
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopScan) {
			return nil, err
		}
	}
	if !s.unlocked {
		for dkey := range c.overlay {
			if strings.HasPrefix(dkey, documents) {
				keys[dkey] = true
			}
		}
	}
	return keys, addOrphanKeys(c, s.collection, keys)
}
