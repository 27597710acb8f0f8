package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// batchedTask is what one request of a batched query asks of a scope.
type batchedTask struct {
	Job           batched.Job
	Text, Bind    string
	BatchSize     int
	FailOnWarning bool
	Spans         bool // the request names no region, so its joins see all
	Settle        bool // in place of batches; see BatchedQueries.settle

	// The budget. Once either is spent, the scope only reports its progress.
	Documents int64
	Time      time.Duration
}

func (t *batchedTask) query() *QueryRequest {
	return &QueryRequest{Text: t.Text, Bind: value.Lazy(t.Bind), Options: QueryOptions{FailOnWarning: t.FailOnWarning}}
}

// batchedPart answers a task, with what it has spent of the budget.
type batchedPart struct {
	BatchedReply
	Documents int64
	Time      time.Duration
}

const batchedCall RegionCall[batchedTask, batchedPart] = "batched-query.1"

func handleBatchedQueries(s *Service) {
	batchedCall.Handle(s, func(ctx context.Context, c *Call, t batchedTask) (part batchedPart, err error) {
		s.tenants.BeginBackground(ctx, &c.work, c.Tenant) // the caller's location has counted the request
		defer s.tenants.End(&c.work)
		if err = reserved.Ensure(ctx, c.Fabric, reserved.Application); err == nil {
			part, err = BatchedQueries{s, c}.runTask(ctx, &t)
		}
		return part, orNil(err)
	})
}

// runTask runs a task in the scope of the call.
func (b BatchedQueries) runTask(ctx context.Context, t *batchedTask) (part batchedPart, err error) {
	s, c := b.Service, b.Call
	if t.Settle {
		return part, b.settleRegion(ctx)
	}
	for began, fits := s.Monotonic(), 0; ; {
		var one queryBatch
		_, err := s.RunTx(ctx, c, stream.Acks{}, func() error {
			one = queryBatch{service: s, call: c, task: t, budget: t.Documents - part.Documents, fits: fits}
			return one.run(ctx)
		})
		if one.documents > 1 && (isTransactionTooLarge(err) || hasCode(err, ResourceLimit)) {
			fits = max(1, one.documents/4)
			continue
		}
		if err != nil {
			e := *AsError(c.RedactError(err))
			e.Index, e.Message = -1, e.Message+" (earlier batches stay committed; the same request resumes the query)"
			return part, &e
		}
		if part.Progress, fits = one.checkpoint.Progress, 0; !one.advanced {
			return part, nil
		}
		part.warn(one.warnings)
		part.Documents, part.Time = part.Documents+int64(one.documents), s.Monotonic()-began
		if part.State != batched.Running || part.Documents >= t.Documents || part.Time >= t.Time {
			return part, nil
		}
	}
}

func (b BatchedQueries) settleRegion(ctx context.Context) error {
	if err := b.synchronize(ctx); err != nil {
		return err
	}
	mark, hidden, err := currentMark(b.Call.Fabric, scopequery.Hint{})
	if err == nil && len(mark.Leaving)+len(hidden) > 0 {
		return Fail(SubjectMoving, "the batched query waits for a move in region %s", b.Call.Fabric.Scope.Region)
	}
	return err
}

func isTransactionTooLarge(err error) bool {
	e, ok := errors.AsType[*fabric.Error](err)
	return ok && e.TransactionFull()
}

// queryBatch is one attempt at one transaction of a batched query.
type queryBatch struct {
	service *Service
	call    *Call
	task    *batchedTask
	budget  int64 // documents
	fits    int   // set if the previous attempt was too large

	checkpoint batched.Checkpoint
	advanced   bool
	documents  int
	warnings   []QueryWarning
}

func (b *queryBatch) run(ctx context.Context) (err error) {
	tx, job, at := b.call.Tx(), &b.task.Job, &b.checkpoint
	size := batched.DefaultSize
	if contended := tx.AsBulk(); contended {
		size = batched.ContendedSize
	}
	if *at, err = job.LoadCheckpoint(tx); err != nil || at.State != batched.Running {
		return err
	}
	if job.Cancelled {
		at.End(batched.Cancelled)
		return job.SaveCheckpoint(tx, at)
	}
	source, err := b.source()
	if err == nil && at.Last == "" && source.SeesAll {
		at.Total, err = b.call.joined.state.Estimates().Count(source.Collection)
	}
	if err != nil || b.budget <= 0 || b.task.Time <= 0 {
		return err
	}
	if own, exists := b.call.Fabric.Collection(job.Source); exists {
		at.SourceID = own.ID()
	}
	if at.Fits > 0 { // one large batch must not slow down all later ones
		at.Fits = min(at.Fits+at.Fits/16+1, batched.MaxSize)
	}
	at.Fits = cmp.Or(b.fits, at.Fits)
	size = min(cmp.Or(b.task.BatchSize, size), cmp.Or(at.Fits, batched.MaxSize))
	documents, err := source.Take(at, int(min(int64(size), b.budget)))
	if b.advanced, b.documents = true, len(documents); err == nil && len(documents) > 0 {
		err = b.write(ctx, documents)
	}
	if err != nil {
		return err
	}
	return job.SaveCheckpoint(tx, at)
}

func (b *queryBatch) source() (batched.Source, error) {
	c, job := b.call, &b.task.Job
	in, visible := c.joined.view().Collection(job.Source)
	if current, exists := parentOf(c.Fabric).Collection(job.Source); !visible || !exists || current.ID() != job.SourceID {
		return batched.Source{}, Fail(CollectionNotFound, "%s", quote(job.Source))
	}
	return batched.Source{Collection: in, All: c.joined.state, Visible: c.joined.view(), SeesAll: c.Rights == nil || c.Rights.Collection(job.Source).SeesAll()}, nil
}

// write runs the query over some documents of its source.
func (b *queryBatch) write(ctx context.Context, documents []value.Value) error {
	s, c, r := b.service, b.call, b.task.query()
	request := s.asked(c, r, nil)
	checked, err := request.Check(ctx, request.Transaction)
	if err == nil {
		err = batched.Over(checked, documents)
	}
	if err != nil {
		return err
	}
	r.part = &query.Part{Checked: checked, NowMs: b.task.Job.NowMs}
	run := func() error {
		result, err := s.Query(ctx, c, r)
		b.checkpoint.Written += result.Stats.WritesExecuted
		b.checkpoint.Ignored += result.Stats.WritesIgnored
		b.warnings = result.Warnings
		return cmp.Or(c.joined.overflow, err)
	}
	if !b.task.Spans || c.Fabric.Scope.Region == "" {
		return run()
	}
	// As in a migration, the batch sees other regions as an outsider would, because it may store what it reads.
	scopes := s.Scopes.OfTx(c)
	if f := migration.FootprintOf(parentOf(c.Fabric), r.Text, r.Bind); f.Over == b.task.Job.Source {
		defer scopes.Confine(f.Colocated, !f.FollowsIDs)()
	}
	return scopes.Spanning(true, run)
}
