package fabric

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Peers reaches the scopes of one database: a parent fabric and its regions.
type Peers interface {
	spanning.Directory
	// Regions returns a new list of the regions' names.
	Regions() ([]string, error)
	// Call has Reservations.Serve answer a request in the scope that the call names.
	Call(context.Context, *spanning.Call) spanning.Reply
}

const (
	maxUniqueCalls     = 16 // that one machine has in flight
	stablePollInterval = 5 * time.Millisecond
	auditInterval      = time.Second // between attempts to activate a key
	catchUpTimeout     = 2 * time.Second
	scanCallTimeout    = 10 * time.Minute
	sweepInterval      = time.Hour
)

var errNoPeers = errors.New("this copy of the fabric is not connected to its regions")

// drive runs a step machine of package spanning to its end.
func (p *commitPipeline) drive(ctx context.Context, step spanning.Step) error {
	if p.cfg.Peers == nil {
		return errNoPeers
	}
	for ; ; step = step.Then(p.callPeers(ctx, step.Calls)) {
		if step.Pause > 0 {
			if err := env.Sleep(ctx, p.cfg.Env.Clock, time.Duration(env.Below(p.cfg.Env.Rand, uint64(step.Pause)))); err != nil {
				return err
			}
		}
		if step.Then == nil {
			return step.Err
		}
	}
}

func (p *commitPipeline) callPeers(ctx context.Context, calls []spanning.Call) []spanning.Reply {
	replies := make([]spanning.Reply, len(calls))
	lane := func(first int) {
		for i := first; i < len(calls); i += maxUniqueCalls {
			if i != first && replies[i-maxUniqueCalls].Err != nil { // the machine fails anyway
				replies[i] = replies[i-maxUniqueCalls]
			} else {
				replies[i] = p.callPeer(ctx, &calls[i])
			}
		}
	}
	var lanes sync.WaitGroup
	for i := 1; i < min(len(calls), maxUniqueCalls); i++ {
		lanes.Go(func() { lane(i) })
	}
	lane(0)
	lanes.Wait()
	return replies
}

func (p *commitPipeline) callPeer(ctx context.Context, call *spanning.Call) spanning.Reply {
	timeout := ownershipTimeout
	if call.Scans {
		timeout = scanCallTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if call.Op != spanning.MarkParents {
		return p.cfg.Peers.Call(ctx, call)
	}
	reply, err := Reservations{p.core.Load().promises.fabric}.Serve(ctx, &call.Request)
	reply.Err = err
	return reply
}

// catchUp waits briefly for what the other members have written.
func (p *commitPipeline) catchUp(ctx context.Context) {
	if p.cfg.Fresh == nil {
		return
	}
	timeout := catchUpTimeout
	if len(p.outage().Unreachable) > 0 {
		timeout = outageGrace
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, _ = p.cfg.Fresh(ctx) // during a cut the answer rests on what is here, as in a plain collection
}

// Reservations runs the step machines of package spanning on a fabric.
type Reservations struct{ Fabric *Fabric }

// Serve answers a request of another scope. Its errors name no key or value.
func (r Reservations) Serve(ctx context.Context, request *spanning.Request) (spanning.Reply, error) {
	p := r.Fabric.pipeline
	if p.follower != nil {
		return spanning.Reply{Busy: "the fabric is moving to another machine"}, nil
	}
	if request.Op == spanning.Keys {
		return r.answerKeys(request)
	}
	call := SpanningCall{Core: r.Fabric.Core(), Request: request, Regions: p.cfg.Peers.Regions}
	defer call.Close()
	if request.Fresh {
		p.catchUp(ctx)
	}
	for {
		if ctx.Err() != nil {
			return spanning.Reply{}, timedOut(ctx, "the request of another shard or region was not answered")
		}
		if _, err := p.commit(ctx, commitOptions{}, call.prepare); CodeOf(err) == KeyExists || CodeOf(err) == Conflict {
			return spanning.Reply{Busy: "a concurrent request has come first"}, nil
		} else if err != nil {
			return spanning.Reply{}, err
		}
		call.Committed()
		if err := r.awaitStable(ctx, &call); err != nil {
			return call.Reply, err
		}
		if call.Done() {
			return call.Reply, confirmHeldValues(ctx, &call)
		}
	}
}

// confirmHeldValues waits for a deputy if the reply makes a writer refuse a unique value. The writer's own deputies belong to another
// scope, and so say nothing about the row here.
func confirmHeldValues(ctx context.Context, call *SpanningCall) error {
	if op := call.Request.Op; op != spanning.Look && op != spanning.Release {
		return nil
	}
	if !slices.ContainsFunc(call.Reply.Items, func(item spanning.Item) bool { return item.Held }) {
		return nil
	}
	return call.Core.promises.AwaitDeputy(ctx, nil, false)
}

func (r Reservations) awaitStable(ctx context.Context, call *SpanningCall) error {
	p := r.Fabric.pipeline
	for waited := time.Duration(0); !call.Stable(); {
		p.markActive()
		pause := min(stablePollInterval+waited/4, outagePollInterval)
		silent, unreachable, members := "a member", p.outage().Unreachable, call.Core.state.Load().members
		// A member that has left or was evicted need not answer: the others end its log.
		i := slices.IndexFunc(unreachable, func(o clock.Origin) bool { return members.StateOf(o) == member.Joined })
		if i >= 0 {
			silent = nameOf(members, unreachable[i])
		}
		if i >= 0 && waited > outageGrace || env.Sleep(ctx, p.cfg.Env.Clock, pause) != nil {
			return failure(HomeUnreachable, "all members of %s must confirm it, and %s does not answer", p.cfg.Name, silent)
		}
		waited += pause
	}
	return nil
}

// Report asks the registrars whether a unique key holds across the scopes of a collection. One that does not answer makes it inactive.
func (r Reservations) Report(ctx context.Context, coll *Collection, fields []string) (report spanning.Report, err error) {
	k := coll.SpanningKey(fields)
	if k == nil {
		return report, failure(UpgradeNeeded, "an earlier version has declared the unique key, and its values are not reserved yet")
	}
	err = r.Fabric.pipeline.drive(ctx, report.Collect(k))
	return report, err
}

// Run does the background work of the fabric's spanning keys until ctx ends. It retries what fails; the keys stay pending meanwhile.
func (r Reservations) Run(ctx context.Context) {
	clock, changed := r.Fabric.cfg.Env.Clock, make(chan struct{}, 1)
	defer r.Fabric.Observers().Watch(schema.Replicated, changed)()
	var sweeps sync.WaitGroup // a long sweep must not delay a new term
	defer sweeps.Wait()
	startSweeps := sync.OnceFunc(func() { sweeps.Go(func() { r.sweep(ctx) }) })
	var nextRecount time.Duration
	for retry := stablePollInterval; ctx.Err() == nil; retry = min(2*retry, auditInterval) {
		pause := sweepInterval
		if r.addSecrets(ctx) {
			pause = auditInterval
		}
		if _, used := r.Fabric.Collection(UniqueValuesCollection); used {
			startSweeps()
			if pause = retry; r.activate(ctx, &nextRecount) == nil {
				pause = auditInterval
			}
		}
		timer := clock.Timer(pause)
		select {
		case <-changed:
			retry = stablePollInterval
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// activate audits the pending keys. Stored duplicates are counted until they are gone, which takes at most a tenth of the time.
func (r Reservations) activate(ctx context.Context, nextRecount *time.Duration) error {
	now := r.Fabric.cfg.Env.Clock.Monotonic
	audits, err := r.Fabric.Promises().Audits(false)
	due := now() >= *nextRecount
	for _, a := range audits {
		if began := now(); !a.Recount || due {
			failed := r.Fabric.pipeline.drive(ctx, a.Start())
			if err = errors.Join(err, failed); a.Recount && failed == nil {
				*nextRecount = max(*nextRecount, began) + 10*(now()-began)
			}
		}
	}
	return err
}

// sweep calls Sweep for at most a fiftieth of the time.
func (r Reservations) sweep(ctx context.Context) {
	clock := r.Fabric.cfg.Env.Clock
	for pause := sweepInterval; env.Sleep(ctx, clock, pause) == nil; {
		began := clock.Monotonic()
		_ = r.Sweep(ctx) // it only saves space, and the next one tries again
		pause = max(sweepInterval, 50*(clock.Monotonic()-began))
	}
}

// Sweep removes the reservations of values that no row has, and all records of keys that are no longer declared.
func (r Reservations) Sweep(ctx context.Context) error {
	for after := ""; r.isAnchor(); {
		writes, next, err := r.obsoleteRecords(after)
		if err == nil && len(writes) > 0 {
			_, err = r.Fabric.Commit(ctx, Transaction{Writes: writes})
		}
		if err != nil {
			return err
		}
		if after = next; next == "" {
			break
		}
	}
	audits, err := r.Fabric.Promises().Audits(true)
	for _, a := range audits {
		err = errors.Join(err, r.Fabric.pipeline.drive(ctx, a.Start()))
	}
	return err
}

func (r Reservations) isAnchor() bool {
	self, members := r.Fabric.Membership()
	return self != 0 && members.Anchor() == self
}

func (r Reservations) obsoleteRecords(after string) (removals []Write, next string, err error) {
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	var declared []string
	for _, coll := range v.state.schema.WithUpkeep() {
		for _, k := range coll.Spanning {
			declared = append(declared, termKey(k.ID))
		}
	}
	err = v.Each(UniqueValuesCollection, after, false, func(d Document) bool {
		if prefix := d.Key[:strings.IndexByte(d.Key, ':')+1]; slices.Contains(declared, prefix) {
			next = prefix + "~" // skips the key's records
			return false
		}
		next = strings.Clone(d.Key)
		removals = append(removals, Write{Op: Remove, Collection: UniqueValuesCollection, Key: next, IgnoreAbsent: true})
		return len(removals) < spanning.PageSize
	})
	return removals, next, err
}

// addSecrets turns on the reservations of keys that an earlier version has declared without a secret. It reports whether there were any.
func (r Reservations) addSecrets(ctx context.Context) (found bool) {
	f := r.Fabric
	for _, coll := range f.Schema().WithUpkeep() {
		if !coll.DefinitionOnly() || !coll.Definition.NeedsSecret() {
			continue
		}
		if found = true; r.isAnchor() {
			_ = f.SchemaUpdate(ctx, setOptionIfUnchanged(coll, schema.ExtraUniqueSecret, f.Promises().NewSecret())) // Run tries again
		}
	}
	return found
}

// NewSecret returns a random key for the hashes of unique values, as a JSON string.
func (ps *Promises) NewSecret() string {
	return fmt.Sprintf(`"%016x%016x"`, ps.core.random(), ps.core.random())
}
