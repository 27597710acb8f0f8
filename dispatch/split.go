package dispatch

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/deadline"
)

// maxConcurrentParts bounds the regions that one command uses at a time.
const maxConcurrentParts = 32

// split runs a command in the regions of its placed collection.
func split[C command.Command[C, R], R any](ctx context.Context, b *Backend, r *api.Request, cmd C) (none R, _ error) {
	splitter, splits := any(cmd).(command.Splitter[C, R])
	coordinator, coordinates := any(cmd).(command.Coordinator[C, R])
	rows := b.Service.Scopes.Placed(r.Call, r.Target.Collection)
	if rows == nil { // the verb refuses a collection that has just been dropped
		return cmd.Run(ctx, b.Service, r.Call)
	}
	if !splits && !coordinates { // a Write of an object would have been routed to its region
		return none, api.Fail(api.BadParameter, "the body is %s, want an array", cmd.Address().Target.Body.Kind())
	}
	if _, err := rows.Regions(); err != nil { // otherwise each item would fail alone
		return none, err
	}
	rows.DelegateWaitsToRegions()
	defer rows.SearchShards(r)()
	if coordinates {
		return coordinator.Coordinate(ctx, rows, runnerOf[C](b, r))
	}
	parts, err := splitter.Split(rows)
	if err != nil {
		return none, err
	}
	if op := r.Operation; op.Stepwise && rows.RefersToItself() { // wait for a member as long as it may make progress
		deadline.Restart(ctx) // lets runParts suspend it
		r.Operation = new(*op)
		r.Operation.LongRunning = true
		defer func() { r.Operation = op }()
	}
	runParts(ctx, b, r, parts)
	if retrier, retries := any(cmd).(command.Retrier[C, R]); retries {
		retrier.Retry(ctx, rows, runnerOf[C](b, r), parts, r.Envelope.Idempotency != "")
	}
	return splitter.Merge(rows, parts)
}

func runnerOf[C command.Command[C, R], R any](b *Backend, r *api.Request) command.Runner[C, R] {
	return func(ctx context.Context, parts []command.Part[C, R]) { runParts(ctx, b, r, parts) }
}

// runParts sets the outcomes of the parts, and adds their session tokens to that of the request.
func runParts[C command.Command[C, R], R any](ctx context.Context, b *Backend, r *api.Request, parts []command.Part[C, R]) {
	defer deadline.Suspend(ctx)() // each part has a deadline of its own, which a scan suspends
	ctx = b.ForParts(ctx)
	answerers := make([]*Remote, len(parts))
	var received atomic.Int64
	r.Call.Work().Wait(ctx, func() { // each part needs a processor slot of its own
		var running sync.WaitGroup
		slots := make(chan struct{}, maxConcurrentParts)
		for i := range parts {
			if parts[i].Err != nil {
				continue
			}
			if i > 0 && parts[i].Wave != parts[i-1].Wave {
				running.Wait()
			}
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				answerers[i], parts[i].Err = runPart(ctx, b, r, &parts[i])
				if r.Operation.ReadOnly() {
					parts[i].Err = command.NameSilentRegion(parts[i].Err, parts[i].Region)
				}
				limitBytes(b.Service, &parts[i], &received)
			})
		}
		running.Wait()
	})
	for _, a := range answerers {
		if a != nil {
			b.Service.Scopes.MergeSession(r.Call, a.Token, a.Lost)
			r.Call.SawLateRows = r.Call.SawLateRows || a.SawLateRows
		}
	}
}

// limitBytes fails a part, and frees its result, once the parts have received too much together.
func limitBytes[C, R any](s *api.Service, p *command.Part[C, R], received *atomic.Int64) {
	sizer, limited := any(p.Command).(command.Sizer[R])
	if !limited || p.Err != nil {
		return
	}
	if err := s.CheckReadBytes(received.Add(sizer.ResultBytes(p.Result))); err != nil {
		var none R
		p.Result, p.Err = none, err
	}
}

// runPart runs a part as a command of the same caller and operation that names its region.
func runPart[C command.Command[C, R], R any](ctx context.Context, b *Backend, r *api.Request, p *command.Part[C, R]) (_ *Remote, err error) {
	defer b.Dispatcher.recoverPanic(p.Command.Name(), &err)
	s := b.Dispatcher.newSession()
	s.Envelope, s.Client, s.Operation = *r.Envelope, r.Peer, r.Operation
	s.Region, s.Address = p.Region, ""
	if p.Wave > 0 && s.Idempotency != "" { // a region can have a part in each wave
		s.Idempotency = fmt.Sprintf("%x-wave%d", sha256.Sum256([]byte(s.Idempotency)), p.Wave)
	}
	s.passage = passage{part: true, viaOwner: true}
	to, member, err := b.Service.Scopes.Locate(r, p.Region, s.Idempotency)
	if err != nil {
		return nil, err
	}
	if !member {
		s.member = to
	}
	p.Result, err = Run(ctx, s, p.Command)
	return s.answerer(), err
}
