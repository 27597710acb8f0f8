package fabric

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Some changes of indexes remove the expired documents in the same transaction. During a partition nothing is purged, so those can be
// any number. The change then sweeps them in transactions of their own first, which no reader notices, and lists only the rest.

// expiryBatchSize is the number of expired documents in one transaction of a sweep.
const expiryBatchSize = 2048

// expelled lists the removals of expired documents that go with some changes of indexes. When a ttl index ends, they would
// come back to life, but only where they have not been deleted yet. When a unique one begins, they would hold values in it.
func (c *Core) expelled(p *Prepared, collection *schema.Collection) ([]Write, error) {
	if collection == nil || p.defersUnique {
		return nil, nil
	}
	records := expiredRecords{core: c, collection: collection, upToMs: p.judgedMs, unlocked: !p.inOrder}
	if s := p.expirySweep; s != nil {
		if s.passes == 0 && buildsExpiry(collection) {
			return nil, backlogError(collection)
		}
		// Documents go on expiring during a pass, so each one leaves more to the change itself.
		records.limit = min(expiryBatchSize<<min(s.passes, 8), max(c.limits.Writes/2, 1))
	}
	p.alone = true
	op := expiryOp(collection)
	var out []Write
	err := records.each(func(dkey, record []byte) error {
		d := &writing{collection: collection, key: string(dkey[documentKeyOffset:]), dkey: dkey}
		if err := d.before(record); err != nil {
			return err
		}
		at := d.storedExpiry()
		if err := c.refuseEarlyExpiry(p, at, collection.Name, d.key); err != nil {
			return err
		}
		switch {
		case at <= p.judgedMs && d.stored:
			out = append(out, NewWrite(op, collection.Name, d.key, value.Null()))
		case at <= p.judgedMs:
			out = append(out, NewWrite(removeOrphanOp, collection.Name, d.key, value.Null()))
		case at != index.Never && (p.AliveUntil == 0 || at < p.AliveUntil):
			p.AliveUntil = at
		}
		return nil
	})
	return out, err
}

// expiryOp returns the operation that removes an expired document in a schema change.
//
// Unlike a removal, an expiry spares concurrent writes. Some of those may be updates, so each location keeps the fields of a
// document that expires in a schema change until that is stable.
func expiryOp(coll *schema.Collection) WriteOp {
	if !coll.Local && !coll.Promises.Strong() {
		return removeExpiredOp
	}
	return expel
}

// expiredBacklog is the cause of a refusal that ends with expirySweep.run.
type expiredBacklog struct{ collection *schema.Collection }

func (*expiredBacklog) Error() string { return "the expired documents need a sweep" }

func backlogError(coll *schema.Collection) *Error {
	return failure(Overloaded, "documents of %s expire faster than this location removes them: repeat the request", coll.Name).
		in(coll.Name, "").from(&expiredBacklog{coll})
}

// maxExpiryPasses bounds the sweeps for one collection in one schema change.
const maxExpiryPasses = 16

// expirySweep removes expired documents between the attempts of one schema change to commit.
type expirySweep struct {
	fabric     *Fabric
	collection uint32 // of the last pass
	passes     int
}

// run makes one pass over the expiry entries of a collection.
func (s *expirySweep) run(ctx context.Context, coll *schema.Collection) error {
	if s.collection != coll.Number {
		s.collection, s.passes = coll.Number, 0
	}
	if s.passes++; s.passes > maxExpiryPasses {
		return backlogError(coll)
	}
	p := s.fabric.pipeline
	finishExpiryBuild(ctx, s.fabric, coll.Number)
	core := p.core.Load()
	upToMs := core.begin(p.wall(), false).judgedMs
	for _, letter := range []byte{layout.Expiring, layout.Expired} { // in the direction in which upkeep moves entries
		from := layout.Number(core.keys.Space(nil, letter), coll.Number)
		end := layout.Long(layout.Number(core.keys.Space(nil, letter), coll.Number), uint64(upToMs)+1)
		for {
			if ctx.Err() != nil {
				return timedOut(ctx, "the indexes are unchanged, and some expired documents are removed: repeat the request")
			}
			entries, err := p.core.Load().take(from, end, min(expiryBatchSize, max(core.limits.Writes/2, 1)))
			if err != nil {
				return p.withCode(err)
			}
			if len(entries) == 0 {
				break
			}
			taken := 0
			if _, err := p.commit(ctx, commitOptions{bulk: true}, func(core *Core, wall int64, inOrder bool) (_ *Prepared, err error) {
				t := core.begin(wall, inOrder)
				taken, err = prepareExpiries(core, t, coll.Number, entries)
				return t, err
			}); err != nil {
				return err
			}
			from = append(entries[taken-1], 0)
		}
	}
	return nil
}

// prepareExpiries removes the expired documents of some expiry entries, and returns how many of the entries fit the transaction. An expiry
// is part of a write of the schema document, because only then do all versions keep the fields for a concurrent update.
func prepareExpiries(c *Core, p *Prepared, collection uint32, entries [][]byte) (taken int, err error) {
	coll, ok := p.schema.Numbered(collection)
	if !ok {
		return len(entries), nil
	}
	op := expiryOp(coll)
	var writes []Write
	if op == removeExpiredOp {
		p.system, writes = true, []Write{NewWrite(Update, schema.Replicated, coll.Key(), p.withChangedOption(value.Object(), schema.ExtraExpelled))}
		definitions, _ := p.schema.Collection(schema.Replicated)
		if _, err := c.document(p, definitions, coll.Key(), false); err != nil { // documents are written in the order in which they are read
			return 0, err
		}
	}
	marks := len(writes)
	for size := 0; taken < len(entries) && size < c.limits.BatchBytes/removalBatchDivisor; taken++ {
		_, key, ok := layout.Tail(entries[taken], 12)
		if !ok {
			return 0, corrupt(entries[taken], errors.New("an expiry entry without a time"))
		}
		d, err := c.document(p, coll, string(key), false)
		if err != nil {
			return 0, err
		}
		if err := c.refuseEarlyWrite(p, d, Remove); err != nil {
			return 0, err
		}
		if size += len(d.old); d.expired(p.judgedMs) {
			writes = append(writes, NewWrite(op, coll.Name, d.key, value.Null()))
		}
	}
	if len(writes) == marks {
		return taken, nil
	}
	return taken, c.prepareInto(p, Transaction{Writes: writes})
}
