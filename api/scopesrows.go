package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// The verbs for single documents and edges read other scopes through the union that queries use.

// readUnion passes a snapshot of all scopes to read, with the rights of the call.
func (s *Scopes) readUnion(ctx context.Context, c *Call, collection string, read func(rows.Snapshot, *rows.Collection) error) error {
	return readStore(ctx, s.UnionStore(c, guard.Store(s.service.states.of(c).store, c.Rights)), collection, read)
}

func readStore(ctx context.Context, store rows.Store, collection string, read func(rows.Snapshot, *rows.Collection) error) error {
	all, err := store.Snapshot(ctx)
	if err != nil {
		return AsError(err)
	}
	defer func() { _ = all.Close() }() // it was only read
	in, ok := all.Collection(collection)
	if !ok {
		return Fail(CollectionNotFound, "%s", quote(collection))
	}
	return orNil(cmp.Or(read(all, in), all.Settle(ctx)))
}

// findRow reads a row by either form of its key.
func findRow(all rows.Reader, in *rows.Collection, key string) (row rows.Row, found bool, err error) {
	for _, whole := range in.Placement.WholeKeys(key) {
		switch next, exists, err := all.Get(in, whole); {
		case err != nil:
			return row, false, err
		case exists && found:
			return row, false, Fail(BadKey, "several shards of %s have a document with the key %s", quote(in.Name), quote(key)).
				WithHelp("Use the whole key, which begins with the shard.")
		case exists:
			row, found = next, true
		}
	}
	return row, found, nil
}

// readTaken reads the document whose key an insert has found taken. That may be in another shard.
func (s *Scopes) readTaken(ctx context.Context, c *Call, w *fabric.Write) (Document, error) {
	doc, missing := s.service.Read(ctx, c, w.Collection, w.Key)
	if coll, ok := c.Fabric.Collection(w.Collection); !ok || !coll.SharesBareKeys() || !hasCode(missing, DocumentNotFound) {
		return doc, missing
	}
	err := s.readUnion(ctx, c, w.Collection, func(all rows.Snapshot, in *rows.Collection) error {
		row, found, err := findRow(all, in, region.BareKey(w.Key))
		if !found {
			return cmp.Or(err, missing)
		}
		doc = documentOf(in.Name, &row)
		return nil
	})
	return doc, err
}

// shardSearch finds the shards of bare keys for one request in the parent, where a field chooses the shard. It must be closed.
type shardSearch struct {
	scopes      *Scopes
	ctx         context.Context
	call        *Call
	idempotency string
	split       bool          // its repeats run in the parent's replica set, which gets foundRegions with the Carryover
	all         rows.Snapshot // nil until it is needed
}

// newShardSearch searches with the session and the consistency level of the request.
func (s *Scopes) newShardSearch(ctx context.Context, r *Request) *shardSearch {
	c, e := r.Call, r.Envelope
	// The reader of a public file has no roles from which another location could derive its rights, like a function without roles.
	return &shardSearch{scopes: s, ctx: ctx, idempotency: e.Idempotency, split: r.scope.split, call: &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant,
		FabricName: c.FabricName, Fabric: c.Fabric, forwarded: c.forwarded, via: c.via, token: e.Session, consistency: e.Consistency, InFunction: c.publicFilesOf != ""}}
}

// shardOf returns the shard that has a row which the caller sees, or "".
func (f *shardSearch) shardOf(collection, key string) (name string, err error) {
	s, c, memo := f.scopes.service, f.call, ""
	if f.idempotency != "" {
		memo = f.idempotency + "\x00" + collection + "/" + key
	}
	if name = s.found.get(c, memo); name != "" || c.may(collection, policy.Read) != nil {
		return name, nil
	}
	if f.all == nil {
		if f.all, err = f.scopes.UnionStore(c, guard.Store(s.states.of(c).store, c.Rights)).Snapshot(f.ctx); err != nil {
			return "", AsError(err)
		}
	}
	in, ok := f.all.Collection(collection)
	if !ok {
		return "", nil
	}
	row, found, err := findRow(f.all, in, key)
	if found {
		name, _ = region.OfKey(string(row.Key))
		s.found.put(c, memo, name)
	} else if err == nil && memo != "" && !f.split && s.Sets.Several() {
		name = s.Sets.foundShard(f.ctx, c, memo)
	}
	return name, orNil(err)
}

func (f *shardSearch) close() {
	if f != nil && f.all != nil {
		_ = f.all.Close() // it was only read
	}
}

// searchShards lets a resolver search for bare keys, until the result is called.
func (s *Scopes) searchShards(r *Request, resolver *regional.Resolver) (done func()) {
	var search *shardSearch
	resolver.Search = func(collection, key string) (string, error) {
		if search == nil {
			search = s.newShardSearch(r.context(), r)
		}
		return search.shardOf(collection, key)
	}
	return func() { search.close() }
}

// SearchShards lets RegionOfKey search for bare keys, until the result is called.
func (p *PlacedRows) SearchShards(r *Request) (done func()) {
	return p.scopes.searchShards(r, &p.resolver)
}

// WholeKey returns the stored form of a key.
func (p *PlacedRows) WholeKey(key string) (string, error) {
	if p.Keyless || !p.Placement.IsBare(key) {
		return key, nil
	}
	if p.Placement.ShardBy == region.KeyField {
		return regional.StoredKey(p.Placement, key), nil
	}
	name, err := p.resolver.Search(p.Name, key)
	if name == "" && err == nil {
		err = Fail(BadKey, "no document has the key %s, so its place among the shards is unknown", quote(key)).WithHelp("Use the whole key, which begins with the shard.")
	}
	return name + ":" + key, err
}

// otherScopes lets one request of a transaction read the placed rows outside its scope.
type otherScopes struct {
	scopes     *Scopes
	ctx        context.Context
	call       *Call
	onlyShards bool            // code could store what it reads, which the policies of regions may forbid
	all        *union.Snapshot // nil until it is needed
}

// SpanShards lets the transaction read rows of all shards, unless the call has named a region, until the result is called.
func (t TxScopes) SpanShards(ctx context.Context) (release func()) {
	j := t.call.joined
	if t.call.findsScope() {
		j.others = &otherScopes{scopes: &t.service.Scopes, ctx: ctx, call: t.call, onlyShards: true}
	}
	return j.releaseScopes
}

// spans reports whether the transaction reads a collection in all its regions.
func (j *joined) spans(collection string) bool {
	if j.others == nil {
		return false
	}
	in, ok := j.state.Collection(collection)
	return ok && in.Placement != nil && (in.Placement.Shards > 0 || !j.others.onlyShards)
}

// rowsOf returns the state in which the transaction reads a collection.
func (j *joined) rowsOf(collection string) rows.Snapshot {
	if !j.spans(collection) {
		return j.view()
	}
	o := j.others
	if o.all == nil {
		o.all = o.scopes.Union(o.ctx, o.call, j.view())
	}
	return o.all
}

// settleScopes adds the other scopes that the request has read to its session.
func (j *joined) settleScopes() error {
	if j == nil || j.others == nil || j.others.all == nil {
		return nil
	}
	return orNil(j.others.all.Settle(j.others.ctx))
}

func (j *joined) releaseScopes() {
	if j.others != nil && j.others.all != nil {
		j.others.all.Release()
	}
	j.others = nil
}

// row reads a row by either form of its key.
func (j *joined) row(in *rows.Collection, key string) (rows.Row, bool, error) {
	if in.Placement == nil {
		return j.view().Get(in, key)
	}
	if name, _ := region.OfKey(key); !j.spans(in.Name) || name != "" && name == j.scope.Region {
		if err := checkReadKey(j.scope, j.rights, j.state.Tx().View(), in.Name, key); err != nil {
			return rows.Row{}, false, err
		}
	}
	return findRow(j.rowsOf(in.Name), in, key)
}

// keysOf returns the conversion of the keys that the call reads. A transaction that spans the shards searches for them itself.
func (c *Call) keysOf(collection string) regional.Keys {
	if c.joined != nil && c.joined.spans(collection) {
		return regional.Keys{}
	}
	return regional.KeysOf(c.Fabric, collection)
}

// checkRegionOf refuses the write of a placed row of another scope. In the parent it notes that region.
func (j *joined) checkRegionOf(w *fabric.Write) error {
	if !j.spans(w.Collection) || j.doomed != "" {
		return nil
	}
	o := j.others
	if err := cmp.Or(o.call.may(w.Collection, policy.Write), j.allows(w.Collection, true)); err != nil {
		return err
	}
	in, _ := j.state.Collection(w.Collection)
	row := rows.Write{Op: rows.Insert, Collection: in, Key: w.Key, Document: w.Document}
	if w.Op == fabric.Update || w.Op == fabric.Replace || w.Op == fabric.Remove {
		row.Op = rows.Update
		if field := in.Placement.ShardBy; field != "" && field != region.KeyField && o.call.may(in.Name, policy.Read) == nil {
			stored, found, err := j.row(in, w.Key)
			if name, _ := region.OfKey(w.Key); !found && err == nil && name != "" && name == j.scope.Region { // prepare has guessed this shard
				stored, found, err = j.row(in, region.BareKey(w.Key))
			}
			if !found {
				return cmp.Or[error](orNil(err), Fail(DocumentNotFound, "%s", quote(w.Collection+"/"+w.Key)))
			}
			row.Key = string(stored.Key)
		}
	}
	_, err := regionQueries{o.scopes.service, o.call}.checkWrite(&row)
	return err
}

// vertexForms returns the ids by which edges may name a vertex.
func vertexForms(f *fabric.Fabric, vertex string) []string {
	name, key, _ := strings.Cut(vertex, "/")
	if f = parentOf(f); f == nil {
		return []string{vertex}
	}
	coll, ok := f.Collection(name)
	if !ok || coll.Placement == nil || coll.Placement.Shards == 0 {
		return []string{vertex}
	}
	ids := coll.Placement.WholeKeys(key)
	for i := range ids {
		ids[i] = name + "/" + ids[i]
	}
	return append(ids, region.BareKey(ids[0]))
}

// edgesIn returns the edges of a vertex, and an edge from the vertex to itself once.
func edgesIn(state rows.Snapshot, in *rows.Collection, ids []string, direction string, limit int) (out []Document, err error) {
	seen := map[string]bool{}
	visit := func(r *rows.Row) (bool, error) {
		if !seen[string(r.Key)] {
			seen[string(r.Key)] = true
			out = append(out, documentOf(in.Name, r))
		}
		return len(out) < limit, nil
	}
	for _, side := range []string{"out", "in"} {
		for _, id := range ids {
			if err == nil && len(out) < limit && (direction == side || direction == "any") {
				err = adjacent(state, in, id, side, visit)
			}
		}
	}
	return out, err
}

// spreadEdges is Edges in the parent for a placed collection.
func (s *Scopes) spreadEdges(ctx context.Context, c *Call, collection string, ids []string, direction string) (edges []Document, err error) {
	err = s.readUnion(ctx, c, collection, func(all rows.Snapshot, in *rows.Collection) (err error) {
		edges, err = edgesIn(all, in, ids, direction, s.service.limits.Items)
		return err
	})
	c.saw(c.Fabric.Seen())
	return edges, err
}

// checkNoEdgesElsewhere refuses to remove a vertex that has edges, visible or not, outside the scope of the call.
func (s *Scopes) checkNoEdgesElsewhere(ctx context.Context, c *Call, collection string, ids []string) error {
	unrestricted := &Call{Identity: c.Identity, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric, InFunction: true, via: c.via, token: c.token}
	u := regionQueries{s.service, unrestricted}.union()
	if name := c.Fabric.Scope.Region; name != "" {
		own, err := s.Find(c, name)
		if err != nil {
			return err
		}
		u.Scanned = map[string][]string{collection: nil}
		var unreadable []string
		for _, info := range u.Regions {
			if info.Member || info.Releases(region.RowData) && own.Releases(region.RowData) {
				u.Scanned[collection] = append(u.Scanned[collection], info.Name)
			} else {
				unreadable = append(unreadable, info.Name)
			}
		}
		if err := s.probeEdges(ctx, c, own, unreadable, edgeProbe{Collection: collection, IDs: ids}); err != nil {
			return err
		}
	}
	store := union.Store{Own: s.service.states.of(c).store, Extend: u.Extend}
	return readStore(ctx, store, collection, func(all rows.Snapshot, in *rows.Collection) error {
		own := c.Fabric.Scope.Region + ":"
		refuse := func(r *rows.Row) (bool, error) {
			if in.Placement != nil && strings.HasPrefix(string(r.Key), own) {
				return true, nil
			}
			return false, edgesElsewhereError()
		}
		for _, id := range ids {
			if err := cmp.Or(adjacent(all, in, id, "out", refuse), adjacent(all, in, id, "in", refuse)); err != nil {
				return err
			}
		}
		return nil
	})
}

// resolveKey returns the region of the request's key, to which it adds a missing shard.
func (s scopeRouter) resolveKey(resolver regional.Resolver, p *region.Placement) (string, error) {
	t := &s.request.Target
	if t.Key = regional.StoredKey(p, t.Key); !p.IsBare(t.Key) {
		return resolver.OfExistingRow(p, t.Key)
	}
	searching := resolver
	defer s.searchShards(s.request, &searching)()
	name, err := searching.OfKey(t.Collection, p, t.Key)
	if err == nil {
		t.Key = name + ":" + t.Key
	}
	return name, err
}

// checkMessageRegion is checkRegionOf for a message. j may be nil.
func (j *joined) checkMessageRegion(stream, key string) error {
	if j == nil || !j.spans(stream) {
		return nil
	}
	in, _ := j.state.Collection(stream)
	_, err := regionQueries{j.others.scopes.service, j.others.call}.checkWrite(&rows.Write{Op: rows.Insert, Collection: in, Key: key})
	return err
}

// derivedStreamSuffixes end the names of the streams that subscriptions, functions and pipelines create in their own scope.
var derivedStreamSuffixes = []string{deadLetterSuffix, "-faults", "-requests", "-schedule", "-timers", "-log", "-http", "-inbox", "-outbox"}

// mayHaveRegionalTwin reports whether a region may have a stream of its own with the name of a global one.
func mayHaveRegionalTwin(parent *fabric.Fabric, name string) bool {
	coll, ok := parent.Collection(name)
	return ok && coll.Stream != nil && slices.ContainsFunc(derivedStreamSuffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}
