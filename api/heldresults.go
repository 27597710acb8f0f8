package api

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/internal/purgewatch"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
)

// A cursor, the result of a job, and the rest of an export, listing or download can wait for a client until after an erasure. Each
// has a HeldResult, which is checked before a part of it is delivered.

// PurgeNotes has the last purge of each scope that a machine runs.
type PurgeNotes = purgewatch.Notes

// HeldResult stands for data that waits for a client. The zero value is for a fabric without regions, and never ends.
type HeldResult struct{ result *purgewatch.Result }

// HoldResult must precede the first read of a result. That shows the call's own scope and the given regions.
func HoldResult(s *Service, c *Call, regions ...string) HeldResult {
	if own := c.Fabric.Scope.Region; own != "" {
		regions = append(regions, own)
	}
	return holdResult(s, c, &regionReads{names: regions})
}

func holdResult(s *Service, c *Call, reads *regionReads) HeldResult {
	if s.Regions == nil || !(regionQueries{s, c}).involvesRegions() {
		return HeldResult{}
	}
	return HeldResult{s.Scopes.handlers.purges.Begin(c.Tenant, parentName(c.FabricName), 0, reads.list)}
}

// holdQuery is HoldResult for the regions that a query will read. untrack must be called once it has started.
func holdQuery(s *Service, c *Call) (_ HeldResult, untrack func()) {
	if !(regionQueries{s, c}).involvesRegions() {
		return HeldResult{}, func() {}
	}
	reads := &regionReads{outer: c.regionReads}
	if own := c.Fabric.Scope.Region; own != "" {
		reads.names = []string{own}
	}
	c.regionReads = reads
	return holdResult(s, c, reads), func() { c.regionReads = reads.outer }
}

// Check fails if an erasure has ended the result, or if a region cannot tell.
func (h HeldResult) Check(ctx context.Context) error {
	err := h.result.Check(ctx)
	if errors.Is(err, purgewatch.ErrPurged) {
		return endedByErasure(RegionUnreachable, "Repeat the request.")
	}
	return orNil(err)
}

type cancelKey struct{}

// CancelOnErasure is context.WithCancel for writing a long reply. An erasure that ends its result cancels it too, because a writer that
// waits for its client would keep its snapshot, and so hold back the purge.
func CancelOnErasure(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	return context.WithValue(ctx, cancelKey{}, cancel), cancel
}

// Guard makes the result cancel a context of CancelOnErasure, until stop.
func (h HeldResult) Guard(ctx context.Context) (stop func()) {
	if cancel, ok := ctx.Value(cancelKey{}).(context.CancelFunc); ok && h.result != nil {
		return h.result.Guard(func(context.Context) { cancel() })
	}
	return func() {}
}

func endedByErasure(code Code, help string) *Error {
	e := Fail(code, "")
	e.Message = "an erasure has ended this result, because it ran in a region or shard that the request had read: ask again"
	return e.WithHelp(help).WithReason(errcode.ReasonErasure)
}

// putCursor keeps a cursor, and frees its rows after an erasure. The empty cursor stays, to tell its client why.
func putCursor(s *Service, owner lease.Owner, cu *cursor, ttl time.Duration) (string, error) {
	if cu.held.result == nil {
		return s.cursors.Put(owner, cu, ttl, cu.wrote)
	}
	kept := make(chan string, 1)
	cu.unguard = cu.held.result.Guard(func(ctx context.Context) {
		if h, err := s.cursors.Take(ctx, owner, <-kept, true); err == nil {
			s.endCursor(cu)
			*cu = cursor{erased: true, wrote: cu.wrote}
			h.Return()
		}
	})
	id, err := s.cursors.Put(owner, cu, ttl, cu.wrote)
	kept <- id
	return id, err
}

// checkErasures precedes each later batch of a cursor.
func (cu *cursor) checkErasures(ctx context.Context) error {
	err := cu.held.result.Check(ctx)
	switch {
	case !cu.erased && !errors.Is(err, purgewatch.ErrPurged):
		return orNil(err)
	case cu.wrote:
		return endedByErasure(CursorNotFound, "What the query wrote is written, so do not repeat it. Read the data instead.")
	}
	return endedByErasure(CursorNotFound, "Run the query again.")
}

// HeldJob is the HeldResult of a job. Its request may run at another location, so it counts as a read of every region that it could
// read, unless it is a query that has run on this machine.
type HeldJob struct {
	service      *Service
	tenant, name string
	query        atomic.Pointer[regionReads]
	reads        regionReads
	result       *purgewatch.Result
}

type heldJobKey struct{}

// HoldJob must precede the request of a job in a fabric, and returns the context for that.
func HoldJob(ctx context.Context, s *Service, tenant, fabric string) (*HeldJob, context.Context) {
	j := &HeldJob{service: s, tenant: tenant, name: parentName(fabric)}
	if s.Regions != nil {
		j.result = s.Scopes.handlers.purges.Begin(tenant, j.name, 0, j.reads.list)
	}
	return j, context.WithValue(ctx, heldJobKey{}, j)
}

// tellJob passes on the reads of a query that has started, if that is the whole request of a job.
func tellJob(ctx context.Context, c *Call, failure error) {
	if failure == nil && c.regionReads != nil && c.request != nil && c.request.Operation.ID == "runQuery" && !c.InFunction {
		if j, ok := ctx.Value(heldJobKey{}).(*HeldJob); ok {
			j.query.Store(c.regionReads)
		}
	}
}

// Finish follows the request, which may have named a region. Until stop, release is called after an erasure has ended the result.
func (j *HeldJob) Finish(named string, release func()) (stop func()) {
	if j.result == nil {
		return func() {}
	}
	regions, _ := j.service.Scopes.list(j.tenant, j.name) // a region that is not listed could not be read
	if len(regions) == 0 {
		return func() {}
	}
	var names []string
	for _, info := range regions {
		names = append(names, info.Name)
	}
	if reads := j.query.Load(); reads != nil {
		names = reads.list()
	} else if slices.Contains(names, named) {
		names = []string{named}
	}
	for _, name := range names {
		j.reads.add(name)
	}
	return j.result.Guard(func(context.Context) { release() })
}

// Check is HeldResult.Check.
func (j *HeldJob) Check(ctx context.Context) error {
	if err := j.result.Check(ctx); !errors.Is(err, purgewatch.ErrPurged) {
		return orNil(err)
	}
	return JobErased()
}

// JobErased is the error of a job whose result an erasure has ended.
func JobErased() *Error {
	return endedByErasure(JobNotFound, "The request has run. Repeat a read, but not a write.")
}

// holdSince is HoldResult for a call that has ended.
func holdSince(s *Service, c *Call, read Reads) HeldResult {
	if s.Regions == nil {
		return HeldResult{}
	}
	reads := &regionReads{names: slices.DeleteFunc(append(slices.Clone(read.Regions), c.Fabric.Scope.Region), func(name string) bool { return name == "" })}
	age := time.Duration(max(s.Now()-read.BeganMs, 0)) * time.Millisecond
	return HeldResult{s.Scopes.handlers.purges.Begin(c.Tenant, parentName(c.FabricName), age, reads.list)}
}

// watchPurges starts both ends of the question for a region's last purge. notes may be nil.
func watchPurges(s *Service, notes *purgewatch.Notes) sourceMember {
	if notes == nil {
		notes = new(purgewatch.Notes)
	}
	s.Scopes.handlers.purges = purgewatch.New(notes, func(ctx context.Context, ref regional.Ref) (purgewatch.Answer, error) {
		c := &Call{Tenant: ref.Tenant, FabricName: ref.Fabric}
		reply, err := askSource(ctx, sourceCaller(s, c), ref.Region, sourceRequest{LastPurge: true})
		return reply.LastPurge, err
	})
	return sourceMember{s, notes}
}

// lastPurge answers sourceRequest.LastPurge.
func (m sourceMember) lastPurge(c *Call, info regional.Info) (purgewatch.Answer, error) {
	s := m.service
	return m.purges.Answer(s.Scopes.ref(c, info.Name), c.Fabric, s.Scopes.location, func() (time.Duration, error) {
		var steps sourceReply
		err := m.findErasures(c.Fabric, s.Now(), &steps)
		latestMs := info.RecreatedMs
		if steps.ErasedMs > 0 {
			latestMs = max(latestMs, steps.ErasedMs+erasureMarginMs)
		}
		if latestMs == 0 {
			return -1, err
		}
		return time.Duration(max(s.Now()-latestMs, 0)) * time.Millisecond, err
	})
}
