package fabric

import (
	"errors"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// The entry that drops a ttl index lists the expired documents that its author still stores (Core.expelled). But each location purges
// expired documents in its own time, so a receiver can have more. Without the index those would return, and only there.

// noteEndedExpiry records which ttl indexes the entry ends by its write d of a schema document. Only those count that its author knew.
func (m *merging) noteEndedExpiry(d *writing, id schema.Identity) error {
	coll, ok := m.core.schema.Identified(id)
	if !ok || !coll.Expiring() || d.old == nil {
		return nil
	}
	old, err := codec.DecodeDocument(d.old)
	if err != nil {
		return corrupt(d.dkey, err)
	}
	rule := *coll
	rule.Expires, rule.Indexes = false, nil
	for _, x := range coll.Indexes {
		if register, ended := coll.EndsIndex(d.value, x.Name); x.Type == schema.TTL && ended {
			if stamp := registerStamp(old.Root(), register); stamp.IsZero() || m.seen.Covers(stamp) {
				rule.Indexes = append(rule.Indexes, x)
			}
		}
	}
	if len(rule.Indexes) > 0 {
		m.endedExpiry = append(m.endedExpiry, &rule)
	}
	return nil
}

// expirePurged removes the documents that the entry's author had purged: it had seen all their writes, they had expired, and yet it
// does not list them. As after any purge, only inserts of them can still arrive. Call it after the entry's own changes.
func (m *merging) expirePurged() error {
	for _, rule := range m.endedExpiry {
		coll, _ := m.core.schema.Numbered(rule.Number)
		err := expiredRecords{core: m.core, collection: coll, upToMs: m.entry.Stamp.Time.Millis()}.each(func(dkey, record []byte) error {
			d := &writing{collection: rule, key: string(dkey[documentKeyOffset:]), dkey: dkey}
			if err := d.before(record); err != nil || d.storedExpiry() > m.entry.Stamp.Time.Millis() || m.merged(dkey) != nil {
				return err
			}
			doc, err := codec.DecodeDocument(record)
			if err != nil {
				return corrupt(dkey, err)
			}
			if !doc.Stable(m.seen) {
				return nil
			}
			if _, err := doc.Merge(m.entry.Stamp, m.seen, crdt.Op{Kind: crdt.OpExpire}, nil); err != nil {
				return err
			}
			d.collection = coll
			if err := d.before(record); err != nil {
				return err
			}
			return m.store(d, doc)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withChangedOption adds to the write of a schema document a value that an option has never had: the time of the hybrid clock.
func (p *Prepared) withChangedOption(write value.Value, option string) value.Value {
	return schema.WithOption(write, option, strconv.FormatUint(uint64(p.seen.now), 10))
}

// errTTLDropUnstable is the cause of a refusal that ends when all locations have the drop of a ttl index.
var errTTLDropUnstable = errors.New("the drop of a ttl index has not reached all locations")

// ttlDropWait is how long a schema change waits for the end of errTTLDropUnstable.
const ttlDropWait = 5 * time.Second

// checkTTLDropStable refuses a new reference to a collection whose documents still expire at another location. A truncation there would
// leave tombstones only where the expired documents are not purged yet, and the reference would retain those. A region suspends it instead.
func (d *referenceDeclaration) checkTTLDropStable(fk *schema.ForeignKey) error {
	if stable, err := isTTLDropStable(d.core, d.tx, fk.To); stable || err != nil {
		return err
	}
	return failure(Overloaded, "invariants.reference: %s refers to %s, whose ttl index is not yet dropped at all locations: repeat the request when they are connected",
		fk.Field, fk.To.Name).in(d.coll.Name, "").from(errTTLDropUnstable)
}
