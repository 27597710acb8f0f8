package fabric

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// Escrow, a location's share of a bounded counter (escrow.go), moves to the locations that use it. A location with too little
// writes an ownershipRequest that names the largest holders, and each of them answers with an entry that transfers some. The
// request states the total that its location wants to hold, not an increment, so the document shows whether it is satisfied and
// no location has to remember what it has granted.

// escrowRequest asks for more escrow of one bounded counter.
type escrowRequest struct {
	collection   schema.Identity
	key          string
	path         value.Path
	side         crdt.Sides
	targetAmount int64          // the escrow that the requester wants to hold
	donors       []clock.Origin // the locations that are asked
}

func (w *escrowRequest) value() value.Value {
	donors := make([]value.Value, len(w.donors))
	for i, o := range w.donors {
		donors[i] = value.Uint(uint64(o))
	}
	return value.Array(value.String(w.collection.Name), value.Uint(uint64(w.collection.Generation)), value.String(w.key), value.String(w.path.String()),
		value.Int(int64(w.side)), value.Int(w.targetAmount), value.Array(donors...))
}

// decodeEscrowRequests reads the escrow part of an ownership request, and skips malformed items.
func decodeEscrowRequests(doc value.Value) (out []escrowRequest) {
	all, _ := doc.Get("rights")
	for _, item := range all.Items() {
		parts := item.Items()
		if len(parts) < 7 {
			continue
		}
		path, err := value.ParsePath(parts[3].Str())
		generation, _ := parts[1].Int64()
		side, _ := parts[4].Int64()
		w := escrowRequest{collection: schema.Identity{Name: parts[0].Str(), Generation: uint32(generation)}, key: parts[2].Str(), path: path, side: crdt.Sides(side)}
		w.targetAmount, _ = parts[5].Int64()
		for _, o := range parts[6].Items() {
			n, _ := o.Int64()
			w.donors = append(w.donors, clock.Origin(n))
		}
		if err == nil && (w.side == crdt.Down || w.side == crdt.Up) {
			out = append(out, w)
		}
	}
	return out
}

func (w *escrowRequest) sameCounter(o *escrowRequest) bool {
	return w.collection == o.collection && w.key == o.key && w.side == o.side && w.path.Equal(o.path)
}

// addEscrow adds the escrow that a transaction is short of, and reports whether the request must be written again. Each timeout
// adds a donor and keeps the earlier ones.
func (a *Acquisition) addEscrow(t *Prepared) (write bool) {
	for i := range t.needs.shortages {
		s := &t.needs.shortages[i]
		if s.outOfBounds() { // no transfer can help
			continue
		}
		w := escrowRequest{collection: s.doc.collection.Identity(), key: s.doc.key, path: s.path, side: s.side, targetAmount: s.needed}
		// Ask the largest holders until they cover the missing amount, and at least one holder more than there were timeouts.
		missing := s.missing
		for n, h := range s.holders {
			if missing <= 0 && n > a.Timeouts {
				break
			}
			w.donors, missing = append(w.donors, h.origin), missing-h.amount
		}
		at := slices.IndexFunc(a.escrow, func(o escrowRequest) bool { return o.sameCounter(&w) })
		if at < 0 {
			a.escrow, write = append(a.escrow, w), true
			continue
		}
		old := &a.escrow[at]
		write = write || old.targetAmount < w.targetAmount || slices.ContainsFunc(w.donors, func(o clock.Origin) bool { return !slices.Contains(old.donors, o) })
		*old = w
	}
	return write
}

// escrowGranted reports whether this location holds the requested escrow, or the counter no longer has room for it.
func (a *Acquisition) escrowGranted(core *Core) (bool, error) {
	state := core.state.Load()
	for i := range a.escrow {
		w := &a.escrow[i]
		collection, ok := state.schema.Identified(w.collection)
		if !ok {
			continue
		}
		record, _, err := core.db.Get(core.keys.Document(nil, collection.Number, w.key))
		if err != nil {
			return false, err
		}
		doc, err := core.decode(record, collection, state)
		if err != nil {
			return false, err
		}
		if c := accountOf(doc, collection, w.path); c.total(core, state.self, w.side) < w.targetAmount && c.bounds.Headroom(c.Sum, w.side) >= w.targetAmount {
			return false, nil
		}
	}
	return true, nil
}

// escrowHolder is the escrow of one location.
type escrowHolder struct {
	origin clock.Origin
	amount int64
}

// escrowHolders lists the other locations that hold escrow, largest first.
func (c constraintCheck) escrowHolders(a *escrowAccount, side crdt.Sides) (out []escrowHolder) {
	add := func(o clock.Origin, n int64) {
		// The escrow of a location that has left belongs to its successor. crdt.Pending marks the changes of the transaction being
		// prepared, which are this location's own.
		if o = c.promises.owners.successor(o); o == c.p.seen.self || o == crdt.Pending.Origin || n == 0 {
			return
		}
		at := slices.IndexFunc(out, func(h escrowHolder) bool { return h.origin == o })
		if at < 0 {
			at, out = len(out), append(out, escrowHolder{origin: o})
		}
		out[at].amount += n
	}
	add(a.initialHolder, a.bounds.Initial().Of(side))
	for i := range a.Rights {
		add(a.Rights[i].Origin, a.Rights[i].Of(side))
	}
	out = slices.DeleteFunc(out, func(h escrowHolder) bool { return h.amount <= 0 })
	slices.SortFunc(out, func(a, b escrowHolder) int {
		return cmp.Or(cmp.Compare(b.amount, a.amount), cmp.Compare(a.origin, b.origin))
	})
	return out
}

// escrowTransfer answers all open escrow requests in one transaction.
type escrowTransfer struct {
	constraintCheck
	docs     []*escrowDocument
	reserved []escrowReservation
}

// escrowDocument is a document from whose counters escrow is transferred.
type escrowDocument struct {
	*writing
	doc *crdt.Document
	ops []crdt.Op
}

// escrowReservation is escrow that an older request of this location needs.
type escrowReservation struct {
	escrowRequest
	amount int64
}

// grantEscrow transfers the escrow that a request wants from this location, except what older local requests need. It transfers
// at least half of the free escrow, so that the requester's next writes need no request.
func (g *escrowTransfer) grantEscrow(a *ownershipRequest) error {
	self := g.p.seen.self
	for i := range a.escrow {
		w := &a.escrow[i]
		if a.requester == self {
			g.reserved = append(g.reserved, escrowReservation{*w, w.targetAmount})
			continue
		}
		collection, ok := g.p.schema.Identified(w.collection)
		if !ok || !slices.Contains(w.donors, self) {
			continue
		}
		d, err := g.document(collection, w.key)
		if err != nil {
			return err
		}
		account := accountOf(d.doc, collection, w.path)
		free := account.remaining(g.Core, self, w.side)
		for i := range g.reserved {
			if g.reserved[i].sameCounter(w) {
				free -= g.reserved[i].amount
			}
		}
		shortfall := w.targetAmount - account.total(g.Core, a.requester, w.side)
		if shortfall <= 0 || free <= 0 || account.bounds.Sides&w.side == 0 {
			continue
		}
		op := crdt.Op{Kind: crdt.OpGive, Path: w.path, Number: min(free, max(shortfall, free/2)), Sides: w.side, To: a.requester}
		// Apply the transfer now, under a placeholder stamp, so that the next request sees the remaining escrow.
		if _, err := d.doc.Merge(crdt.Pending, nil, op, nil); err != nil {
			return fmt.Errorf("transferring escrow of %s/%s: %w", collection.Name, w.key, err)
		}
		d.ops = append(d.ops, op)
	}
	return nil
}

func (g *escrowTransfer) document(collection *schema.Collection, key string) (*escrowDocument, error) {
	d, err := g.Core.document(g.p, collection, key, false)
	if err != nil {
		return nil, err
	}
	if at := slices.IndexFunc(g.docs, func(o *escrowDocument) bool { return o.writing == d }); at >= 0 {
		return g.docs[at], nil
	}
	doc, err := g.decode(d.old, collection, g.p.seen)
	if err != nil {
		return nil, corrupt(d.dkey, err)
	}
	g.docs = append(g.docs, &escrowDocument{writing: d, doc: doc})
	return g.docs[len(g.docs)-1], nil
}

// finish adds the transfers to the transaction. The documents keep their content and revision, so transactions that have read
// them stay valid. If the transaction does nothing else, it is marked as invisible to queries.
func (g *escrowTransfer) finish() error {
	g.p.Unseen = len(g.p.Body) == 0
	for _, d := range g.docs {
		if len(d.ops) == 0 {
			continue
		}
		// The commit has no stamp yet. stamps lists the offsets in the record at which the sequencer will write it.
		record, stamps := codec.AppendDocumentPending(nil, d.doc, d.collection.CRDT)
		// Foreign keys can override a document's visibility: a removed document that is still referenced stays visible (retained), and
		// one whose target is gone is hidden (orphaned). The new record keeps that override.
		if codec.RecordRetained(d.old) || codec.RecordOrphaned(d.old) {
			codec.Overrule(record)
		}
		g.p.Puts = append(g.p.Puts, sequencer.Put{Key: d.dkey, Value: record, Stamps: stamps, Guard: guard(d.dkey)})
		// The transfer adds merge metadata to the record. Schedule its compaction, unless the old record was already waiting for one.
		if d.old == nil || codec.RecordSettled(d.old) {
			g.p.Puts = append(g.p.Puts, sequencer.Put{Key: g.keys.Fold(clock.TimeOf(g.p.wallMs), d.collection.Number, d.key)})
		}
		g.p.Body = d.appendChange(g.p.Body, d.ops)
	}
	return g.p.hashBody()
}

// onlyEscrowTransfers reports whether an entry does nothing but transfer escrow.
func onlyEscrowTransfers(changes []codec.Change) bool {
	return len(changes) > 0 && !slices.ContainsFunc(changes, func(c codec.Change) bool { return c.Kind != codec.Document || !onlyEscrowOps(c.Ops) })
}

// onlyEscrowOps reports whether the operations only transfer escrow, which leaves the visible document unchanged.
func onlyEscrowOps(ops []crdt.Op) bool {
	return len(ops) > 0 && !slices.ContainsFunc(ops, func(op crdt.Op) bool { return op.Kind != crdt.OpGive })
}
