package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/replicaquery"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// QueryRequest is one query. A BatchSize of zero is QueryBatch, a TTL of zero QueryTTL.
type QueryRequest struct {
	Text      string
	Bind      value.Value // an object, or null
	BatchSize int
	TTL       time.Duration
	// Retry keeps the last batch, so that a caller who did not get it can ask for it again.
	Retry    bool
	ReadOnly bool // a query that writes is refused
	Options  QueryOptions
	Unknown  []string           // options that nothing reads: Explain warns of them
	worker   string             // the query worker whose text this is
	ownBind  value.Value        // of a query worker: Bind without its defaults
	member   *scopequery.Member // set for a regional part
	export   bool
	scanned  map[string][]string // in a transaction: see scopequery.Route
	part     *query.Part         // set for a batch of a batched query

	skipsBuildWait bool // a search fails at once if its index is being built
	tiesByKey      bool // see plan.Config.TiesByKey
}

// QueryOptions are the options of a query.
type QueryOptions = query.Options

// The parts of a Batch.
type (
	QueryWarning     = query.Warning
	QueryProfile     = query.Profile
	QueryPhase       = query.Phase
	QueryNodeProfile = query.NodeProfile
)

// Defaults of queries.
const (
	QueryBatch = 100
	QueryTTL   = 30 * time.Second
)

// QueryTimeout is Timeout for requests that run queries, which have more time when they do not say.
func (s *Service) QueryTimeout(text string) (time.Duration, error) {
	if text == "" {
		return s.limits.Cursors.Time, nil
	}
	return deadline(text, s.limits.Cursors.TimeMost)
}

// area is what the fabric of the call is called in the engine.
func (c *Call) area() string { return c.Tenant + "/" + c.FabricName }

// asked makes the engine's request of a caller's; access says what it may read and write.
func (s *Service) asked(c *Call, r *QueryRequest, access func(collection string, write bool) error) query.Request {
	state := s.states.of(c)
	out := query.Request{Text: r.Text, Bind: r.Bind, Fabric: state.area, Options: r.Options, Unknown: r.Unknown, Defaults: c.Fabric, Store: state.store, Access: access, User: c.Identity.Name(), Bearer: c.Identity.Bearer(),
		Tenant: c.Tenant, Worker: r.worker, TiesByKey: r.tiesByKey, Region: c.Fabric.Scope.Region, Forwarded: c.forwarded, ExactKeys: c.Fabric.Scope.Region == "" && !c.Fabric.Schema().HasPlaced()}
	out.OwnRows = c.joined != nil && c.joined.confined != nil
	if c.level.strong {
		out.Store = strongStore{state.store}
	}
	out.Store = guard.Region(c.Fabric.Scope.Region).Store(out.Store, c.Rights)
	if query.MayReadIdentity(r.Text) {
		out.UserAttributes, out.KeyAttributes, out.AttributesErr = s.access.QueryAttributes(c.Identity)
	}
	out.Turn = c.work.Turn(!c.InFunction) // a throttled function would hold its sandbox
	if called := scriptsOf(s, c, r.Text); called != nil {
		out.Scripts = called
	}
	if c.joined != nil {
		out.Transaction = guard.Region(c.Fabric.Scope.Region).Transaction(&writing{Transaction: c.joined.state, joined: c.joined}, c.Rights)
	}
	return out
}

// writing is a transaction as a query in it sees it: it knows whether the query has written.
type writing struct {
	*rowset.Transaction
	wrote  bool
	joined *joined
}

// Write implements rows.Transaction.
func (w *writing) Write(one rows.Write) (rows.Written, error) {
	done, err := w.Transaction.Write(one)
	w.wrote = w.wrote || err == nil
	w.joined.noteQueryWrite(err)
	return done, err
}

// reach says whether the call may read or write a collection in a query.
func (c *Call) reach(collection string, write bool) error {
	if err := c.open(collection); err != nil {
		return err
	}
	right := policy.Read
	if write {
		right = policy.Write
	}
	if err := c.may(collection, right); err != nil {
		return err
	}
	if write && isStream(c, collection) {
		if err := mayRequest(c, collection); err != nil {
			return err
		}
	}
	if c.joined != nil {
		_, err := c.joined.any(collection, write)
		if err != nil && (!write && c.readsAllScopes() || c.checksScopeByRow(collection)) && AsError(err).Code == WrongScope {
			return nil
		}
		return err
	}
	return nil
}

// Parsed is what is known of a query without running it.
type Parsed = query.Parsed

// ParseQuery reads a query and does not run it.
func (s *Service) ParseQuery(_ context.Context, _ *Call, text string) (*Parsed, error) {
	parsed, err := s.queries.Parse(text)
	if err != nil {
		return nil, AsError(err)
	}
	return parsed, nil
}

// Explanation is how a query would be carried out.
type Explanation struct {
	*query.Explanation
	RerunReason string   // why a live query would run again after each change; empty if it is incremental
	Regions     []string // that it asks; nil if it uses no placed collection
}

// Explain plans a query and does not run it; with all, it also tells what else was thought of. The costs are those of the
// promises of collections that it writes to.
func (s *Service) Explain(ctx context.Context, c *Call, r *QueryRequest, all bool) (*Explanation, []Cost, error) {
	var written []string
	e, regions, err := regionQueries{s, c}.explain(ctx, s.asked(c, r, func(collection string, write bool) error {
		if write && !slices.Contains(written, collection) {
			written = append(written, collection)
		}
		return c.reach(collection, write)
	}), all)
	if err != nil {
		return nil, nil, AsError(err)
	}
	costs, err := s.explainCosts(ctx, c, written)
	_, because := livequery.Choose(c.Fabric, livequery.Request{Text: r.Text, Bind: r.Bind, Options: r.Options}, c.level.strong)
	if because == "" {
		because = regionalRerunReason(s, c, regions)
	}
	return &Explanation{e, because, regions}, costs, err
}

// QueryInfo is a query that runs, or one that took long.
type QueryInfo = query.QueryInfo

// RunningQueries lists what runs in the fabric at this location, SlowQueries what took long: to who does not administer the
// fabric only the caller's own.
func (s *Service) RunningQueries(_ context.Context, c *Call) []QueryInfo {
	return ownQueries(c, s.queries.Running(c.area()))
}

func ownQueries(c *Call, all []QueryInfo) []QueryInfo {
	if c.Rights.Fabric().Has(policy.Admin) {
		return all
	}
	bearer := c.Identity.Bearer()
	own := slices.DeleteFunc(all, func(i QueryInfo) bool { return i.Bearer != bearer })
	for i := range own {
		if name := own[i].Worker; name != "" && !readsWorker(c, name) {
			own[i].Text, own[i].Bind = "the query worker "+name, value.Null()
		}
	}
	return own
}

// SlowQueries lists what took long, the oldest first.
func (s *Service) SlowQueries(_ context.Context, c *Call) []QueryInfo {
	return ownQueries(c, s.queries.Slow(c.area()))
}

// ClearSlowQueries forgets what took long.
func (s *Service) ClearSlowQueries(_ context.Context, c *Call) { s.queries.ClearSlow(c.area()) }

// Tracking is what is noted of queries in a fabric.
type Tracking = query.Tracking

// QueryTracking tells what is noted of queries of the fabric at this location.
func (s *Service) QueryTracking(_ context.Context, c *Call) Tracking {
	return s.queries.Tracking(c.area())
}

// SetQueryTracking changes it, until the process ends. The lists grow no longer than the configuration allows.
func (s *Service) SetQueryTracking(_ context.Context, c *Call, t Tracking) (Tracking, error) {
	if s.Offload == nil {
		s.queries.SetTracking(c.area(), t)
	} else if err := s.Offload.Properties.Set(replicaquery.Change{Fabric: c.area(), Tracking: t}); err != nil {
		return t, Wrap(ShuttingDown, err)
	}
	return s.queries.Tracking(c.area()), nil
}

// Function describes a function of the query language, Rule one of the planner.
type (
	Function = query.Function
	Rule     = query.Rule
)

// Functions lists the functions of the query language.
func (s *Service) Functions() []Function { return query.Functions() }

// Rules lists the rules of the planner.
func (s *Service) Rules() []Rule { return query.Rules() }

// KillQuery ends a running query.
func (s *Service) KillQuery(ctx context.Context, c *Call, id string) error {
	area := c.area()
	if !slices.ContainsFunc(s.RunningQueries(ctx, c), func(i QueryInfo) bool { return i.ID == id }) {
		area = "/" // where none runs
	}
	return orNil(s.queries.Kill(area, id))
}

// counts are of queries since the start.
type counts struct{ started, failed atomic.Uint64 }

// failedQuery is the error of a query. One that has written in a transaction dooms it, as that is not taken back.
func (s *Service) failedQuery(ctx context.Context, c *Call, in rows.Transaction, err error) *Error {
	if !c.speculative {
		s.counts.failed.Add(1)
	}
	e := AsError(err)
	if e.Code == QueryKilled && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		e = Fail(DeadlineExceeded, "the query was ended; Selvedge-Deadline gives it more time")
	}
	e.Index = -1
	if of, ok := in.(interface{ Unwrap() rows.Transaction }); ok {
		in = of.Unwrap()
	}
	if w, ok := in.(*writing); ok && w.wrote && c.joined != nil {
		c.joined.doom("a query that writes failed halfway: " + e.Message)
	}
	return e
}

// Figures are what a location shows of its queries.
type Figures struct {
	Started, Failed                            uint64
	Running, Slow, Cursors, Transactions, Jobs int
	CursorBytes                                int64
	Refused                                    [len(ratelimit.Names)]uint64 // by the limits of subjects and public functions
}

// Figures counts queries and what is open.
func (s *Service) Figures() Figures {
	return Figures{Started: s.counts.started.Load(), Failed: s.counts.failed.Load(), Running: len(s.queries.Running("")), Slow: len(s.queries.Slow("")),
		Cursors: s.cursors.Len(), Transactions: s.transactions.Len(), Jobs: s.jobs.Len(), CursorBytes: s.cursorMemory.Total(), Refused: s.SubjectLimits.limiter.Refused()}
}

// states are the fabrics as queries see them: one for each, so that plans fit from one query to the next.
type states struct {
	mu          sync.RWMutex
	memberships membership.Cache
	byName      map[fabricName]opened
}

type fabricName struct{ tenant, name string }

type opened struct {
	fabric      *fabric.Fabric
	store       *rowset.Store
	memberships *membership.Resolver
	moves       *scopequery.Moves
	area        string // kept, as making it for each query costs
}

// of gives the states of the call's fabric. Those of a fabric that was dropped go when one of its name is made anew.
func (s *states) of(c *Call) opened {
	name := fabricName{c.Tenant, c.FabricName}
	s.mu.RLock()
	have := s.byName[name]
	s.mu.RUnlock()
	if have.fabric == c.Fabric {
		return have
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if have = s.byName[name]; have.fabric == c.Fabric {
		return have
	}
	if s.byName == nil {
		s.byName = map[fabricName]opened{}
	}
	have = opened{fabric: c.Fabric, store: rowset.New(c.Fabric, rowset.Options{Hidden: reserved.Hidden}), memberships: s.memberships.Resolver(c.Fabric), moves: &scopequery.Moves{}, area: c.area()}
	s.byName[name] = have
	return have
}

// drop forgets the states of a fabric.
func (s *states) drop(tenant, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byName, fabricName{tenant, name})
}
