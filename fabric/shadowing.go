package fabric

import (
	"errors"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Another location can create a replicated collection with the name of a local one. The name then stands for the local collection
// until that is dropped. Readers of the changelog know collections by name, so the changelog records only the collection that the name stands for.

// shadowed reports whether name resolves to a local collection other than the one with the given number.
func shadowed(s *schema.Schema, name string, number uint32) bool {
	coll, ok := s.Collection(name)
	return ok && coll.Local && coll.Number != number
}

// A replicated collection is uncovered when the local one that shadowed it is dropped.
// The sequencer reads at most this much of the uncovered collection, because the read blocks commits.
const (
	maxUncoveredRecords = 1000
	maxUncoveredBytes   = 4 << 20
)

// unlistedKey marks a changelog entry of type Drop as a placeholder for an uncovered collection that exceeds these limits. Real drops have no key.
const unlistedKey = "unlisted"

var errUncoveredTooLarge = errors.New("the uncovered collection is too large for the changelog")

// isUnlisted reports whether a change stands for documents that the changelog does not list.
func isUnlisted(ch *changelog.Change) bool { return ch.Type == changelog.Drop && ch.Key == unlistedKey }

// checkListed fails if a transaction has uncovered documents that the reader of the feed would miss.
func (f *Feed) checkListed(t *changelog.Transaction) error {
	for i := range t.Changes {
		// wants applies the feed's filter. A reader with rereads set misses nothing, because it reads a collection again after a drop.
		if ch := &t.Changes[i]; isUnlisted(ch) && !f.rereads && f.wants(ch) {
			return failure(HistoryGone, "a restore or a dropped local collection has uncovered a collection that is too large for a feed: "+
				"read the collections again, then follow from now")
		}
	}
	return nil
}

// uncovered returns the collection whose existing documents the change makes visible, or nil: a staged one that it publishes, or a
// replicated one whose local namesake it drops.
func (r redefinition) uncovered(c *Core) *Collection {
	switch {
	case r.was == nil:
	case r.now != nil && r.was.Staged() && !r.now.Staged():
		if coll, _ := c.schema.Collection(r.now.Name); coll.Number == r.now.Number {
			return coll
		}
	case r.now == nil && r.was.Local:
		if coll, ok := c.schema.Collection(r.was.Name); ok && !coll.Local && coll.HoldsDocuments() {
			return coll
		}
	}
	return nil
}

// reportUnshadowed adds the documents of an uncovered collection to the changelog.
// For a large collection it adds one change that makes its readers start again.
func (r redefinition) reportUnshadowed(c *Core) error {
	coll := r.uncovered(c)
	if coll == nil {
		return nil
	}
	var changes []changelog.Change
	nowMs := c.seq.Clock().Now().Millis()
	records, size := 0, 0
	err := c.eachRecord(coll.Number, func(dkey, record []byte) error {
		if records, size = records+1, size+len(dkey)+len(record); records > maxUncoveredRecords || size > maxUncoveredBytes {
			return errUncoveredTooLarge
		}
		if codec.RecordHidden(record) {
			return nil
		}
		if coll.Expiring() {
			doc, err := value.Parse(codec.RecordText(record), storedLimits)
			if err != nil {
				return corrupt(dkey, err)
			}
			if index.ExpiresAt(coll, doc) <= nowMs {
				return nil
			}
		}
		stamp, hash := codec.RecordRev(record)
		changes = append(changes, changelog.Change{Type: changelog.Write, Collection: coll.Number, Name: coll.Name, Key: string(dkey[layout.PrefixLen+5:]),
			Stamp: stamp, Hash: hash, Before: []byte{}})
		return nil
	})
	if errors.Is(err, errUncoveredTooLarge) || !coll.HoldsDocuments() {
		changes, err = []changelog.Change{{Type: changelog.Drop, Collection: coll.Number, Name: coll.Name, Key: unlistedKey}}, nil
	}
	c.seq.Amend(changes) // adds them to the changelog of the transaction that dropped the local collection
	return err
}
