package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/replicaquery"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// cursor is a query whose rows are not all fetched yet.
type cursor struct {
	run         *query.Execution
	scope       *scopequery.Scope // set alone, for a snapshot that a query on another machine reads
	opener      *Call             // of a streamed query whose first batch did not wait for the level stable; nil otherwise
	views       *incompleteViews
	tenant      string
	batch       int
	pageBytes   int // of a regional part, whose batches must fit into a message between locations; 0 otherwise
	count       bool
	retry       bool
	memory      int64
	permit      ratelimit.Permit
	worker      string // whose query it is, if any
	transaction string
	in          rows.Transaction // nil: one of its own
	last        Batch            // the last batch, kept for Retry
	number      int              // of it, from 1
	held        HeldResult
	unguard     func() // nil unless putCursor guards it
	wrote       bool
	erased      bool // an erasure has ended it, and it holds nothing
}

// endCursor frees what a cursor holds.
func (s *Service) endCursor(cu *cursor) {
	if cu.erased {
		return
	}
	if cu.unguard != nil {
		cu.unguard()
	}
	if cu.scope != nil {
		_ = cu.scope.Close() // it was only read
		return
	}
	cu.permit.Release()
	s.cursorMemory.Release(cu.tenant, cu.memory)
	_ = cu.run.Close() // it only frees
}

// Batch is a part of the rows of a query. With More the cursor ID has others.
type Batch struct {
	Rows     []byte // as JSON, with commas between
	Len      int
	More     bool
	ID       string
	Next     string // number of the following batch, when they can be asked for again
	Count    int64
	Counted  bool
	Stats    query.Stats
	Warnings []query.Warning
	Profile  *query.Profile
}

// Unrepeatable returns the id of the batch's cursor if that has more rows and cannot give these again, and otherwise "".
func (b *Batch) Unrepeatable() string {
	if b.More && b.Next == "" {
		return b.ID
	}
	return ""
}

// callFor returns the call against which a query checks its reads. A streamed query gets a copy, because it reads in later batches too,
// and by then the gateway has reused the original for other requests. finish writes the copy's changes back.
func (r *QueryRequest) callFor(original *Call) (c *Call, finish func()) {
	if !r.Options.Stream {
		return original, func() {}
	}
	own := *original
	return &own, func() { *original, own.work = own, metering.Work{} }
}

// Query runs a query and gives its first rows.
func (s *Service) Query(ctx context.Context, call *Call, r *QueryRequest) (Batch, error) {
	if call.movableQuery && QueryMayWrite(r.Text) {
		if err := s.Scopes.awaitHandover(ctx, call); err != nil {
			return Batch{}, err
		}
	}
	c, finish := r.callFor(call)
	defer finish()
	if r.BatchSize <= 0 {
		r.BatchSize = QueryBatch
	}
	if r.TTL <= 0 {
		r.TTL = QueryTTL
	}
	text, readOnly := r.Text, r.ReadOnly
	asked := s.asked(c, r, func(collection string, write bool) error {
		if write && readOnly {
			return Fail(BadParameter, "this request only reads, but its query writes to %s: send it to POST /cursor", quote(collection))
		}
		if write && s.overdrawn(c.Tenant) {
			return Fail(TooManyOpen, "queries of tenant %s write no more until its cursors are read or deleted", quote(c.Tenant))
		}
		if write {
			c.queryWrites = true
			if err := s.SubjectLimits.checkOverdrawn(c); err != nil {
				return err
			}
		}
		if write && queryGrows(text) {
			if err := c.CheckStorage(); err != nil {
				return err
			}
		}
		return c.reach(collection, write)
	})
	asked.Part = r.part
	if c.speculative {
		return s.queryReplica(ctx, c, r, asked)
	}
	asked.Paged = true
	gated, gate := gateLateRows(ctx, s, c)
	views := gate.watch(&asked, watchIncompleteViews(s, c, &asked))
	held, untrack := holdQuery(s, c)
	run, err := s.startOnce(gated, c, r, asked)
	tellJob(ctx, c, err)
	if untrack(); err != nil {
		return Batch{}, err
	}
	cu := cursor{run: run, held: held, views: views, tenant: c.Tenant, batch: r.BatchSize, count: r.Options.Count, retry: r.Retry, worker: r.worker, in: asked.Transaction}
	if r.member != nil {
		cu.pageBytes = r.member.PageBytes
	}
	if c.joined != nil {
		cu.transaction = c.joined.id
	}
	b, err := s.fetch(ctx, c, &cu)
	if c.SawLateRows = c.SawLateRows || slices.ContainsFunc(b.Warnings, isLateRowsWarning); err == nil && b.More {
		kept := cu // only a cursor that outlives the request is allocated
		if r.Options.Stream && !c.stable {
			kept.opener = c
		}
		b.ID, err = s.keepCursor(ctx, c, &kept, r.TTL)
		kept.last.ID, c.advanced = b.ID, b.Unrepeatable()
		return b, err
	}
	if failed := run.Close(); err == nil && failed != nil {
		err = AsError(failed)
	}
	return b, err
}

// queryReplica tries a query on this machine's read replica.
func (s *Service) queryReplica(ctx context.Context, c *Call, r *QueryRequest, asked query.Request) (Batch, error) {
	if !(regionQueries{s, c}).maySpeculate(ctx, asked) {
		return Batch{}, Fail(ReadOnly, "a query over regions needs the machine that runs the fabric")
	}
	var b Batch
	cu := &cursor{batch: r.BatchSize, count: r.Options.Count}
	ctx, gate := gateLateRows(ctx, s, c)
	err := s.Offload.Run(ctx, &replicaquery.Query{Request: asked, Followed: s.states.of(c).store, Rights: c.Rights,
		Fetch: func(ctx context.Context, run *query.Execution) (more bool, err error) {
			cu.run = run
			b, err = s.fetch(ctx, c, cu)
			return b.More, err
		}})
	if err == nil && gate.hasPassed() {
		return Batch{}, Fail(ReadOnly, "a query that meets late rows needs the machine that runs the fabric")
	}
	return b, err
}

// overdrawn says whether the cursors of a tenant, of which those whose queries wrote are kept beyond the limits, have come
// to twice of what may be.
func (s *Service) overdrawn(tenant string) bool {
	return s.cursors.Count(tenant) >= 2*s.limits.Cursors.Open || s.cursorMemory.Of(tenant) >= 2*s.limits.Cursors.Memory
}

// weight is about what a cursor holds.
func (cu *cursor) weight() int64 { return cu.run.Stats().PeakMemoryUsage + int64(len(cu.last.Rows)) }

// keepCursor keeps a cursor for the next request. One whose query wrote is kept beyond the limits, as that cannot be
// taken back.
func (s *Service) keepCursor(ctx context.Context, c *Call, cu *cursor, ttl time.Duration) (_ string, err error) {
	must := cu.run.Stats().WritesExecuted > 0
	cu.memory, cu.wrote = cu.weight(), must
	if !s.cursorMemory.Take(cu.tenant, cu.memory, must) {
		_ = cu.run.Close()
		return "", Fail(TooManyOpen, "the cursors of tenant %s hold %d bytes at most", quote(cu.tenant), s.limits.Cursors.Memory)
	}
	use := ratelimit.Stream
	if must {
		use |= ratelimit.Forced
	}
	if cu.permit, err = s.SubjectLimits.admit(ctx, c, use); err != nil && !must {
		s.endCursor(cu)
		return "", err
	}
	id, err := putCursor(s, c.owner(), cu, min(ttl, s.limits.Cursors.TTLMost))
	if err != nil {
		s.endCursor(cu)
		if must { // 503 would say that nothing was done
			return "", Fail(CursorNotFound, "the location is shutting down; what the query wrote is written, its other rows are lost").
				WithHelp("Run a read-only query again at another location. Do not repeat a query that writes.")
		}
		return "", leaseError(err, CursorNotFound, CursorBusy, "cursors", s.limits.Cursors.Open)
	}
	if c.joined != nil {
		c.joined.cursors = append(c.joined.cursors, id)
	}
	c.opened = id
	return id, nil
}

// owner is who keeps something between requests.
func (c *Call) owner() lease.Owner {
	return lease.Owner{Tenant: c.Tenant, Fabric: c.FabricName, User: c.Identity.Bearer(), Rights: c.Rights.RolesFingerprint(), Memberships: c.Rights.MembershipDigest("")}
}

// leaseError makes an error of the catalogue of one of package lease.
func leaseError(err error, unknown, busy Code, what string, limit int) *Error {
	switch {
	case errors.Is(err, lease.ErrUnknown):
		return Fail(unknown, "")
	case errors.Is(err, lease.ErrBusy):
		return Fail(busy, "")
	case errors.Is(err, lease.ErrFull):
		return Fail(TooManyOpen, "a tenant has at most %d %s at a time", limit, what)
	case errors.Is(err, lease.ErrClosed):
		return Fail(ShuttingDown, "")
	}
	return AsError(err)
}

// fetchRows is how many rows are taken between two looks at the size of a batch.
const fetchRows = 256

// pageFetchRows is the same for a regional part.
const pageFetchRows = 8

// fetch reads the next batch of a cursor.
func (s *Service) fetch(ctx context.Context, c *Call, cu *cursor) (Batch, error) {
	b := Batch{More: true}
	step, maxBytes := fetchRows, s.limits.Cursors.BatchBytes
	if cu.pageBytes > 0 {
		step, maxBytes = pageFetchRows, min(maxBytes, cu.pageBytes)
	}
	for b.More && b.Len < cu.batch && len(b.Rows) < maxBytes {
		if b.Len > 0 {
			b.Rows = append(b.Rows, ',')
		}
		var n int
		var err error
		b.Rows, n, b.More, err = cu.run.Next(ctx, b.Rows, min(cu.batch-b.Len, step))
		c.work.Exclude(cu.run.Settled())
		if err != nil {
			return b, s.failedQuery(ctx, c, cu.in, err)
		}
		if n == 0 {
			if b.Len > 0 {
				b.Rows = b.Rows[:len(b.Rows)-1]
			}
			break
		}
		b.Len += n
	}
	if cu.count {
		b.Count, b.Counted = cu.run.Count()
	}
	b.Stats, b.Warnings, b.Profile = cu.run.Stats(), cu.views.appendWarning(cu.run.Warnings()), cu.run.Profile()
	cu.markRead(c)
	cu.number++
	if cu.retry {
		if b.More {
			b.Next = strconv.Itoa(cu.number + 1)
		}
		cu.last = b
	}
	return b, nil
}

// markRead records in the call what a batch shows. Once a later batch has read a collection at the level stable, every
// reply waits, because the wait of the previous one may have failed.
func (cu *cursor) markRead(c *Call) {
	if u, ok := cu.run.Scopes().(*scopequery.Union); ok {
		c.addSessions(u.TakeSessions())
	}
	c.saw(c.Fabric.Seen())
	c.stable = c.stable || cu.opener != nil && cu.opener.stable
}

// NextBatch gives the next rows of a cursor. A number asks for that batch: the one after the last, or the last again.
func (s *Service) NextBatch(ctx context.Context, c *Call, id, number string) (Batch, error) {
	h, err := s.cursors.Take(ctx, c.owner(), id, false)
	if err != nil {
		return Batch{}, leaseError(err, CursorNotFound, CursorBusy, "cursors", 0)
	}
	cu := h.Item
	if err := cu.checkErasures(ctx); err != nil {
		h.Return()
		return Batch{}, err
	}
	if c.joined != nil && c.joined.id != cu.transaction {
		h.Return()
		return Batch{}, Fail(CursorNotFound, "it is not of this transaction").
			WithHelp("Read the cursor in the transaction that opened it.")
	}
	if cu.transaction != "" && c.joined == nil {
		if err := s.joinTransaction(ctx, c, cu.transaction); err != nil {
			if AsError(err).Code == TransactionBusy {
				h.Return()
			} else {
				h.Drop()
			}
			return Batch{}, err
		}
	}
	if number != "" {
		wanted, err := strconv.Atoi(number)
		if err == nil && cu.retry && wanted == cu.number {
			defer h.Return()
			cu.markRead(c)
			return cu.last, nil
		}
		if err != nil || wanted != cu.number+1 || cu.retry && !cu.last.More {
			defer h.Return()
			return Batch{}, Fail(CursorNotFound, "batch %s: the last one was %d", quote(number), cu.number).
				WithHelp("Ask for the last batch again, or for the next one.")
		}
	}
	if cu.retry && !cu.last.More { // all was given and only kept to be asked for again
		h.Drop()
		return Batch{}, Fail(CursorNotFound, "it was read to its end")
	}
	b, err := s.fetch(ctx, c, cu)
	if err != nil {
		h.Drop()
		if cu.worker != "" && !readsWorker(c, cu.worker) {
			err = untoldQuery(cu.worker, AsError(err))
		}
		return b, err
	}
	b.ID, cu.last.ID = id, id
	c.advanced = b.Unrepeatable()
	if b.More || cu.retry {
		now := cu.weight()
		s.cursorMemory.Take(cu.tenant, now-cu.memory, true) // it is not ended for what it has grown
		cu.memory = now
		h.Return()
	} else {
		h.Drop()
	}
	return b, nil
}

// DropCursor frees a cursor before its end.
func (s *Service) DropCursor(_ context.Context, c *Call, id string) error {
	if err := s.cursors.Drop(c.owner(), id); err != nil {
		return leaseError(err, CursorNotFound, CursorBusy, "cursors", 0)
	}
	return nil
}

// AppendJSON appends the batch as a reply of a status.
func (b *Batch) AppendJSON(dst []byte, status int) []byte {
	dst = append(append(append(dst, `{"result":[`...), b.Rows...), `],"hasMore":`...)
	dst = strconv.AppendBool(dst, b.More)
	if b.More {
		dst = append(append(append(dst, `,"id":"`...), b.ID...), '"')
	}
	if b.Next != "" {
		dst = append(append(append(dst, `,"nextBatchId":"`...), b.Next...), '"')
	}
	if b.Counted {
		dst = strconv.AppendInt(append(dst, `,"count":`...), b.Count, 10)
	}
	dst = b.appendExtra(append(dst, `,"extra":{`...))
	dst = append(dst, `},"cached":false,"error":false,"code":`...)
	return append(strconv.AppendInt(dst, int64(status), 10), '}')
}

func (b *Batch) appendExtra(dst []byte) []byte {
	dst = appendStats(append(dst, `"stats":`...), &b.Stats, b.Profile)
	dst = appendWarnings(append(dst, `,"warnings":`...), b.Warnings)
	if b.Profile == nil {
		return dst
	}
	dst = append(dst, `,"profile":{`...)
	for i, p := range b.Profile.Phases {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendText(dst, p.Name)
		dst = appendSeconds(append(dst, ':'), p.Seconds)
	}
	dst = append(dst, '}')
	if b.Profile.Text != "" {
		dst = AppendText(append(dst, `,"profileText":`...), b.Profile.Text)
	}
	return dst
}

func appendSeconds(dst []byte, s float64) []byte { return strconv.AppendFloat(dst, s, 'g', -1, 64) }

// appendCount is quick for a single digit, which most counts of a short query are.
func appendCount(dst []byte, n int64) []byte {
	if uint64(n) < 10 {
		return append(dst, '0'+byte(n))
	}
	return strconv.AppendInt(dst, n, 10)
}

func appendStats(dst []byte, s *query.Stats, p *query.Profile) []byte {
	dst = appendCount(append(dst, `{"writesExecuted":`...), s.WritesExecuted)
	dst = appendCount(append(dst, `,"writesIgnored":`...), s.WritesIgnored)
	dst = appendCount(append(dst, `,"scannedFull":`...), s.ScannedFull)
	dst = appendCount(append(dst, `,"scannedIndex":`...), s.ScannedIndex)
	dst = appendCount(append(dst, `,"cursorsCreated":`...), s.CursorsCreated)
	dst = appendCount(append(dst, `,"cursorsRearmed":`...), s.CursorsRearmed)
	dst = appendCount(append(dst, `,"filtered":`...), s.Filtered)
	dst = appendCount(append(dst, `,"httpRequests":`...), s.HTTPRequests)
	dst = appendSeconds(append(dst, `,"executionTime":`...), s.ExecutionTime)
	dst = appendCount(append(dst, `,"peakMemoryUsage":`...), s.PeakMemoryUsage)
	if s.SpilledBytes > 0 {
		dst = appendCount(append(dst, `,"spilledBytes":`...), s.SpilledBytes)
	}
	if s.FullCount != nil {
		dst = appendCount(append(dst, `,"fullCount":`...), *s.FullCount)
	}
	if p != nil && len(p.Nodes) > 0 {
		dst = append(dst, `,"nodes":[`...)
		for i := range p.Nodes {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendNode(dst, &p.Nodes[i])
		}
		dst = append(dst, ']')
	}
	return append(dst, '}')
}

func appendNode(dst []byte, n *query.NodeProfile) []byte {
	dst = strconv.AppendInt(append(dst, `{"id":`...), int64(n.ID), 10)
	dst = AppendText(append(dst, `,"type":`...), n.Kind)
	dst = strconv.AppendInt(append(dst, `,"calls":`...), n.Calls, 10)
	dst = strconv.AppendInt(append(dst, `,"items":`...), n.Rows, 10)
	dst = strconv.AppendInt(append(dst, `,"filtered":`...), n.Filtered, 10)
	dst = appendSeconds(append(dst, `,"runtime":`...), n.Seconds)
	dst = strconv.AppendInt(append(dst, `,"memory":`...), n.Memory, 10)
	return append(dst, '}')
}

func appendWarnings(dst []byte, list []query.Warning) []byte {
	dst = append(dst, '[')
	for i, w := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, `{"code":`...), int64(w.Number), 10)
		dst = append(AppendText(append(dst, `,"message":`...), w.Message), '}')
	}
	return append(dst, ']')
}

// ExportRows are all rows of a query that only reads. They belong to one goroutine and must be closed.
type ExportRows struct {
	run       *query.Execution
	checkCopy func() error
	held      HeldResult
	call      *Call
}

// ExportQuery runs a query that only reads.
func (s *Service) ExportQuery(ctx context.Context, c *Call, r *QueryRequest) (*ExportRows, error) {
	r.Options.Stream, r.Options.Count, r.export = true, false, true
	asked := s.asked(c, r, func(collection string, write bool) error {
		if write {
			return Fail(BadParameter, "the query of an export only reads, this one writes to %s", quote(collection))
		}
		return c.reach(collection, false)
	})
	asked.Paged = true
	ctx, gate := gateLateRows(ctx, s, c)
	defer gate.warn()
	held, untrack := holdQuery(s, c)
	run, err := regionQueries{s, c}.start(ctx, r, asked)
	if untrack(); err != nil {
		return nil, err
	}
	c.saw(c.Fabric.Seen())
	return &ExportRows{run, s.oldCopies.checker(c.Fabric), held, c}, nil
}

// Each visits the rows until an error, which it gives as it is.
func (x *ExportRows) Each(ctx context.Context, visit func(value.Value) error) error {
	defer x.held.Guard(ctx)()
	for more := true; more; {
		var rows []value.Value
		var err error
		if rows, more, err = x.run.Values(ctx, fetchRows); err != nil {
			return AsError(err)
		}
		if u, ok := x.run.Scopes().(*scopequery.Union); ok { // it opens regions as it goes, which say whether they have late rows
			x.call.addSessions(u.TakeSessions())
		}
		for _, v := range rows {
			if err := cmp.Or(x.checkCopy(), x.held.Check(ctx)); err != nil {
				return err
			}
			if err := visit(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close frees what the query holds.
func (x *ExportRows) Close() { _ = x.run.Close() }
