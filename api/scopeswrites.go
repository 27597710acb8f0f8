package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A query whose text does not tell the region of its writes begins in the parent, and begins again in the region of its first placed write.

// findsScope reports whether the call has named no region, and its writes may have to continue in one.
func (c *Call) findsScope() bool {
	return c.readsAllScopes() && (c.Fabric.Scope.Region != "" || c.Fabric.Schema().HasPlaced())
}

// checksScopeByRow reports whether checkWrite decides about a query's writes to a collection.
func (c *Call) checksScopeByRow(collection string) bool {
	parent := parentOf(c.Fabric)
	if parent == nil || !c.findsScope() {
		return false
	}
	coll, ok := parent.Collection(collection)
	return ok && coll.Placement != nil
}

// checkWrite implements query.Request.CheckWrite. The refusal of a row of another scope names its region.
func (q regionQueries) checkWrite(w *rows.Write) (fatal bool, err error) {
	c, p := q.call, w.Collection.Placement
	here := c.Fabric.Scope.Region
	if w.Op == rows.Insert && w.Collection.Stream {
		w = &rows.Write{Op: rows.Insert, Collection: w.Collection, Document: value.Object(value.Member{Name: region.KeyField, Value: value.String(w.Key)})}
	}
	if name, err := p.Target(w.Key, w.Document); here != "" && p.Includes(here) && (err != nil || cmp.Or(name, here) == here) {
		return false, nil // the region reports a malformed row
	}
	target, err := q.service.Scopes.regionOfWrite(c, w)
	if err != nil || target == here {
		return false, err
	}
	e := Fail(WrongScope, "a transaction writes one region, or only global collections, but this one writes %s and region %s", describeScope(here), target).
		WithHelp("Write each region with a query of its own, for example with a FILTER on the placing field, or use POST /query/batched.")
	if e.Region = target; c.joined != nil {
		c.joined.noteQueryWrite(e)
		if here == "" {
			c.joined.wanted = cmp.Or(c.joined.wanted, target)
		}
	} else if here == "" {
		q.service.found.put(c, c.Idempotency, target)
	}
	return true, e
}

// startRedirected runs a query in the region of its first write. Its commit does not validate what it has read in other regions, so it
// looks for two signs of a concurrent writer there, after which a query on a plain collection would run again.
func (q regionQueries) startRedirected(ctx context.Context, u *scopequery.Union, request query.Request) (*query.Execution, error) {
	request.CheckWrite = func(w *rows.Write) (fatal bool, err error) {
		fatal, err = q.checkWrite(w)
		u.Writes = u.Writes || err == nil
		return fatal, err
	}
	run, err := q.startOver(ctx, u, request)
	if (hasCode(err, UniqueViolated) || hasCode(err, DuplicateKey)) && u.Crossed() { // an UPSERT now finds the row that has the value
		run, err = q.startOver(ctx, u, request)
	}
	if hasCode(err, WrongScope) && AsError(err).Region != "" && !u.Writes {
		e := Fail(WriteConflict, "nothing was written, because the first row that the query writes is now in region %s", AsError(err).Region)
		e.Region = AsError(err).Region
		return nil, e.WithHelp("Repeat the request.")
	}
	return run, err
}

// NextRedirect returns the region in which a redirected request has to begin again after an error, or "".
func NextRedirect(e *Error) string {
	if e.Code != WriteConflict {
		return ""
	}
	return e.Region
}

// hasReplyCall asks whether a region has committed a request, by the key of its record.
const hasReplyCall RegionCall[string, bool] = "has-reply.1"

func serveHasReply(_ context.Context, c *Call, key string) (bool, error) {
	_, found, err := c.Fabric.Repeated(key)
	return found, orNil(err)
}

// replySearchTimeout is how long a keyed query waits for a region that it may not need.
const replySearchTimeout = 2 * time.Second

// findFirstAttempt returns the region that has committed the query under its idempotency key, or "". The rows cannot tell, because that
// attempt has changed them. Each region that it may have written must answer, unless every attempt chooses the same one.
func (q regionQueries) findFirstAttempt(ctx context.Context, route *scopequery.Route) (string, error) {
	c := q.call
	if c.Idempotency == "" || !c.findsScope() {
		return "", nil
	}
	caller, key := q.service.Scopes.Caller(c), NewReplyKey(c, queryReplies, "").recordKey()
	caller.caller.Consistency, caller.copies = "", 0 // the query meets them where it runs
	names, _, _ := caller.Regions(nil)               // the query reports the error
	names = slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(route.Written, func(in *rows.Collection) bool { return in.Placement != nil && in.Placement.Includes(name) })
	})
	limited, cancel := context.WithTimeout(ctx, replySearchTimeout)
	defer cancel()
	var found []bool
	var failures []error
	c.work.Wait(ctx, func() {
		found, failures = regionfeed.Each(names, func(name string) (bool, error) {
			if slices.Contains(route.OtherTargets, name) {
				return hasReplyCall.Call(ctx, caller, name, key)
			}
			has, _ := hasReplyCall.Call(limited, caller, name, key) // a region that is cut off must not stop the writes of the others
			return has, nil
		})
	})
	if i := slices.Index(found, true); i >= 0 {
		return names[i], nil
	}
	if err := cmp.Or(failures...); err != nil {
		e := *AsError(err)
		e.InDoubt = false // this attempt has written nothing
		return "", &e
	}
	return "", nil
}

// awaitOtherShards makes a call in a shard wait for its session in the shards that a new key is checked against. An empty collection
// stands for any.
func (s *Scopes) awaitOtherShards(ctx context.Context, c *Call, collection string) error {
	if _, isShard := region.CutShard(c.Fabric.Scope.Region); !isShard || c.token == "" {
		return nil
	}
	var candidates []*fabric.Collection
	if coll, ok := c.Fabric.Collection(collection); ok {
		candidates = append(candidates, coll)
	} else {
		candidates = c.Fabric.Schema().All()
	}
	i := slices.IndexFunc(candidates, (*fabric.Collection).SharesBareKeys)
	if i < 0 {
		return nil
	}
	all, err := s.list(c.Tenant, c.FabricName)
	if err == nil {
		_, err = scopeLogs{s.service, c}.awaitSession(ctx, slices.DeleteFunc(slices.Clone(all), func(info regional.Info) bool {
			return info.Name == c.Fabric.Scope.Region || !candidates[i].Placement.Includes(info.Name)
		}))
	}
	return err
}

func describeScope(name string) string {
	if name == "" {
		return "global collections"
	}
	return "region " + name
}

func (s *Scopes) regionOfWrite(c *Call, w *rows.Write) (string, error) {
	resolver, p := s.Resolver(s.Parent(c)), w.Collection.Placement
	switch {
	case w.Collection.Series != nil || w.Collection.Stream:
		placing, _ := w.Document.Get(p.Field())
		return resolver.OfValue(p, placing)
	case w.Op == rows.Update, w.Op == rows.Replace, w.Op == rows.Remove:
		return resolver.OfExistingRow(p, w.Key)
	}
	return resolver.OfNewRow(p, w.Key, w.Document)
}

// Confine makes the scans of the transaction's queries see only its own region of some collections, until restore is called.
// With byKey that also holds for reads by key.
func (t TxScopes) Confine(collections []string, byKey bool) (restore func()) {
	j := t.call.joined
	j.confined, j.confinesKeys = collections, byKey
	return func() { j.confined = nil }
}

// configure adapts the union through which the transaction reads other scopes.
func (j *joined) configure(u *scopequery.Union) {
	if j.succession != nil && j.scope.Region == "" {
		u.Observe = j.succession.reads.Observe
	}
	if j.confinesKeys || j.confined == nil {
		u.OwnOnly = j.confined
		return
	}
	u.Scanned = map[string][]string{}
	for _, name := range j.confined {
		u.Scanned[name] = []string{u.Own}
	}
}
