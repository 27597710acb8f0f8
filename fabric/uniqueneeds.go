package fabric

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the writer's side of unique keys that span shards or regions. Package spanning describes the protocol.

// UniqueValuesCollection has these documents for each such key. ID is that of the key, and the 1 is the version of the format.
//
//	1ID:           {"term": [NUMBER, ORIGIN, PHASE, DUPLICATES, [TOKEN, ...]]}  the term of this scope's registrar
//	1ID:aSCOPE     {ORIGIN: NUMBER}  the highest number is the term that this scope has adopted from a registrar
//	1ID:fPREFIX    {ORIGIN: COUNT}   the fence of the tokens with a prefix of four digits
//	1ID:rTOKEN     {"in": [SCOPE, ...], "n": RENEWALS}  a reservation
//
// Each location writes a field of its own in adoptions and fences, so that no merge hides a change.
const UniqueValuesCollection = "_system.uniquevalues"

func termKey(id string) string                { return "1" + id + ":" }
func adoptionKey(id, registrar string) string { return "1" + id + ":a" + registrar }
func fenceKey(id, token string) string        { return "1" + id + ":f" + token[:4] }
func reservationKey(id, token string) string  { return "1" + id + ":r" + token }

func tokenOf(k *schema.SpanningKey, encoded []byte) string {
	token := schema.Token(k.Secret, encoded)
	return hex.EncodeToString(token[:])
}

// reservationNeeds lists the values that a transaction must have reserved when it commits.
type reservationNeeds struct {
	values  []spanning.Need
	docs    []*writing // the document of each value
	covered bool
}

func (n *reservationNeeds) lacks() bool { return len(n.values) > 0 && !n.covered }

// Unreserved returns the values to pass to w.Reserve, or nil if the transaction may be sequenced. It fails if w has found one of
// them in another scope.
func (p *Prepared) Unreserved(w *spanning.Writer) ([]spanning.Need, error) {
	n, covered := &p.reservations, true
	for i := range n.values {
		if err := takenError(w, &n.values[i], n.docs[i]); err != nil {
			return nil, n.docs[i].failed(err)
		}
		covered = covered && w.Covers(&n.values[i])
	}
	if n.covered = covered; covered {
		return nil, nil
	}
	return n.values, nil
}

func takenError(w *spanning.Writer, n *spanning.Need, d *writing) error {
	holder, taken := w.Taken(n)
	switch {
	case !taken:
		return nil
	case holder != "":
		return uniqueViolated(d, schema.UniqueName(n.Key.Fields), holder)
	}
	return failure(UniqueViolated, "unique index %s: a document in another region has the same value", schema.UniqueName(n.Key.Fields)).in(d.collection.Name, d.key)
}

// reservationRecords reads and writes UniqueValuesCollection or ReferencesCollection in a transaction.
type reservationRecords struct {
	core *Core
	p    *Prepared
	coll *Collection
}

func openReservations(c *Core, p *Prepared) (reservationRecords, error) {
	coll, ok := p.schema.Collection(UniqueValuesCollection)
	if !ok {
		return reservationRecords{}, failure(Failed, "the collection %s is missing", UniqueValuesCollection)
	}
	return reservationRecords{c, p, coll}, nil
}

// text returns the content of a document, or nil, and adds it to the read set.
func (r reservationRecords) text(key string) ([]byte, error) {
	storeKey := r.core.keys.Document(make([]byte, 0, 10+len(key)), r.coll.Number, key)
	r.p.Reads = append(r.p.Reads, guard(storeKey))
	record, err := r.core.get(r.p, storeKey)
	if err != nil || record == nil || codec.RecordHidden(record) {
		return nil, err
	}
	return codec.RecordText(record), nil
}

// update changes a document, unless the transaction has done so. Null stands for an absent one.
func (r reservationRecords) update(key string, change func(d *writing) value.Value) error {
	d, err := r.core.document(r.p, r.coll, key, false)
	if err != nil || d.dirty {
		return err
	}
	d.value = change(d)
	d.exists, d.dirty = !d.value.IsNull(), !value.Identical(d.value, d.oldValue)
	return r.core.finish(r.p, d)
}

// withOwnField sets this location's field of an adoption or a fence.
func (r reservationRecords) withOwnField(doc value.Value, n int64) value.Value {
	if doc.IsNull() {
		doc = value.Object()
	}
	return doc.With(strconv.FormatUint(uint64(r.p.seen.self), 10), value.Int(n))
}

func highestField(doc value.Value) (highest int64) {
	for _, m := range doc.Members() {
		n, _ := m.Value.Int64()
		highest = max(highest, n)
	}
	return highest
}

// fence makes the transactions that have reserved a token reserve it again.
func (r reservationRecords) fence(id, token string) error { return r.advance(fenceKey(id, token)) }

// advance gives a fence a content that it has never had.
func (r reservationRecords) advance(key string) error {
	return r.update(key, func(d *writing) value.Value { return r.withOwnField(d.value, highestField(d.value)+1) })
}

// needReservation records that the transaction writes a value of a spanning key.
func (c constraintCheck) needReservation(d *writing, k *schema.SpanningKey, encoded []byte, keepsValue bool) error {
	records, err := openReservations(c.Core, c.p)
	if err != nil {
		return err
	}
	// Of the transactions that ignore subjects, only the import of a move writes values.
	n := spanning.Need{Key: k, Token: tokenOf(k, encoded), Shared: keepsValue || c.p.subjects.ignored}
	fence, err := records.text(fenceKey(k.ID, n.Token))
	if err != nil {
		return err
	}
	adoption, err := records.text(adoptionKey(k.ID, k.Registrar(n.Token)))
	if n.Fence = string(fence); adoption != nil {
		n.Adopted = highestField(value.Lazy(adoption))
	}
	needs := &c.p.reservations
	needs.values, needs.docs = append(needs.values, n), append(needs.docs, d)
	return err
}

// fenceMovedValues fences the values of the rows that a move removes. They live on in another region, and only the row has kept
// this region's earlier reservations of them from being used.
func (c constraintCheck) fenceMovedValues() error {
	for _, d := range c.p.docs {
		for _, k := range d.collection.Spanning {
			if encoded, complete := uniqueValue(k.Fields, d.oldValue); complete && !d.exists {
				records, err := openReservations(c.Core, c.p)
				if err == nil {
					err = records.fence(k.ID, tokenOf(k, encoded))
				}
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// reserveValues runs one round of reservations, and reports whether t may be sequenced. Unlike other prerequisites it changes
// nothing that t has read, so t is prepared again only if the round fails to cover it.
func (p *commitPipeline) reserveValues(ctx context.Context, t *Prepared, c *commitOptions) (covered bool, err error) {
	if !t.reservations.lacks() {
		return true, nil
	}
	if c.writer == nil {
		c.writer = new(spanning.Writer)
	}
	needs, err := t.Unreserved(c.writer)
	if needs == nil {
		return err == nil, err
	}
	if c.reservationDeadline == 0 {
		c.reservationDeadline = p.cfg.Env.Clock.Monotonic() + ownershipTimeout
	}
	err = waitWithoutTurn(ctx, c.turn, func(ctx context.Context) error { return p.drive(ctx, c.writer.Reserve(p.cfg.Scope.Region, needs)) })
	if err == nil {
		if needs, err = t.Unreserved(c.writer); err != nil && c.divisible {
			return false, nil // the next attempt leaves out the refused writes
		} else if needs == nil {
			return err == nil, err
		}
		err = spanning.Busy("other writers compete for them")
	}
	if spanning.IsBusy(err) && p.cfg.Env.Clock.Monotonic() < c.reservationDeadline {
		return false, nil
	}
	return false, failure(HomeUnreachable, "nothing was written, because the unique values could not be reserved: %v", err).in(t.reservations.docs[0].collection.Name, "")
}

// probeOtherScopes refuses a value that a row of another scope has. If they do not answer, it leaves the decision to the commit.
func probeOtherScopes(t *Tx, d *writing, fields []string, encoded []byte) error {
	k := d.collection.SpanningKey(fields)
	if k == nil || t.fabric == nil || t.checks.probeFailed {
		return nil
	}
	var w spanning.Writer
	needs := []spanning.Need{{Key: k, Token: tokenOf(k, encoded)}}
	t.checks.probeFailed = t.fabric.pipeline.drive(context.Background(), w.Probe(t.core.region, needs)) != nil
	return takenError(&w, &needs[0], d)
}

// SampleTokens returns the keyed hashes of the first values of a unique key that is not declared yet, as one of several scopes. Together
// they return as many values as CheckDeclaration compares.
func (ps *Promises) SampleTokens(ctx context.Context, collection string, fields []string, secret string, scopes int) (tokens []byte, err error) {
	v := ps.fabric.View()
	defer func() { _ = v.Close() }()
	err = v.Each(collection, "", false, func(d Document) bool {
		// The rows of a moving subject can be in two regions.
		if encoded, complete := uniqueValue(fields, value.Lazy(slices.Clone(d.Text))); complete && ps.fabric.Scope.CheckSubject(v, d.Key) == nil {
			token := schema.Token(secret, encoded)
			tokens = append(tokens, token[:]...)
		}
		return ctx.Err() == nil && len(tokens)/schema.TokenBytes*scopes < maxRememberedValues
	})
	return tokens, err
}
