package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// Unplaced documents are moved once every location has the placement, and so writes no more of them. Each is inserted into its region,
// and leaves the parent when all members there have it. A repeat finds the rows that it has inserted by their content.

// placeCall shows nothing of the region but the names of errors: every location has the rows that it brings.
var placeCall = call.Call[placeRequest, []string]{Method: "place-rows.1", From: call.AnyLocation, To: call.Region, Shows: region.HashData,
	Request: call.VerbatimJSON[placeRequest]()}

// placeRequest has documents with whole keys. The reply has the name of an error for each, or "".
type placeRequest struct {
	Collection string
	Rows       []json.RawMessage
}

const (
	placePageRows, placePageBytes = 500, 1 << 20
	maxLeftRows                   = 20 // that a Placing explains

	// Sharded collections are checked for unplaced rows at this interval, and an attempt that makes no progress ends after placeTimeout.
	placeInterval, placeTimeout = 3 * time.Second, time.Minute
)

// Placing is the outcome of moving the unplaced rows of a collection.
type Placing struct {
	Placed, Left int64
	Reasons      []string // why the first rows are left, each with its key
}

func (p *Placing) leave(key, reason string) {
	if p.Left++; len(p.Reasons) < maxLeftRows {
		p.Reasons = append(p.Reasons, key+": "+reason)
	}
}

// Place moves the documents to their regions. Those that name none go to the fallback, unless that is empty.
func (u UnplacedRows) Place(ctx context.Context, fallback string) (Placing, error) {
	if possible, err := u.canExist(); err != nil || !possible {
		return Placing{}, err
	}
	if err := requireUnrestricted(u.Call, u.Collection); err != nil {
		return Placing{}, err
	}
	if fallback != "" {
		if _, err := (Regions{u.Service, u.Call}).Get(fallback); err != nil {
			return Placing{}, err
		}
	}
	return (&placer{UnplacedRows: u, fallback: fallback, addsPrefixes: true}).run(ctx)
}

// PlaceShardedRows moves the unplaced documents of sharded collections until ctx ends. Their keys keep their meaning, so that needs no
// decision of a user. It runs in a parent fabric, and acts only at its first member.
func PlaceShardedRows(ctx context.Context, s *Service, c *Call, report func(collection string, p Placing)) {
	changed := make(chan struct{}, 1)
	defer c.Fabric.Observers().Watch(fabric.ReservationsCollection, changed)() // any change of the schema signals it
	left := map[string]int64{}
	for env.Sleep(ctx, s.realClock, placeInterval) == nil {
		if !c.Fabric.Schema().HasPlaced() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if self, members := c.Fabric.Membership(); len(members.Counted()) == 0 || members.Counted()[0].Origin != self {
			continue
		}
		for _, coll := range c.Fabric.Schema().All() {
			if !coll.DefinitionOnly() || coll.Placement.ShardBy == "" || !coll.HoldsDocuments() || countUnplaced(c.Fabric, coll) == left[coll.Key()] {
				continue
			}
			attempt, cancel := suspendable.After(ctx, s.realClock, placeTimeout)
			done, err := (&placer{UnplacedRows: UnplacedRows{s, c, coll.Name}}).run(attempt)
			if cancel(); err == nil { // otherwise health goes on reporting the rows, and the next round tries again
				left[coll.Key()] = done.Left
				report(coll.Name, done)
			}
		}
	}
}

func countUnplaced(f *fabric.Fabric, coll *fabric.Collection) int64 {
	v := f.View()
	defer shut(v)
	n, _ := v.Estimate(coll) // a failure of the store is reported elsewhere
	return n
}

// placer moves the rows of one collection.
type placer struct {
	UnplacedRows
	fallback     string
	addsPrefixes bool // a key may change to fit a collection with prefixed keys
	placement    *region.Placement
}

func (p *placer) run(ctx context.Context) (done Placing, _ error) {
	f := p.Call.Fabric
	coll, exists := f.Collection(p.Collection)
	switch {
	case !exists || countUnplaced(f, coll) == 0:
		return done, nil
	case !coll.HoldsDocuments():
		return done, Fail(Refused, "points and messages have no keys, so a repeated move could double them").
			WithHelp("Read them with GET /collection/NAME/unplaced, write them again, and remove them with DELETE on that route.")
	}
	for _, want := range []replication.Want{{Held: f.Seen(), Copies: replication.Everywhere}, {Fresh: true, Now: true}} {
		if err := awaitLocations(ctx, p.Service, p.Call, want); err != nil {
			return done, Fail(RegionUnreachable, "no row was placed, because a location may still write more: %v", err).
				WithHelp("Repeat the request when all locations answer.")
		}
	}
	p.placement = coll.Placement
	for { // a row may refer to a later one
		placed := done.Placed
		done = Placing{Placed: placed}
		if err := p.pass(ctx, &done); err != nil || done.Left == 0 || done.Placed == placed {
			return done, orNil(err)
		}
	}
}

// pass tries each row once.
func (p *placer) pass(ctx context.Context, done *Placing) error {
	for after, more := "", true; more; suspendable.Restart(ctx) {
		keys, rows, count, size := map[string][]string{}, map[string][]json.RawMessage{}, 0, 0
		v := p.Call.Fabric.View()
		more = false
		err := v.Each(p.Collection, after, false, func(d fabric.Document) bool {
			after = strings.Clone(d.Key)
			if name, row, reason := p.destination(after, value.Lazy(bytes.Clone(d.Text))); reason != "" {
				done.leave(after, reason)
			} else {
				keys[name], rows[name] = append(keys[name], after), append(rows[name], value.AppendJSON(nil, row))
			}
			count, size = count+1, size+len(d.Text)
			more = count >= placePageRows || size >= placePageBytes
			return !more
		})
		shut(v)
		for name := range keys {
			if err == nil {
				err = p.move(ctx, name, keys[name], rows[name], done)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// destination returns the region of a document, and the document with its key there, or else why it has none.
func (p *placer) destination(key string, doc value.Value) (name string, row value.Value, reason string) {
	if _, has := doc.Get(blob.Member); has {
		return "", doc, "it has files"
	}
	placement := p.placement
	if placing, _ := doc.Get(placement.By); placement.By != "" && placement.By != region.KeyField && placing.IsNull() && p.fallback != "" {
		doc = doc.With(placement.By, value.String(p.fallback))
	}
	name, err := placement.Target(key, doc)
	if name == "" && (placement.Field() == "" || placement.By == region.KeyField) {
		if name, err = p.fallback, nil; len(placement.Here) == 1 {
			name = cmp.Or(name, placement.Here[0])
		}
	}
	if p.addsPrefixes {
		key = placement.WithPrefix(key, doc)
	}
	if err == nil {
		key, err = placement.Key(name, key, doc)
	}
	if err == nil {
		err = placement.CheckDocument(key, doc)
	}
	if err != nil {
		return "", doc, err.Error()
	}
	if _, err := p.Service.Scopes.Find(p.Call, name); err != nil {
		return "", doc, "it names no region of the fabric"
	}
	return name, doc.With(region.KeyField, value.String(key)), ""
}

// move inserts rows into a region, and removes those that it has taken from the parent.
func (p *placer) move(ctx context.Context, name string, keys []string, rows []json.RawMessage, done *Placing) (err error) {
	var refusals []string
	p.Call.work.Wait(ctx, func() {
		refusals, err = placeCall.Send(ctx, p.Service.Regions, p.Service.Scopes.ref(p.Call, name), placeRequest{p.Collection, rows})
	})
	if err != nil {
		return err
	}
	var removals []fabric.Write
	for i, refusal := range refusals[:min(len(refusals), len(keys))] {
		if refusal != "" {
			done.leave(keys[i], name+" refuses it with "+refusal)
		} else {
			removals = append(removals, fabric.NewWrite(fabric.Expel, p.Collection, keys[i], value.Null()))
		}
	}
	if len(removals) > 0 {
		if _, err = p.Call.Fabric.Commit(ctx, fabric.Transaction{Writes: removals}); err == nil {
			done.Placed += int64(len(removals))
		}
	}
	return err
}

// servePlacing answers placeCall. The sender has checked that its caller administers the collection.
func (s *Scopes) servePlacing(ctx context.Context, in call.Inbound, r placeRequest) (refusals []string, _ error) {
	c := &Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}
	docs := make([]value.Value, len(r.Rows))
	for i, text := range r.Rows {
		docs[i] = value.Lazy(text)
	}
	items, err := s.service.WriteMany(ctx, c, OpInsert, r.Collection, docs, new(DefaultWriteOptions()))
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(items, func(item Item) bool { return item.Err != nil && item.Err.Undecided() }); i >= 0 {
		return nil, Fail(RegionUnreachable, "region %s could not take a row: %s", in.Region, items[i].Err.Code)
	}
	v := in.Fabric.View()
	defer shut(v)
	refusals = make([]string, len(items))
	for i, item := range items {
		if item.Err == nil {
			continue
		}
		key, _ := docs[i].Get(region.KeyField)
		if stored, found, _ := v.Get(r.Collection, key.Str()); !found || !value.Equal(value.Lazy(stored.Text), docs[i].Without(region.KeyField)) {
			refusals[i] = string(item.Err.Code)
		}
	}
	return refusals, orNil(awaitLocations(ctx, s.service, c, replication.Want{Held: in.Fabric.Seen(), Copies: replication.Everywhere}))
}
