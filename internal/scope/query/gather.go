package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// The pages of one query together have about pageBudget bytes.
	pageBudget                 = 16 << 20
	minPageBytes, maxPageBytes = 4 << 10, 1 << 20
	// minTTL lets the cursor of a region wait while the client reads the rows of others.
	minTTL       = 10 * time.Minute
	closeTimeout = 2 * time.Second
)

// Gather is the gather side of a query over a collection that is partitioned into regions, such as "eu" and "us", each stored at its own
// locations. The planner splits the query into subqueries (parts) that run in the regions, and a final part that runs here. Gather pages
// through the results of the subqueries, and feeds them to the final part. It implements query.Remote, and belongs to the query's goroutine.
type Gather struct {
	*Coordinator
	regions  []string
	mayMove  bool // a subject could be in two of the regions
	options  query.Options
	waited   time.Duration // the time spent waiting for the first pages, before the engine began to count
	streams  []*regionStream
	sessions []Session
	merges   []merge         // by part
	omitted  []query.Warning // one warning for each region that the result leaves out
}

// regionStream is the rows of one part in one region.
type regionStream struct {
	ref       call.Ref
	part      int
	request   Request
	refusal   error // the region's data residency policy forbids the request, so it is not sent
	page      Page
	pageBytes int
	items     []value.Value // what is left of the page
	keys      []value.Value // the elements of items[0], which begin with its sort keys
}

// Open fetches the first pages, and makes r the final part. If the engine then fails to start r, the caller must close the result.
func (c *Coordinator) Open(ctx context.Context, plan *distribute.Plan, r *query.Request) (*Gather, error) {
	g := &Gather{Coordinator: c, regions: plan.Regions(), options: r.Options}
	g.mayMove = len(g.regions) > 1 && slices.ContainsFunc(plan.Parts, func(p *distribute.Part) bool { return slices.ContainsFunc(p.Drivers, mayMove) })
	request := Request{Caller: c.Caller(), Worker: r.Worker, Options: r.Options, NowMs: c.Clock.WallMs(), TTL: max(c.TTL, minTTL)}
	request.Options.Profile, request.Options.Count = 0, false
	for i, part := range plan.Parts {
		g.merges = append(g.merges, merge{Part: part})
		// The full count (the rows before LIMIT) must come with the first page, because the final part may ask for no other.
		request.Aggregates, request.Options.FullCount, request.Options.Stream = part.Aggregates, part.FullCount, !part.FullCount
		if request.Options.Rules = r.Options.Rules; part.Serial {
			request.Options.Rules = append(slices.Clip(r.Options.Rules), "-parallel-scan")
		}
		request.Siblings = len(part.Requests) - 1
		for _, to := range part.Requests {
			request.Text, request.Bind = to.Text, value.AppendJSON(nil, to.Bind)
			info := c.region(to.Region)
			// Admit checks what the region lets leave its locations. info.Member says that this location is one of them.
			g.streams = append(g.streams, &regionStream{ref: c.ref(to.Region), part: i, request: request,
				refusal: (&Member{Request: &request, Region: info.Region, Outsider: !info.Member}).Admit()})
		}
	}
	began := c.Clock.Monotonic()
	if err := g.open(ctx, r.Turn); err != nil {
		return nil, err
	}
	g.waited = c.Clock.Monotonic() - began
	r.Store, r.Part = &restartableSource{Store: r.Store, gather: g, turn: r.Turn}, &query.Part{Checked: plan.Final, NowMs: request.NowMs, Remote: g}
	return g, nil
}

// restartableSource asks the regions again when the final part starts over, as it does after a wait for a consistency level.
type restartableSource struct {
	rows.Store
	gather  *Gather
	turn    rows.Turn
	started bool
}

// Snapshot implements rows.Store.
func (r *restartableSource) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	if r.started {
		r.gather.Close()
		if err := r.gather.open(ctx, r.turn); err != nil {
			return nil, err
		}
	}
	r.started = true
	return r.Store.Snapshot(ctx)
}

// open fetches the first page from each region, and resets the merges. turn is the query's permission to use a processor core, or
// nil.
func (g *Gather) open(ctx context.Context, turn rows.Turn) error {
	for _, s := range g.streams {
		if s.refusal != nil && !mayOmit(&g.options, s.refusal) {
			return g.clientError(ctx, s.ref.Region, g.regions, s.refusal)
		}
	}
	if turn != nil { // a region at this location needs a processor core too, so release this one
		turn.Pause()
		defer turn.Resume(ctx)
	}
	failures, err := g.fetchConsistent(ctx)
	if err != nil {
		g.Close()
		return err
	}
	g.omitted, g.sessions = nil, nil
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		g.omitted = append(g.omitted, omission(name, failures[name]))
	}
	for i := range g.merges {
		g.merges[i].ready, g.merges[i].drained = nil, nil
	}
	for _, s := range g.streams {
		if failures[s.ref.Region] != nil {
			g.release(s)
			s.page = Page{}
		} else {
			if g.OnRead != nil {
				g.OnRead(s.ref.Region)
			}
			g.sessions = append(g.sessions, s.page.Session)
			g.merges[s.part].drained = append(g.merges[s.part].drained, s)
		}
	}
	return nil
}

func omission(name string, cause *errcode.Error) query.Warning {
	return query.Warning{Number: cause.Num, Message: "the result lacks region " + name + ": " + cause.Message}
}

// fetchConsistent repeats fetchFirstPages until the snapshots of the regions show each data subject once.
func (g *Gather) fetchConsistent(ctx context.Context) (map[string]*errcode.Error, error) {
	if !g.mayMove {
		return g.fetchFirstPages(ctx)
	}
	for attempt := 0; ; attempt++ {
		expected := g.Moves.forecast()
		for _, s := range g.streams {
			s.request.Moves = &expected.hint
		}
		failures, err := g.fetchFirstPages(ctx)
		var marks []regionMark
		for _, s := range g.streams {
			if failures[s.ref.Region] == nil {
				marks = append(marks, regionMark{s.ref.Region, s.page.Moves})
			}
		}
		if err != nil || g.showsSubjectsOnce(ctx, expected, marks) {
			return failures, err
		}
		g.Close()
		answering := slices.DeleteFunc(slices.Clone(g.regions), func(name string) bool { return failures[name] != nil })
		if err := g.prepareRetry(ctx, answering, attempt); err != nil {
			return nil, err
		}
	}
}

// Sessions returns what the snapshots of the regions add to the caller's session.
func (g *Gather) Sessions() []Session { return g.sessions }

// fetchFirstPages requests the first page of all streams in parallel. It returns the errors of the regions that are left out,
// or the first error that ends the query.
func (g *Gather) fetchFirstPages(ctx context.Context) (failures map[string]*errcode.Error, fatal error) {
	ctx, cancel := openingContext(ctx, &g.options)
	defer cancel()
	failures = map[string]*errcode.Error{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, s := range g.streams {
		s.request.PageBytes = min(max(pageBudget/len(g.streams), minPageBytes), maxPageBytes)
		all.Go(func() {
			err := s.refusal
			if err == nil {
				err = g.fetchFirstPage(ctx, s)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil && mayOmit(&g.options, err) {
				failures[s.ref.Region] = errcode.From(err)
			} else if err != nil && fatal == nil {
				fatal = g.clientError(ctx, s.ref.Region, g.regions, err)
				cancel()
			}
		})
	}
	all.Wait()
	return failures, fatal
}

func (g *Gather) fetchFirstPage(ctx context.Context, s *regionStream) error {
	if name := s.ref.Region; g.IsLocal == nil || !g.region(name).Member || !g.IsLocal(name) { // a local reply cannot be lost
		var cancel context.CancelFunc
		ctx, cancel = call.WithCancelGrace(ctx)
		defer cancel()
	}
	return s.setPage(PartCall.Send(ctx, g.Directory, s.ref, s.request))
}

// openingContext returns the context for the first pages. If partial results are allowed, it reserves a fifth of the remaining
// time for the final part, which an unresponsive region would otherwise use up.
func openingContext(ctx context.Context, o *query.Options) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok && o.Partial {
		return context.WithTimeout(ctx, deadline.Sub(time.UnixMilli(env.RealClock().WallMs()))/5*4)
	}
	return context.WithCancel(ctx)
}

func mayOmit(o *query.Options, err error) bool {
	code := errcode.From(err).Code
	return o.Partial && !o.FailOnWarning &&
		(code == errcode.RegionUnreachable || code == errcode.OutsideRegion || code == errcode.DeadlineExceeded)
}

// clientError converts the error of one of the regions that a query needs. Clients follow the Region of a 421, so that is set only if
// its members can answer the whole query.
func (c *Coordinator) clientError(ctx context.Context, name string, needed []string, err error) error {
	e := *errcode.From(err)
	if e.Code == errcode.RegionUnreachable && e.InDoubt { // the member has got the part
		if isOverdue(ctx) { // the member has the same deadline, so its own timeout comes too late
			e = *errcode.Fail(errcode.DeadlineExceeded, "the query was ended while it waited for a member")
		}
		e.WithHelp("The query is slow there, or that location has failed. Raise `Selvedge-Deadline`, or leave the region out with `partial: true`.")
	}
	e.InDoubt, e.Region, e.URLs = false, "", nil // nothing was written
	if e.Code == errcode.RegionUnreachable || e.Code == errcode.DeadlineExceeded {
		e.Region = name
	}
	if e.Code != errcode.OutsideRegion {
		if e.Code != errcode.RegionUnreachable { // its message has the name
			e.Message += " (in region " + name + ")"
		}
		return &e
	}
	e.URLs = c.Directory.URLs(c.ref(name))
	common := slices.Clone(e.URLs)
	for _, other := range needed {
		if urls := c.Directory.URLs(c.ref(other)); !c.region(other).Releases(region.RowData) {
			common = slices.DeleteFunc(common, func(url string) bool { return !slices.Contains(urls, url) })
		}
	}
	switch {
	case len(common) == len(e.URLs):
		e.Region = name
	case len(common) > 0:
		e.URLs = common
	default:
		return e.WithHelp("No location may read all regions of the query. Leave this one out with a FILTER or with `partial: true`, " +
			"and query it at one of `urls` with the header `" + region.Header + "`.")
	}
	return &e
}

// isOverdue also reads the clock, because the timer of the machine that has relayed a call can fire before that of ctx.
func isOverdue(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return errors.Is(ctx.Err(), context.DeadlineExceeded) || limited && deadline.UnixMilli() <= env.RealClock().WallMs()
}

func (s *regionStream) setPage(p Page, err error) error {
	if err == nil {
		s.page, s.items, s.pageBytes = p, value.Lazy(p.array).Items(), max(s.pageBytes, len(p.array))
	}
	return err
}

// Next implements query.Remote.
func (g *Gather) Next(ctx context.Context, part int) ([]value.Value, error) {
	return g.merges[part].next(func(s *regionStream) error {
		for len(s.items) == 0 && s.page.Cursor != "" {
			request := Request{Caller: s.request.Caller, Cursor: s.page.Cursor, Aggregates: s.request.Aggregates}
			if err := s.setPage(PartCall.SendAt(ctx, g.Directory, s.page.Location, s.ref, request)); err != nil {
				return g.clientError(ctx, s.ref.Region, g.regions, err)
			}
		}
		return nil
	})
}

// AddStats implements query.Remote.
func (g *Gather) AddStats(total query.Stats) query.Stats {
	if slices.ContainsFunc(g.merges, func(m merge) bool { return m.FullCount }) {
		total.FullCount = new(int64)
	}
	for _, s := range g.streams {
		stats := &s.page.Stats
		total.ScannedFull += stats.ScannedFull
		total.ScannedIndex += stats.ScannedIndex
		total.SpilledBytes += stats.SpilledBytes
		total.Filtered += stats.Filtered
		total.PeakMemoryUsage += int64(s.pageBytes)
		if stats.FullCount != nil && s.request.Options.FullCount {
			*total.FullCount += *stats.FullCount
		}
	}
	total.ExecutionTime += g.waited.Seconds()
	return total
}

// Warnings implements query.Remote. No limit hides the warning that a region is missing.
func (g *Gather) Warnings() []query.Warning {
	all := slices.Clone(g.omitted)
	limit := cmp.Or(g.options.MaxWarnings, query.DefaultLimits().Warnings)
	for _, s := range g.streams {
		for _, w := range s.page.Warnings {
			if len(all) < limit {
				all = append(all, query.Warning{Number: w.Number, Message: w.Message + " (in region " + s.ref.Region + ")"})
			}
		}
	}
	return all
}

// Close implements query.Remote. It may be called twice.
func (g *Gather) Close() {
	for _, s := range g.streams {
		g.release(s)
	}
}

// release closes the remote cursor of s in the background.
func (g *Gather) release(s *regionStream) {
	request, location := Request{Caller: s.request.Caller, Cursor: s.page.Cursor, Close: true}, s.page.Location
	if s.page.Cursor, s.items = "", nil; request.Cursor == "" {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_, _ = PartCall.SendAt(ctx, g.Directory, location, s.ref, request) // otherwise the cursor expires
	}()
}
