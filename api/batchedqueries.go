package api

import (
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// BatchedQueries runs queries that commit in batches; see package batched. Only requests drive such a query, so it always has the
// current rights and limits of its caller, and costs nothing once they stop.
type BatchedQueries struct {
	Service *Service
	Call    *Call
}

// BatchedRequest begins or continues a batched query.
type BatchedRequest struct {
	ID, Text      string
	Bind          value.Value
	BatchSize     int   // source documents of one commit; 0 for the default
	MaxDocuments  int64 // source documents of this request; 0 for no limit
	FailOnWarning bool
}

// BatchedReply has the progress of a query, and the warnings of one request.
type BatchedReply struct {
	batched.Progress
	Warnings []QueryWarning
}

func (r *BatchedReply) warn(warnings []QueryWarning) {
	const kept = 10
	for _, w := range warnings {
		if len(r.Warnings) < kept && !slices.Contains(r.Warnings, w) {
			r.Warnings = append(r.Warnings, w)
		}
	}
}

// batchedRequestTime is the time after which a request begins no further batch.
const batchedRequestTime = time.Second

var batchedID = regexp.MustCompile(`^[\w.-]{1,100}$`)

// Run commits the next batches of a query.
func (b BatchedQueries) Run(ctx context.Context, r *BatchedRequest) (reply BatchedReply, err error) {
	t := batchedTask{Text: r.Text, Bind: "{}", BatchSize: r.BatchSize, Documents: math.MaxInt64, Time: batchedRequestTime, FailOnWarning: r.FailOnWarning}
	if r.Bind.Len() > 0 {
		t.Bind = string(value.AppendJSON(nil, r.Bind))
	}
	if r.MaxDocuments > 0 {
		t.Documents = r.MaxDocuments
	}
	if t.Job, err = b.open(ctx, r.ID, &t); err != nil {
		return reply, err
	}
	if t.Job.AwaitsMoves {
		if err := b.settle(ctx, &t.Job, func(j *batched.Job) { j.AwaitsMoves = false }); err != nil {
			return reply, err
		}
	}
	if reply, err = b.inScopes(ctx, t); err == nil && reply.State != batched.Running && t.Job.BlocksMoves {
		err = b.settle(ctx, &t.Job, func(j *batched.Job) { j.BlocksMoves = false })
	}
	return reply, err
}

// Cancel ends a query for good. Its committed batches stay.
func (b BatchedQueries) Cancel(ctx context.Context, id string) (BatchedReply, error) {
	job, err := b.changeJob(ctx, id, func(j *batched.Job) error {
		if j.ID == "" || j.Owner != shortHash(b.Call.Identity.Bearer()) && b.Call.RequireAdmin() != nil {
			return Fail(QueryNotFound, "you have no batched query %s", quote(id)).WithHelp("Use the id, the fabric and the region of its first request.")
		}
		j.Cancelled, j.AwaitsMoves = true, false
		return nil
	})
	if err != nil {
		return BatchedReply{}, err
	}
	reply, err := b.inScopes(ctx, batchedTask{Job: job})
	if err == nil && job.BlocksMoves { // until now, a request that was under way could commit batches
		_, err = b.changeJob(ctx, id, func(j *batched.Job) error {
			j.BlocksMoves = false
			return nil
		})
	}
	if job.Owner != shortHash(b.Call.Identity.Bearer()) { // the counts may be of documents that an administrator cannot see
		reply.Progress = batched.Progress{State: reply.State}
	}
	return reply, err
}

// open returns the job of a query, which it stores unless it exists.
func (b BatchedQueries) open(ctx context.Context, id string, t *batchedTask) (job batched.Job, err error) {
	s, c := b.Service, b.Call
	if c.Identity.User == access.EndUser { // a job is kept for ever, and can hold up moves
		return job, Fail(Forbidden, "end users cannot run batched queries")
	}
	shape, err := b.analyze(ctx, t)
	if err != nil {
		return job, err
	}
	bearer := c.Identity.Bearer()
	job = batched.Job{ID: id, Owner: shortHash(bearer), Digest: shortHash(unicode15.Sprintf("%q %q %q %s", id, bearer, t.Text, t.Bind)),
		Source: shape.Source.Name, SourceID: shape.Source.ID(), Scopes: []string{""}, NowMs: s.Now()}
	if shape.Local {
		job.Location = s.Scopes.location
	}
	if placed := s.Scopes.Placed(c, job.Source); placed != nil {
		if job.Scopes, err = b.regionsOf(ctx, placed, t); err != nil {
			return job, err
		}
		job.BlocksMoves = placed.Placement.Shards == 0 && len(job.Scopes) > 1
		job.AwaitsMoves = job.BlocksMoves
	}
	if err := reserved.Ensure(ctx, c.Fabric, reserved.Application); err != nil {
		return job, AsError(err)
	}
	return b.changeJob(ctx, id, func(stored *batched.Job) error {
		switch {
		case stored.ID == "":
			*stored = job
		case stored.Digest != job.Digest || stored.SourceID != job.SourceID:
			return Fail(IdempotencyReused, "%s began with another text, other parameters, another caller, or a collection that has been replaced", quote(id)).
				WithTitle("the id belongs to another batched query").WithHelp("Repeat that query unchanged to resume it, and give a new query a new id.")
		case stored.Location != job.Location:
			return Fail(BadParameter, "the query uses a local collection: resume it at %s", stored.Location)
		}
		return nil
	})
}

// analyze checks the text and the rights, so that a refused query leaves no job.
func (b BatchedQueries) analyze(ctx context.Context, t *batchedTask) (none batched.Shape, err error) {
	s, c := b.Service, b.Call
	request := s.asked(c, t.query(), regionQueries{s, c}.withinScope(c.reach))
	request.ExactKeys = true
	definitions, err := request.Store.Snapshot(ctx)
	if err != nil {
		return none, AsError(err)
	}
	defer func() { _ = definitions.Close() }() // it was only read
	checked, err := request.Check(ctx, definitions)
	if err != nil {
		return none, AsError(err)
	}
	for i, in := range slices.Concat(checked.Writes, checked.Reads) {
		if err := request.Access(in.Name, i < len(checked.Writes)); err != nil {
			return none, AsError(err)
		}
	}
	return batched.Analyze(checked, parentOf(c.Fabric))
}

// regionsOf returns the regions or shards whose documents can pass the filters. Their policies apply, because counts can reveal rows.
func (b BatchedQueries) regionsOf(ctx context.Context, placed *PlacedRows, t *batchedTask) ([]string, error) {
	s, c := b.Service, b.Call
	names, err := placed.Regions()
	if err != nil {
		return nil, err
	}
	if needed, pruned := (regionQueries{s, c}).prune(ctx, t.query())[placed.Name]; pruned {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(needed, name) })
	}
	for _, name := range names {
		if err := ContinuationsOf(s).CheckPolicy(c, name); err != nil {
			return nil, err
		}
		info, _ := s.Scopes.Find(c, name) // CheckPolicy has found it
		if len(names) > 1 && !info.Releases(region.RowData) && (strings.Contains(t.Text, `'`+name+":") || strings.Contains(t.Text+t.Bind, `"`+name+":")) {
			return nil, batched.Refuse("it would take keys of region %s to other regions: run it in each region, with the header %s", name, region.Header)
		}
	}
	return names, nil
}

// changeJob updates the current state of a job, which is zero for an unknown id.
func (b BatchedQueries) changeJob(ctx context.Context, id string, change func(*batched.Job) error) (job batched.Job, err error) {
	if !batchedID.MatchString(id) {
		return job, Fail(BadParameter, "id is %s: want 1 to 100 letters, digits, dots, hyphens and underscores", quote(id))
	}
	_, err = b.Service.RunTx(ctx, b.Call, stream.Acks{}, func() (err error) {
		b.Call.Tx().AsBulk() // or the batches would take this commit for another writer's
		if job, err = batched.LoadJob(b.Call.Tx(), id); err == nil {
			err = change(&job)
		}
		if err != nil {
			return err
		}
		return job.Save(b.Call.Tx())
	})
	return job, orNil(err)
}

// settle changes a job once all locations know it, all members have its batches, and no data subject is leaving its regions.
func (b BatchedQueries) settle(ctx context.Context, job *batched.Job, change func(*batched.Job)) error {
	if err := b.synchronize(ctx); err != nil {
		return err
	}
	if _, err := b.inScopes(ctx, batchedTask{Job: *job, Settle: true}); err != nil {
		return err
	}
	_, err := b.changeJob(ctx, job.ID, func(j *batched.Job) error {
		change(j)
		return nil
	})
	return err
}

func (b BatchedQueries) synchronize(ctx context.Context) error {
	unreachable, err := b.Service.Synchronize(ctx, b.Call)
	if unreachable == "" {
		return err
	}
	return Fail(HomeUnreachable, "a batched query over several regions needs all locations to begin and to end, but there is no answer from %s", unreachable).
		WithHelp("Repeat the request when every location is reachable.")
}

// inScopes spends the budget of a task in one scope after another. It asks the finished ones too, because an eviction can undo batches.
func (b BatchedQueries) inScopes(ctx context.Context, t batchedTask) (sum BatchedReply, err error) {
	s, c := b.Service, b.Call
	sum.State, t.Spans = batched.Done, c.Fabric.Scope.Region == ""
	caller := s.Scopes.observingCaller(c)
	for _, name := range t.Job.Scopes {
		var part batchedPart
		if name == "" {
			part, err = b.runTask(ctx, &t)
		} else {
			c.work.Wait(ctx, func() { part, err = batchedCall.Call(ctx, caller, name, t) })
			if _, missing := s.Scopes.Find(c, name); hasCode(missing, RegionNotFound) { // it was dropped with its rows
				continue
			}
		}
		if err != nil {
			return sum, AsError(err)
		}
		sum.Add(part.Progress)
		sum.warn(part.Warnings)
		t.Documents, t.Time = t.Documents-part.Documents, t.Time-part.Time
	}
	return sum, nil
}
