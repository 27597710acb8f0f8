package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// strongStore begins the transactions of queries at the level strong.
type strongStore struct{ *rowset.Store }

// Begin implements rows.Store.
func (s strongStore) Begin(ctx context.Context) (rows.Transaction, error) {
	t, err := s.BeginTx(ctx, fabric.TxOptions{Strong: true})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// demand is what a read waits for before it opens the state that it shows, besides what Begin has waited for: the request
// asks for it, or else the collection.
type demand struct {
	strong bool           // all that was acknowledged before the request
	homes  []clock.Origin // of the strong documents
	known  clock.Vector   // what was here before the homes were looked up
	whole  bool           // as of the home's snapshot, for documents that have no home
	age    time.Duration  // the most that the copy here may lag behind, 0 for any
	shared bool           // other locations may have become the home of what is read
	what   string         // that is read, for messages
}

// within tells whether a wait for other has met d as well.
func (d *demand) within(other *demand) bool {
	return (!d.strong || other.strong && slices.Equal(d.homes, other.homes) && (other.whole || !d.whole)) &&
		(d.age == 0 || other.age > 0 && other.age <= d.age)
}

// showing waits until this location may show documents of a collection at the level of the request: those with the keys, or
// all when there are none. Every verb that reads documents calls it before it opens the state that it reads.
func (s *Service) showing(ctx context.Context, c *Call, collection string, keys ...string) error {
	if err := caughtUp(ctx, s, c, behind(s, c, collection)); err != nil {
		return err
	}
	if c.level.said && !c.level.strong {
		return nil // Begin has waited
	}
	if c.joined != nil {
		return c.joined.showsKeys(c, collection, keys)
	}
	var met demand
	for {
		in, ok := c.Fabric.Collection(collection)
		if !ok {
			return nil // the read says so
		}
		d, err := c.demands(in, keys)
		if err != nil {
			return err
		}
		if d.within(&met) { // the home may have moved during the wait
			c.newest = c.newest || d.strong
			return nil
		}
		if err := s.meet(ctx, c, &d); err != nil {
			return err
		}
		met = d
	}
}

// demands is what a read of one collection waits for.
func (c *Call) demands(in *fabric.Collection, keys []string) (demand, error) {
	d := demand{what: in.Name}
	l := c.level
	if !l.said {
		l = defaultOf(in, len(keys) > 0)
		d.age, c.stable = l.age, c.stable || l.stable
	}
	switch {
	case !l.strong:
	case onlyHere(in):
		d.strong, d.homes = true, []clock.Origin{c.self()}
	case !in.Promises.Strong():
		return d, Fail(BadParameter, `Selvedge-Consistency: strong; the documents of %s have no home that could say which state is the newest: `+
			`declare the collection "strong", or ask for bounded=500ms or stable`, quote(in.Name))
	case len(keys) == 0 && in.Promises.Home != schema.HomeCollection:
		return d, Fail(BadParameter, `Selvedge-Consistency: strong; each document of %s has a home of its own, so no location can show all of them as of one moment: `+
			`read them by key, declare "strong": {"home": "collection"}, or ask for bounded=500ms or stable`, quote(in.Name))
	default:
		homes, err := c.homesOf(in, keys)
		d.strong, d.shared, d.homes = true, true, homes
		return d, err
	}
	return d, nil
}

// onlyHere says that no other location has a part in what a collection holds.
func onlyHere(in *fabric.Collection) bool { return in.Local && !in.Derived }

// written refuses writes at the level strong to collections that have no home: another location could write at the same time.
func (c *Call) written(collection string) error {
	if err := refuseCopies(c, collection); err != nil || !c.level.strong {
		return err
	}
	if in, ok := c.Fabric.Collection(collection); ok && !in.Promises.Strong() && !in.Local {
		return Fail(BadParameter, `Selvedge-Consistency: strong; %s is not strong, so other locations may write the same documents at the same time: `+
			`declare the collection "strong", or write without the header`, quote(collection))
	}
	return nil
}

// self is the number of this location in the fabric.
func (c *Call) self() clock.Origin {
	self, _ := fabric.Standing(c.Fabric)
	return self
}

// homesOf lists the locations that decide about documents of a strong collection: of some keys, or of all, which then have
// the same. As long as a location may not know that the collection is strong it is none, which stands for every member.
func (c *Call) homesOf(in *fabric.Collection, keys []string) ([]clock.Origin, error) {
	if !in.Active(schema.StrongName) {
		return nil, nil
	}
	if len(keys) == 0 {
		keys = []string{""}
	}
	var out []clock.Origin
	for _, key := range keys {
		home, err := fabric.HomeOf(c.Fabric.Core(), in.Name, key)
		if err != nil || home == 0 { // withdrawn since
			return nil, orNil(err)
		}
		if !slices.Contains(out, home) {
			out = append(out, home)
		}
	}
	slices.Sort(out)
	return out, nil
}

// meet waits for other locations. Rights that have changed meanwhile end the call: what is here now may be from after that.
func (s *Service) meet(ctx context.Context, c *Call, d *demand) error {
	if err := s.awaitDemand(ctx, c, d); err != nil {
		return err
	}
	return s.StillMay(c)
}

// awaitDemand waits until this location has what is demanded.
func (s *Service) awaitDemand(ctx context.Context, c *Call, d *demand) error {
	if d.age > 0 {
		if err := s.catchUp(ctx, c, level{age: d.age}); err != nil {
			return err
		}
	}
	if d.shared {
		if err := fabric.AwaitMembership(ctx, c.Fabric, turnOf(c)); err != nil {
			return AsError(err)
		}
	}
	if !d.strong || len(d.homes) == 1 && d.homes[0] == c.self() {
		return nil
	}
	return awaitHomes(ctx, s, c, d)
}

// Shown refuses to answer a read at the level strong that has shown no strong documents: what it has read may be old.
func (c *Call) Shown() error {
	if !c.level.strong || c.newest || c.Fabric == nil {
		return nil
	}
	return Fail(BadParameter, "Selvedge-Consistency: strong; this request does not read documents at that level: ask for session, bounded=500ms or stable")
}

// shows refuses reads at the level strong in a transaction that did not begin with it.
func (t *transaction) shows(c *Call) error {
	if c.level.strong && !t.newest {
		return Fail(BadParameter, "Selvedge-Consistency: strong; a transaction shows the state of its begin: send the header when it begins, with the collections that it reads")
	}
	c.newest = true
	return nil
}

// began opens the state of a transaction, once this location has what it must show.
func (s *Service) began(ctx context.Context, c *Call, t *transaction, most int) (*rowset.Transaction, error) {
	names := slices.Sorted(maps.Keys(t.reads))
	if t.newest = c.level.strong; t.newest && severalHomes(c, names) {
		return beginGathering(ctx, s, c, t, names, most)
	}
	for q := newQuerying(s, c); ; {
		state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: most, Strong: t.newest})
		if err != nil {
			return nil, AsError(err)
		}
		if err = q.reads(names); err == nil { // homes may have moved until the state was opened
			return state, nil
		}
		_ = state.Close() // nothing was written
		var late *lateError
		if !errors.As(err, &late) {
			return nil, err
		}
		if err := q.meet(ctx, late); err != nil {
			return nil, err
		}
	}
}

// querying finds out what a query reads, and what it has to wait for.
type querying struct {
	service *Service
	behind  []string // materialized queries that lagged when the request came, and that it has not waited for
	call    *Call
	names   []string // collections that it reads
	met     demand
	awaited []string // strong collections that it found while it ran, and whose homes it has waited for
}

// newQuerying must precede the first snapshot: a materialized query that catches up afterwards is still behind in that snapshot.
func newQuerying(s *Service, c *Call) *querying {
	return &querying{service: s, call: c, behind: allBehind(s, c)}
}

// lateError ends a query whose snapshot was opened before it was known what it must show. The query is started again after
// the wait. A stream may notice so late that rows are gone to the caller; then the message counts.
type lateError struct {
	demand
	name  string
	views []string // materialized queries whose rows are behind the session; then there is no demand
	found string   // a strong collection whose homes are to be waited for; then there is no demand
}

func (e *lateError) Error() string {
	return "the query finds only while it runs that it reads " + e.name + ", which is to be newer than its snapshot: name the collection in a FOR, or do not stream the result"
}

// reads is told which collections a query reads.
func (q *querying) reads(names []string) error {
	c := q.call
	var views []string
	for _, name := range q.behind {
		if slices.Contains(names, name) {
			views = append(views, name)
		}
	}
	if len(views) > 0 {
		return &lateError{name: quote(views[0]), views: views}
	}
	if c.level.said && !c.level.strong {
		return nil
	}
	if c.joined != nil {
		return c.joined.shows(c)
	}
	for _, name := range names {
		if !slices.Contains(q.names, name) {
			q.names = append(q.names, name)
		}
	}
	d, err := c.demandsOfAll(q.names)
	if err != nil {
		return err
	}
	late := !d.within(&q.met)
	if !late && d.strong && len(q.names) > 1 {
		if late, err = q.stirred(); err != nil {
			return AsError(err)
		}
	}
	if late {
		return &lateError{demand: d, name: quote(q.names[len(q.names)-1])}
	}
	c.newest = true
	return nil
}

// finds is told of a collection that a query reads while it runs.
func (q *querying) finds(collection string, streamed bool) error {
	if slices.Contains(q.names, collection) {
		return nil
	}
	if streamed && behind(q.service, q.call, collection) == nil {
		q.behind = slices.DeleteFunc(q.behind, func(name string) bool { return name == collection })
	}
	if q.names == nil && q.call.level.strong {
		return q.findsByKey(collection)
	}
	return q.reads([]string{collection})
}

// findsByKey is finds for a query at the level strong whose plan names no collection. It reads single documents, so their homes may
// differ. Collections that are not strong are shown as this location has them.
func (q *querying) findsByKey(collection string) error {
	if q.call.joined != nil {
		return nil
	}
	if slices.Contains(q.behind, collection) {
		return &lateError{name: quote(collection), views: []string{collection}}
	}
	if in, ok := q.call.Fabric.Collection(collection); ok && in.Promises.Strong() && !slices.Contains(q.awaited, collection) {
		return &lateError{name: quote(collection), found: collection}
	}
	return nil
}

// callsReader says whether the text of a query may call a function that reads collections, such as DOCUMENT.
func callsReader(text string) bool {
	text = strings.ToUpper(text)
	return slices.ContainsFunc(query.Functions(), func(f query.Function) bool { return f.Reads && strings.Contains(text, f.Name) })
}

// meet waits for what a query that was started too early has to show.
func (q *querying) meet(ctx context.Context, late *lateError) error {
	if len(late.views) > 0 {
		q.behind = slices.DeleteFunc(q.behind, func(name string) bool { return slices.Contains(late.views, name) })
		return caughtUp(ctx, q.service, q.call, late.views)
	}
	if late.found != "" {
		q.awaited = append(q.awaited, late.found)
		return awaitAllHomes(ctx, q.service, q.call, []string{late.found})
	}
	q.met = late.demand
	return q.service.meet(ctx, q.call, &late.demand)
}

// stirred tells whether the home of one of several collections has moved during the wait. It may be back where it was: then this
// location may have what was written elsewhere in between, and lack what the home wrote to another collection before that.
func (q *querying) stirred() (bool, error) {
	for _, name := range q.names {
		if moved, err := fabric.HomeMoved(q.call.Fabric.Core(), name, q.met.known); moved || err != nil {
			return moved, err
		}
	}
	return false, nil
}

// demandsOfAll is what a read of several collections as of one moment waits for. One location must be able to say what that
// moment is: all strong ones among them have the same home. The others are as that location shows them.
func (c *Call) demandsOfAll(names []string) (demand, error) {
	all := demand{known: fabric.Shown(c.Fabric.Core())}
	for _, name := range names {
		in, ok := c.Fabric.Collection(name)
		if !ok || c.level.strong && !in.Promises.Strong() && !onlyHere(in) {
			all.whole = true
			continue
		}
		d, err := c.demands(in, nil)
		if err != nil {
			return d, err
		}
		if d.strong && all.strong && !slices.Equal(d.homes, all.homes) {
			return d, Fail(BadParameter, "Selvedge-Consistency: strong; %s and %s have different homes, so no location can show both as of one moment: "+
				"read them one after the other, or ask for bounded=500ms or stable", quote(all.what), quote(d.what))
		}
		if d.strong {
			all.strong, all.shared, all.homes, all.what = true, all.shared || d.shared, d.homes, d.what
		}
		if d.age > 0 && (all.age == 0 || d.age < all.age) {
			all.age = d.age
		}
	}
	if c.level.strong && !all.strong && len(names) > 0 {
		return all, Fail(BadParameter, `Selvedge-Consistency: strong; %s is not strong, nor is anything else that is read: declare the collection "strong": {"home": "collection"}, `+
			`or ask for bounded=500ms or stable`, quote(names[0]))
	}
	all.whole = all.whole && all.strong
	return all, nil
}

// run starts a query, after the wait for what it has to show.
func (s *Service) run(ctx context.Context, c *Call, r query.Request) (*query.Execution, error) {
	q := newQuerying(s, c)
	var mu sync.Mutex // of q while the query runs, on several goroutines
	planned := false  // what is read from then on was not known to the plan
	unnamed := false  // the plan names no collection
	r.Reads = func(names []string) error {
		planned, unnamed = true, len(names) == 0
		return q.reads(names)
	}
	if reach := r.Access; reach != nil {
		r.Access = func(collection string, write bool) error {
			err := reach(collection, write)
			if err == nil && write {
				err = c.written(collection)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil || write || !planned {
				return err
			}
			return q.finds(collection, r.Options.Stream)
		}
	}
	for {
		planned = false
		run, err := s.queries.Start(ctx, r)
		if err == nil && unnamed && r.Options.Stream && callsReader(r.Text) {
			if err = run.Prefetch(ctx, QueryBatch); err != nil { // until a row is sent, the query can start again
				_ = run.Close() // it only frees
			}
		}
		var late *lateError
		if !errors.As(err, &late) {
			return run, err
		}
		if err := q.meet(ctx, late); err != nil {
			return nil, err
		}
	}
}
