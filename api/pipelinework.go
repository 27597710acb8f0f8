package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Each location with a fabric runs its pipelines, for the slices of their subscriptions that it handles.

// PipelineFabric is a fabric at this location whose pipelines work.
type PipelineFabric struct {
	Tenant, Name string
	Fabric       *fabric.Fabric
}

const (
	pipelinePace = time.Second      // between two looks at which pipelines there are
	pipelineRest = 2 * time.Second  // after an error
	pipelineIdle = 10 * time.Second // between two looks at slices when no messages come
)

// piping is a pipeline at work at this location.
type piping struct {
	globalVerbs
	deployed
	call  *Call
	end   context.CancelFunc
	ended chan struct{}
	busy  atomic.Bool // it works, and keeps the homes of its slices

	looked   time.Duration // when lookFurther did last
	asking   atomic.Bool   // it asks for a slice
	arranged time.Duration // when arrangePlaces did last

	maxMessage int // bytes that the fabric takes in one message

	plan    *flow.Plan
	main    string      // the stream of its subscription; empty with the placement everywhere
	starts  []tailState // where it began in other streams
	global  *global
	known   *sharing
	further map[string]*sharing // likewise, of other streams
	parts   map[string]*pipedSlice
}

func (w *piping) key() string { return w.call.area() + "/" + w.name }

// Work runs the pipelines of the fabrics that are here, until the context ends.
func (p Pipelines) Work(ctx context.Context, fabrics func() []PipelineFabric) {
	t := p.service.clock.Timer(pipelinePace)
	defer t.Stop()
	var at []*piping
	seen := map[*fabric.Fabric]uint64{}
	sources := sourceSweep{service: p.service}
	for {
		here := fabrics()
		sources.run(ctx, here)
		at = p.arrange(ctx, at, here, seen)
		select {
		case <-ctx.Done():
			for _, w := range at {
				<-w.ended
			}
			return
		case <-p.service.pipelines.changed:
		case <-t.C():
		}
		t.Reset(pipelinePace)
	}
}

// arrange starts and ends pipelines, as they are deployed now. seen has the commits up to which fabrics were looked at.
func (p Pipelines) arrange(ctx context.Context, at []*piping, fabrics []PipelineFabric, seen map[*fabric.Fabric]uint64) (out []*piping) {
	there := map[*fabric.Fabric]bool{}
	for _, in := range fabrics {
		there[in.Fabric] = true
		if _, some := in.Fabric.Collection(PipelinesCollection); !some && len(pipingIn(at, in.Fabric)) == 0 {
			continue
		}
		v := in.Fabric.View()
		number := v.Number()
		shut(v)
		if seen[in.Fabric] == number {
			out = append(out, pipingIn(at, in.Fabric)...)
			continue
		}
		all, err := pipelinesIn(in.Fabric)
		if err != nil {
			p.service.pipelines.log.Warn("the pipelines of a fabric cannot be read", "fabric", in.Name, "error", err)
			out = append(out, pipingIn(at, in.Fabric)...)
			continue
		}
		seen[in.Fabric] = number
		out = append(out, p.adjust(ctx, pipingIn(at, in.Fabric), in, all)...)
	}
	for _, w := range at {
		if !there[w.call.Fabric] {
			p.stop(w)
			delete(seen, w.call.Fabric)
		}
	}
	return out
}

func pipingIn(at []*piping, in *fabric.Fabric) (out []*piping) {
	for _, w := range at {
		if w.call.Fabric == in {
			out = append(out, w)
		}
	}
	return out
}

func (p Pipelines) stop(w *piping) {
	w.end()
	<-w.ended
	p.service.pipelines.stands(w.key(), "")
}

// adjust makes the pipelines at work in a fabric those that are deployed.
func (p Pipelines) adjust(ctx context.Context, at []*piping, in PipelineFabric, all []deployed) (out []*piping) {
	here, running := p.service.planet.Local().Name, map[deployed]bool{}
	wanted := map[deployed]bool{}
	for _, d := range all {
		wanted[d] = !d.stopped && d.runsAt(here)
	}
	for _, w := range at {
		if wanted[w.deployed] {
			running[w.deployed] = true
			out = append(out, w)
			continue
		}
		p.stop(w)
		next := slices.IndexFunc(all, func(d deployed) bool { return d.id == w.id })
		if w.id != "" && next < 0 {
			_ = p.forgetState(ctx, w.call, &w.deployed) // what is left takes some bytes
		}
		if w.id != "" && (next < 0 || w.sendsRequests() && !all[next].sendsRequests()) {
			_ = w.messenger().remove(ctx)
		}
	}
	for _, d := range all {
		if running[d] || !wanted[d] {
			continue
		}
		c := &Call{Identity: access.Identity{Tenant: in.Tenant, User: access.RootUser}, Tenant: in.Tenant, FabricName: in.Name, Fabric: in.Fabric}
		w := &piping{globalVerbs: globalVerbs{StreamsOf(p.service)}, deployed: d, call: c, ended: make(chan struct{})}
		var lasts context.Context
		lasts, w.end = context.WithCancel(ctx)
		go func() {
			defer close(w.ended)
			w.run(lasts)
		}()
		out = append(out, w)
	}
	return out
}

// run handles messages until the context ends. After an error it waits, visibly, and tries again.
func (w *piping) run(ctx context.Context) {
	runs := w.service.pipelines
	for ctx.Err() == nil {
		w.busy.Store(true)
		err := w.work(ctx)
		if w.busy.Store(false); w.global != nil {
			fabric.HomesFree(w.global.at.core)
		}
		if ctx.Err() != nil || errors.Is(err, streaming.ErrClosed) {
			return
		}
		if again := errors.Is(err, streaming.ErrMoved) || errors.Is(err, streaming.ErrReplaced); !again {
			runs.stands(w.key(), AsError(err).Message)
			runs.log.Warn("a pipeline waits", "pipeline", w.name, "fabric", w.call.FabricName, "error", err)
		}
		if env.Sleep(ctx, w.service.clock, pipelineRest) != nil {
			return
		}
	}
}

// open finds the subscription, and makes what each location has by itself.
func (w *piping) open(ctx context.Context) (err error) {
	if w.plan, err = w.compile(); err != nil {
		return err
	}
	w.main, w.starts, w.further = w.subscribed(w.plan), startsIn(w.deployed.starts), map[string]*sharing{}
	w.maxMessage = fabric.LimitsOf(w.call.Fabric).DocumentBytes
	p := Pipelines{w.service}
	for _, s := range neededBy(w.name, w.plan.Program) {
		if s.Local {
			if err := p.provideOne(ctx, w.call, s); err != nil {
				return err
			}
		}
	}
	if w.main == "" {
		return p.provideStates(ctx, w.call)
	}
	at, _, err := subscriptionOf(w.call, w.main, pipelinePrefix+w.name)
	if err != nil {
		return err
	}
	if w.global, err = globalOf(at); err != nil {
		return err
	}
	if w.global == nil {
		return Fail(SubscriptionNotFound, "the subscription %s of %s has not arrived yet", quote(at.subscription), quote(at.name))
	}
	w.known, w.parts = w.service.globals.of(w.global.id), map[string]*pipedSlice{}
	return nil
}

// work handles messages until something fails.
func (w *piping) work(ctx context.Context) error {
	if err := w.open(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer cancel()
	ready := make(chan struct{}, 1)
	for _, s := range w.plan.Inputs {
		if s.Target != w.main {
			beside.Go(func() { w.follow(ctx, s.Target, ready) })
		}
	}
	if w.sendsRequests() {
		beside.Go(func() { w.sendRequests(ctx) })
		beside.Go(func() { w.endFormer(ctx) })
	}
	if w.main == "" {
		return w.workHere(ctx, ready)
	}
	return w.workGlobal(ctx, ready)
}

// follow tells ready when a stream has more messages.
func (w *piping) follow(ctx context.Context, stream string, ready chan struct{}) {
	for ctx.Err() == nil {
		in, ok := w.call.Fabric.Collection(stream)
		if !ok {
			return // the next step fails
		}
		changed := fabric.MoreMessages(w.call.Fabric, in)
		select {
		case ready <- struct{}{}:
		default:
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// workGlobal handles the slices of the subscription that are here.
func (w *piping) workGlobal(ctx context.Context, ready chan struct{}) error {
	timer := w.service.clock.Timer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		v, in, err := w.global.at.open()
		if err != nil {
			return err
		}
		changed := fabric.MoreMessages(w.call.Fabric, in)
		shut(v)
		if now, err := globalOf(w.global.at); err != nil || now == nil || now.id != w.global.id {
			return errors.Join(streaming.ErrReplaced, err)
		}
		more, wait, err := w.round(ctx)
		if err == nil {
			w.arrangePlaces()
			err = w.look(w.global, w.known, ready)
		}
		if err == nil {
			err = w.lookFurther(ready)
		}
		if err != nil {
			return err
		}
		w.service.pipelines.stands(w.key(), "")
		if more {
			continue
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-ready:
		case <-timer.C():
		}
	}
	return ctx.Err()
}

// round does a step of each slice that this location handles. It tells whether there is more to do, and how long the next round can wait.
func (w *piping) round(ctx context.Context) (more bool, wait time.Duration, err error) {
	wait = pipelineIdle
	w.known.mu.Lock()
	if len(w.known.elsewhere) > 0 { // they may have to come here
		wait = lookEvery
	}
	w.known.mu.Unlock()
	for _, known := range w.further {
		if len(known.elsewhere) > 0 {
			wait = lookEvery
		}
	}
	finder := puller{globalVerbs: w.globalVerbs, global: w.global, known: w.known}
	for _, one := range w.global.all() {
		here, err := finder.handles(ctx, one)
		if err != nil {
			return false, 0, err
		}
		if !here {
			delete(w.parts, one.Name)
			continue
		}
		again, next, err := w.advance(ctx, one)
		if errors.Is(err, streaming.ErrMoved) && w.global.at.core == w.call.Fabric.Core() {
			delete(w.parts, one.Name) // another location has it
			continue
		}
		if err != nil {
			return false, 0, err
		}
		more, wait = more || again, min(wait, next)
	}
	return more, wait, nil
}

// resume goes on from a state.
func (x *pipedSlice) resume(one slicing.Slice, state []byte) error {
	tails, rest, err := readTails(state)
	if err != nil {
		return err
	}
	if x.run, x.adopted, err = x.pipe.resumed(rest); err != nil {
		return err
	}
	x.state = rest
	return x.openTails(one, tails)
}

// lookFurther asks for slices that wait at other locations with messages of streams other than that of the subscription.
func (w *piping) lookFurther(ready chan struct{}) error {
	now := w.service.clock.Monotonic()
	if len(w.plan.Inputs) == 1 && w.plan.Inputs[0].Target == w.main || now-w.looked < lookEvery {
		return nil
	}
	w.looked = now
	v := w.call.Fabric.View()
	defer shut(v)
	self, _ := fabric.Standing(w.call.Fabric)
	for _, one := range w.global.all() {
		belongs := w.known.belongs(one) // only this goroutine changes it
		if term, _, err := termOf(v, fabric.SliceKey(w.global.id, one.Name)); err != nil || term == "" && (belongs == self || belongs == 0) {
			w.ask(one, ready) // triggers come without messages, too
			return err
		}
	}
	for _, s := range w.plan.Inputs {
		if s.Target == w.main {
			continue
		}
		in, err := streamIn(v, s.Target)
		if err != nil {
			return err
		}
		known := w.further[s.Target]
		if known == nil {
			known = &sharing{elsewhere: map[string]*waiting{}}
			w.further[s.Target] = known
		}
		if err := known.arrivals(v, in, w.global.at.core); err != nil {
			return err
		}
		for _, one := range w.global.all() {
			if w.parts[one.Name] != nil {
				delete(known.elsewhere, one.Name)
				continue
			}
			_, doc, err := termOf(v, fabric.SliceKey(w.global.id, one.Name))
			if err != nil {
				return err
			}
			state, err := fabric.StateIn(doc)
			if err != nil {
				return err
			}
			tails, _, err := readTails(state)
			if err != nil {
				return err
			}
			if known.dueAfter(startOf(w.starts, tails, in.ID()), one, now, w.known.belongs(one) == self, false) {
				w.ask(one, ready)
				return nil
			}
		}
	}
	return nil
}

// ask asks for a slice beside the work, one at a time.
func (w *piping) ask(one slicing.Slice, ready chan struct{}) {
	if !w.asking.CompareAndSwap(false, true) {
		return
	}
	global := w.global
	w.service.globals.background(claimWithin, func(ctx context.Context) {
		_ = w.claim(ctx, global, joinWithin, one) // it is asked for again later
		w.asking.Store(false)
		select {
		case ready <- struct{}{}:
		default:
		}
	})
}

// advance does a step of a slice.
func (w *piping) advance(ctx context.Context, one slicing.Slice) (more bool, wait time.Duration, err error) {
	x, _, err := w.taken(w.global, w.known, one, w.busy.Load)
	if err != nil {
		return false, 0, err
	}
	part := w.parts[one.Name]
	if part == nil || part.slice != x {
		if part, err = w.openSlice(one, x); err != nil || part == nil {
			return false, handoverPoll, err
		}
		w.parts[one.Name] = part
	}
	if more, wait, err = part.stepOrHandOver(ctx, one.Origin); err != nil {
		delete(w.parts, one.Name) // what it has in memory may not be what is stored
	}
	return more, wait, err
}
