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

// A stock of 100 must not fall below 0, so it is split: location A may sell 90 without coordination, and B 10. Such a share is called
// escrow (escrow.go). If B now wants to sell 30, it needs some of A's. This file moves it:
//
//  1. B commits an ownershipRequest, a replicated document, which names the largest holders as donors (addEscrow).
//  2. A receives the request and commits a transfer on the counter's document (grantEscrow).
//  3. B receives the transfer (escrowGranted) and retries its transaction. Its Acquisition keeps the request across the attempts.
//
// The request states the total that B wants to hold, 30, not an increment. The counter itself thus shows whether the request is
// satisfied, and no donor has to remember what it has granted.

// escrowRequest asks for more escrow of one bounded counter.
type escrowRequest struct {
	collection   schema.Identity
	key          string
	path         value.Path
	side         crdt.Sides     // Down for decrements, Up for increments; each has its own escrow
	targetAmount int64          // the escrow that the requester wants to hold
	donors       []clock.Origin // the replica IDs of the locations that are asked
}

func (req *escrowRequest) value() value.Value {
	donors := make([]value.Value, len(req.donors))
	for i, o := range req.donors {
		donors[i] = value.Uint(uint64(o))
	}
	return value.Array(value.String(req.collection.Name), value.Uint(uint64(req.collection.Generation)), value.String(req.key),
		value.String(req.path.String()), value.Int(int64(req.side)), value.Int(req.targetAmount), value.Array(donors...))
}

// decodeEscrowRequests reads the escrow part of an ownership request, and skips malformed items.
func decodeEscrowRequests(doc value.Value) (out []escrowRequest) {
	all, _ := doc.Get("rights") // the stored name of escrow
	for _, item := range all.Items() {
		parts := item.Items()
		if len(parts) < 7 {
			continue
		}
		path, err := value.ParsePath(parts[3].Str())
		generation, _ := parts[1].Int64()
		side, _ := parts[4].Int64()
		req := escrowRequest{collection: schema.Identity{Name: parts[0].Str(), Generation: uint32(generation)}, key: parts[2].Str(),
			path: path, side: crdt.Sides(side)}
		req.targetAmount, _ = parts[5].Int64()
		for _, o := range parts[6].Items() {
			n, _ := o.Int64()
			req.donors = append(req.donors, clock.Origin(n))
		}
		if err == nil && (req.side == crdt.Down || req.side == crdt.Up) {
			out = append(out, req)
		}
	}
	return out
}

func (req *escrowRequest) sameCounter(o *escrowRequest) bool {
	return req.collection == o.collection && req.key == o.key && req.side == o.side && req.path.Equal(o.path)
}

// addEscrow adds the escrow that a transaction is short of, and reports whether the request must be written again. Each timeout
// adds a donor and keeps the earlier ones.
func (a *Acquisition) addEscrow(t *Prepared) (write bool) {
	for i := range t.needs.shortages {
		s := &t.needs.shortages[i]
		if s.outOfBounds() { // no transfer can help
			continue
		}
		req := escrowRequest{collection: s.doc.collection.Identity(), key: s.doc.key, path: s.path, side: s.side, targetAmount: s.needed}
		// Ask the largest holders until they cover the missing amount, and at least one holder more than there were timeouts.
		missing := s.missing
		for n, h := range s.holders {
			if missing <= 0 && n > a.Timeouts {
				break
			}
			req.donors, missing = append(req.donors, h.origin), missing-h.amount
		}
		at := slices.IndexFunc(a.escrow, func(o escrowRequest) bool { return o.sameCounter(&req) })
		if at < 0 {
			a.escrow, write = append(a.escrow, req), true
			continue
		}
		old := &a.escrow[at]
		isNewDonor := func(o clock.Origin) bool { return !slices.Contains(old.donors, o) }
		write = write || old.targetAmount < req.targetAmount || slices.ContainsFunc(req.donors, isNewDonor)
		*old = req
	}
	return write
}

// escrowGranted reports whether this location holds the requested escrow, or the counter no longer has room for it.
func (a *Acquisition) escrowGranted(core *Core) (bool, error) {
	state := core.state.Load()
	for i := range a.escrow {
		req := &a.escrow[i]
		collection, ok := state.schema.Identified(req.collection)
		if !ok {
			continue
		}
		record, _, err := core.db.Get(core.keys.Document(nil, collection.Number, req.key))
		if err != nil {
			return false, err
		}
		doc, err := core.decode(record, collection, state)
		if err != nil {
			return false, err
		}
		account := accountOf(doc, collection, req.path)
		held := account.total(core, state.self, req.side)
		if held < req.targetAmount && account.bounds.Headroom(account.Sum, req.side) >= req.targetAmount {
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
		// When a location leaves the fabric, another one, its successor, inherits its escrow. crdt.Pending.Origin is a placeholder for
		// this location in changes that are not committed yet.
		if o = c.promises.owners.successor(o); o == c.p.seen.self || o == crdt.Pending.Origin || n == 0 {
			return
		}
		at := slices.IndexFunc(out, func(h escrowHolder) bool { return h.origin == o })
		if at < 0 {
			at, out = len(out), append(out, escrowHolder{origin: o})
		}
		out[at].amount += n
	}
	// A new counter's escrow all belongs to one location. Rights has each location's gains and losses since then.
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
	constraintCheck // its field p is the transaction being built
	docs            []*escrowDocument
	reserved        []escrowReservation
}

// escrowDocument is a document from whose counters escrow is transferred.
type escrowDocument struct {
	*writing // has the store key (dkey) and the record before the transfer (old)
	doc      *crdt.Document
	ops      []crdt.Op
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
		req := &a.escrow[i]
		if a.requester == self {
			g.reserved = append(g.reserved, escrowReservation{*req, req.targetAmount})
			continue
		}
		collection, ok := g.p.schema.Identified(req.collection)
		if !ok || !slices.Contains(req.donors, self) {
			continue
		}
		d, err := g.document(collection, req.key)
		if err != nil {
			return err
		}
		account := accountOf(d.doc, collection, req.path)
		free := account.remaining(g.Core, self, req.side)
		for i := range g.reserved {
			if g.reserved[i].sameCounter(req) {
				free -= g.reserved[i].amount
			}
		}
		shortfall := req.targetAmount - account.total(g.Core, a.requester, req.side)
		if shortfall <= 0 || free <= 0 || account.bounds.Sides&req.side == 0 {
			continue
		}
		op := crdt.Op{Kind: crdt.OpGive, Path: req.path, Number: min(free, max(shortfall, free/2)), Sides: req.side, To: a.requester}
		// Apply the transfer now, under a placeholder timestamp, so that the next request sees the remaining escrow.
		if _, err := d.doc.Merge(crdt.Pending, nil, op, nil); err != nil {
			return fmt.Errorf("transferring escrow of %s/%s: %w", collection.Name, req.key, err)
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
		// The commit has no timestamp yet. stamps lists the offsets in the record at which the sequencer will write it.
		record, stamps := codec.AppendDocumentPending(nil, d.doc, d.collection.CRDT)
		// Foreign keys can override a document's visibility: a removed document that is still referenced stays visible (retained), and
		// one whose target is gone is hidden (orphaned). The new record keeps that override.
		if codec.RecordRetained(d.old) || codec.RecordOrphaned(d.old) {
			codec.Overrule(record)
		}
		g.p.Puts = append(g.p.Puts, sequencer.Put{Key: d.dkey, Value: record, Stamps: stamps, Guard: guard(d.dkey)})
		// The transfer adds merge metadata to the record. Schedule its compaction, unless the old record was already waiting for one.
		if d.old == nil || codec.RecordSettled(d.old) {
			compactionKey := g.keys.Fold(clock.TimeOf(g.p.wallMs), d.collection.Number, d.key)
			g.p.Puts = append(g.p.Puts, sequencer.Put{Key: compactionKey})
		}
		g.p.Body = d.appendChange(g.p.Body, d.ops)
	}
	return g.p.hashBody()
}

// onlyEscrowTransfers reports whether a log entry does nothing but transfer escrow.
func onlyEscrowTransfers(changes []codec.Change) bool {
	return len(changes) > 0 && !slices.ContainsFunc(changes, func(c codec.Change) bool { return c.Kind != codec.Document || !onlyEscrowOps(c.Ops) })
}

// onlyEscrowOps reports whether the operations only transfer escrow, which leaves the visible document unchanged.
func onlyEscrowOps(ops []crdt.Op) bool {
	return len(ops) > 0 && !slices.ContainsFunc(ops, func(op crdt.Op) bool { return op.Kind != crdt.OpGive })
}
