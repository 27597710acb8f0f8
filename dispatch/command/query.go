package command

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// QueryBatch is some rows of a query. They travel as the JSON text that the engine has written.
type QueryBatch = api.Batch

// Query runs a query and returns its first rows. If there are more, it leaves a cursor open.
type Query struct {
	Text      string
	Saved     string        // the name of a saved query, in place of Text
	Bind      value.Value   // an object, or null
	BatchSize int           // 0 for the default
	TTL       time.Duration // of the idle cursor; 0 for the default
	Retry     bool          // the cursor keeps its last batch, so that Next can ask for it again
	Options   api.QueryOptions
}

// Name implements Command.
func (Query) Name() string { return "query" }

// Address implements Command.
func (q Query) Address() Address {
	if q.Saved != "" {
		return Address{Operation: "runWorker", Resource: q.Saved}
	}
	return Address{Operation: "runQuery", Query: q.Text}
}

// Run implements Command.
func (q Query) Run(ctx context.Context, s *api.Service, c *api.Call) (QueryBatch, error) {
	r := api.QueryRequest{Text: q.Text, Bind: q.Bind, BatchSize: q.BatchSize, TTL: q.TTL, Retry: q.Retry, Options: q.Options}
	if q.Saved != "" {
		return s.RunQuery(ctx, c, q.Saved, &r)
	}
	return s.Query(ctx, c, &r)
}

// Code implements Command.
func (q Query) Code(c *Coder) Query {
	o := &q.Options
	c.Strings(&q.Text, &q.Saved, &o.Idempotency)
	c.Value(&q.Bind)
	c.Bools(&q.Retry, &o.Count, &o.FullCount, &o.Stream, &o.FailOnWarning, &o.SkipInaccessible, &o.Partial, &o.NoCache, &o.Async)
	Int(c, &q.BatchSize)
	Int(c, &q.TTL)
	Int(c, &o.Profile)
	Int(c, &o.MaxWarnings)
	Int(c, &o.MemoryLimit)
	Int(c, &o.MaxRuntime)
	Int(c, &o.MaxPlans)
	Slice(c, &o.Rules, (*Coder).String)
	return q
}

// CodeResult implements Command.
func (Query) CodeResult(c *Coder, b *QueryBatch) { codeQueryBatch(c, b) }

// Next returns the next rows of a cursor.
type Next struct {
	Cursor string
	Batch  string // the number of the next batch or, with Query.Retry, of the last one; may be empty
}

// Name implements Command.
func (Next) Name() string { return "next" }

// Address implements Command.
func (n Next) Address() Address {
	if n.Batch != "" {
		return leaseAddress("repeatBatch", n.Cursor)
	}
	return leaseAddress("nextBatch", n.Cursor)
}

// leaseAddress is the address of a command that continues a cursor or transaction.
func leaseAddress(operation, id string) Address {
	return Address{Operation: operation, Target: api.Target{Lease: id}}
}

// Run implements Command.
func (n Next) Run(ctx context.Context, s *api.Service, c *api.Call) (QueryBatch, error) {
	return s.NextBatch(ctx, c, n.Cursor, n.Batch)
}

// Code implements Command.
func (n Next) Code(c *Coder) Next {
	c.Strings(&n.Cursor, &n.Batch)
	return n
}

// CodeResult implements Command.
func (Next) CodeResult(c *Coder, b *QueryBatch) { codeQueryBatch(c, b) }

// Close frees a cursor before its end.
type Close struct{ Cursor string }

// Name implements Command.
func (Close) Name() string { return "close" }

// Address implements Command.
func (cl Close) Address() Address { return leaseAddress("closeCursor", cl.Cursor) }

// Run implements Command.
func (cl Close) Run(ctx context.Context, s *api.Service, c *api.Call) (struct{}, error) {
	return struct{}{}, s.DropCursor(ctx, c, cl.Cursor)
}

// Code implements Command.
func (cl Close) Code(c *Coder) Close {
	c.String(&cl.Cursor)
	return cl
}

// CodeResult implements Command.
func (Close) CodeResult(*Coder, *struct{}) {}

func codeQueryBatch(c *Coder, b *QueryBatch) {
	s := &b.Stats
	c.Strings(&b.ID, &b.Next)
	c.countAndBools(&s.SpilledBytes, &b.More, &b.Counted, &s.PlanCached)
	Int(c, &b.Len)
	for _, n := range [...]*int64{&b.Count, &s.WritesExecuted, &s.WritesIgnored, &s.ScannedFull, &s.ScannedIndex, &s.CursorsCreated,
		&s.CursorsRearmed, &s.Filtered, &s.HTTPRequests, &s.PeakMemoryUsage} {
		Int(c, n)
	}
	c.Float(&s.ExecutionTime)
	Pointer(c, &s.FullCount, Int[int64])
	Slice(c, &b.Warnings, func(c *Coder, w *api.QueryWarning) {
		Int(c, &w.Number)
		c.String(&w.Message)
	})
	Pointer(c, &b.Profile, codeProfile)
	c.Bytes(&b.Rows) // last, so that the message grows only once for them
}

func codeProfile(c *Coder, p *api.QueryProfile) {
	c.String(&p.Text)
	Slice(c, &p.Phases, func(c *Coder, phase *api.QueryPhase) {
		c.String(&phase.Name)
		c.Float(&phase.Seconds)
	})
	Slice(c, &p.Nodes, func(c *Coder, n *api.QueryNodeProfile) {
		Int(c, &n.ID)
		c.String(&n.Kind)
		Int(c, &n.Calls)
		Int(c, &n.Rows)
		Int(c, &n.Filtered)
		Int(c, &n.Memory)
		c.Float(&n.Seconds)
	})
}
