package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// Unplaced documents are moved once every location has the placement, and so writes no more of them. Each move is an effect: one member
// of the region stores its id with the row, and the row leaves the parent when all members have it. So a repeat neither writes the row
// twice, nor brings it back after its removal.

// placeCall shows nothing of the region but the names of errors: every location has the rows that it brings.
var placeCall = call.Call[placeRequest, []string]{Method: "place-rows.1", From: call.AnyLocation, To: call.Region, Shows: region.HashData,
	Request: call.VerbatimJSON[placeRequest]()}

// placeRequest has a page of rows. The reply has the name of an error for each, or "".
type placeRequest struct {
	Collection string
	Rows       []movedRow
}

// movedRow is a document on its way to a region.
type movedRow struct {
	ID       string // of the move; a hash, because no erasure removes it
	Key      string // in the region
	Document json.RawMessage

	unplacedKey string
}

func moveID(collectionKey string, d fabric.Document) string {
	sum := sha256.Sum256([]byte(collectionKey + " " + d.Key + " " + d.Rev()))
	return hex.EncodeToString(sum[:16])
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
// decision of a user, unless the collection has events: a trigger may have handled the first insert, and would handle the second too.
// It runs in a parent fabric, and acts only at its first member.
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
			if coll.Events {
				left[coll.Key()] = countUnplaced(c.Fabric, coll)
				report(coll.Name, Placing{Left: left[coll.Key()]})
				continue
			}
			attempt, cancel := suspendable.After(ctx, s.realClock, placeTimeout)
			done, err := (&placer{UnplacedRows: UnplacedRows{s, c, coll.Name}}).run(attempt)
			if cancel(); err == nil { // otherwise health goes on reporting the rows, and the next round tries again
				left[coll.Key()] = countUnplaced(c.Fabric, coll)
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

func hasUnplaced(f *fabric.Fabric, coll *fabric.Collection) bool {
	v := f.View()
	defer shut(v)
	has, err := regionschema.HasRows(v, regionschema.UnplacedHolder(f.Schema(), coll))
	return has || err != nil
}

// placer moves the rows of one collection.
type placer struct {
	UnplacedRows
	fallback     string
	addsPrefixes bool // a key may change to fit a collection with prefixed keys
	coll         *fabric.Collection
}

func (p *placer) run(ctx context.Context) (done Placing, _ error) {
	f := p.Call.Fabric
	coll, exists := f.Collection(p.Collection)
	switch {
	case !exists || !hasUnplaced(f, coll):
		return done, nil
	case !coll.HoldsDocuments():
		return done, Fail(Refused, "points and messages have no keys, so a repeated move could double them").
			WithHelp("Read them with GET /collection/NAME/unplaced, write them again, and remove them with DELETE on that route.")
	}
	if err := p.awaitAll(ctx); err != nil {
		return done, err
	}
	if err := f.Require(ctx, feature.Repairs); err != nil {
		return done, AsError(err)
	}
	p.coll = coll
	if err := p.claimFallback(ctx); err != nil {
		return done, err
	}
	for { // a row may refer to a later one
		placed := done.Placed
		done = Placing{Placed: placed}
		if err := p.pass(ctx, &done); err != nil || done.Left == 0 || done.Placed == placed {
			return done, orNil(err)
		}
	}
}

// claimFallback makes the first fallback of a collection its only one. A region knows only the rows that it has taken itself, so a
// concurrent or repeated run with another fallback would write them to a second region.
func (p *placer) claimFallback(ctx context.Context) error {
	f, placement := p.Call.Fabric, p.coll.Placement
	switch {
	case p.fallback == "":
		return nil
	case placement.By == "" && !slices.Contains(placement.Here, p.fallback):
		return Fail(BadParameter, "the placement of %s puts no rows into region %s", quote(p.Collection), p.fallback).WithHelp("Name one of its regions, or none.")
	}
	claim := fallbackClaim(p.coll.Key(), p.fallback)
	err := reserved.Ensure(ctx, f, reserved.Placings)
	if err == nil {
		_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{claim}})
	}
	if err == nil {
		err = p.awaitAll(ctx) // no eviction can lose the claim afterwards
	}
	if err != nil {
		return AsError(err)
	}
	v := f.View()
	defer shut(v)
	d, _, err := v.Get(reserved.Placings, claim.Key)
	if first, _ := value.Lazy(d.Text).Get("region"); err == nil && first.Str() != p.fallback {
		return Fail(Refused, "another request has chosen region %s for the documents that name none, and may have written them there", first.Str()).
			WithHelp("Repeat the request with that region.")
	}
	return orNil(err)
}

// fallbackClaim returns the write that stores the fallback of a collection, unless it has one.
func fallbackClaim(collectionKey, fallback string) fabric.Write {
	sum := sha256.Sum256([]byte(collectionKey))
	claim := fabric.NewWrite(fabric.Insert, reserved.Placings, hex.EncodeToString(sum[:16]), value.Object().With("region", value.String(fallback)))
	claim.IgnoreExisting = true
	return claim
}

// awaitAll waits until all locations have what this one has, and this one has all their writes.
func (p *placer) awaitAll(ctx context.Context) error {
	for _, want := range []replication.Want{{Held: p.Call.Fabric.Seen(), Copies: replication.Everywhere}, {Fresh: true, Now: true}} {
		if err := awaitLocations(ctx, p.Service, p.Call, want); err != nil {
			return Fail(RegionUnreachable, "no row was placed, because a location may still write more: %v", err).
				WithHelp("Repeat the request when all locations answer.")
		}
	}
	return nil
}

// pass tries each row once.
func (p *placer) pass(ctx context.Context, done *Placing) error {
	for after, more := "", true; more; suspendable.Restart(ctx) {
		byRegion, count, size := map[string][]movedRow{}, 0, 0
		v := p.Call.Fabric.View()
		more = false
		err := v.Each(p.Collection, after, false, func(d fabric.Document) bool {
			after = strings.Clone(d.Key)
			if name, row, reason := p.destination(after, value.Lazy(bytes.Clone(d.Text))); reason != "" {
				done.leave(after, reason)
			} else {
				row.ID, row.unplacedKey = moveID(p.coll.Key(), d), after
				byRegion[name] = append(byRegion[name], row)
			}
			count, size = count+1, size+len(d.Text)
			more = count >= placePageRows || size >= placePageBytes
			return !more
		})
		shut(v)
		for _, name := range slices.Sorted(maps.Keys(byRegion)) {
			if err == nil {
				err = p.move(ctx, name, byRegion[name], done)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// destination returns the region of a document and its form there, or else why it has none.
func (p *placer) destination(key string, doc value.Value) (name string, row movedRow, reason string) {
	if blob.HasFiles(doc) {
		return "", row, "it has files: download them from GET /collection/NAME/unplaced/KEY/FILE, and write it again"
	}
	placement := p.coll.Placement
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
		return "", row, err.Error()
	}
	if _, err := p.Service.Scopes.Find(p.Call, name); err != nil || !placement.Includes(name) {
		return "", row, "it names no region of the collection"
	}
	return name, movedRow{Key: key, Document: value.AppendJSON(nil, doc)}, ""
}

// move inserts rows into a region, and removes those that it has taken from the parent.
func (p *placer) move(ctx context.Context, name string, rows []movedRow, done *Placing) error {
	target, err := p.Service.Scopes.Find(p.Call, name)
	if err != nil {
		return err
	}
	if len(target.Locations) == 0 {
		return Fail(RegionUnreachable, "region %s has no locations", name)
	}
	var refusals []string
	p.Call.work.Wait(ctx, func() { // all locations choose this member, because two that both lack an id would both commit
		refusals, err = placeCall.SendAt(ctx, p.Service.Regions, slices.Min(target.Locations), p.Service.Scopes.ref(p.Call, name), placeRequest{p.Collection, rows})
	})
	if err != nil {
		return err
	}
	var removals []fabric.Write
	for i, refusal := range refusals[:min(len(refusals), len(rows))] {
		if refusal != "" {
			done.leave(rows[i].unplacedKey, name+" refuses it with "+refusal)
		} else {
			removals = append(removals, fabric.NewWrite(fabric.Expel, p.Collection, rows[i].unplacedKey, value.Null()))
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
func (s *Scopes) servePlacing(ctx context.Context, in call.Inbound, r placeRequest) ([]string, error) {
	f, refusals := in.Fabric, make([]string, len(r.Rows))
	if coll, ok := f.Collection(r.Collection); !ok || coll.Placement == nil {
		return nil, Fail(RegionUnreachable, "region %s does not have %s yet", in.Region, quote(r.Collection))
	}
	err := reserved.Ensure(ctx, f, reserved.PlacedRows)
	if err == nil {
		err = takeRows(ctx, f, r.Collection, r.Rows, refusals)
	}
	if err == nil {
		err = s.service.planet.Await(ctx, in.Tenant, in.FabricName(), replication.Want{Held: f.Seen(), Copies: replication.Everywhere})
		if err != nil {
			err = Fail(RegionUnreachable, "not all members of region %s have the rows yet: %v", in.Region, err)
		}
	}
	return refusals, orNil(err)
}

// takeRows commits rows with the ids of their moves. It halves a refused page until it finds the rows that are the cause.
func takeRows(ctx context.Context, f *fabric.Fabric, collection string, rows []movedRow, refusals []string) error {
	var writes []fabric.Write
	for _, row := range rows {
		writes = append(writes, fabric.NewWrite(fabric.Insert, reserved.PlacedRows, row.ID, value.Object()),
			fabric.NewWrite(fabric.Insert, collection, row.Key, value.Lazy(row.Document)))
	}
	_, err := f.Commit(ctx, fabric.Transaction{Writes: writes})
	if err == nil {
		return nil
	}
	switch refusal, half := AsError(err), len(rows)/2; {
	case refusal.Undecided() || refusal.InDoubt || ctx.Err() != nil: // its message could quote a row of the region
		return Fail(RegionUnreachable, "region %s could not take a row: %s", f.Scope.Region, refusal.Code)
	case half > 0:
		if err := takeRows(ctx, f, collection, rows[:half], refusals[:half]); err != nil {
			return err
		}
		return takeRows(ctx, f, collection, rows[half:], refusals[half:])
	case !hasTaken(f, collection, rows[0]):
		refusals[0] = string(refusal.Code)
	}
	return nil
}

// hasTaken reports whether a region has taken a row before, or has got an equal one from a client.
func hasTaken(f *fabric.Fabric, collection string, row movedRow) bool {
	v := f.View()
	defer shut(v)
	_, taken, _ := v.Get(reserved.PlacedRows, row.ID) // after a failure of the store, the row stays unplaced
	stored, found, _ := v.Get(collection, row.Key)
	return taken || found && value.Equal(value.Lazy(stored.Text), value.Lazy(row.Document))
}
