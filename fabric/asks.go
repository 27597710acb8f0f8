package fabric

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// PrepareAnswers is the step of the one who owns: it gives what this location owns to those who asked for it first, and names
// the heirs of closed incarnations where this location is the anchor. The result is empty when there is nothing to do.
func PrepareAnswers(c *Core, wallMs int64) (*Prepared, error) {
	return prepareAnswers(c, wallMs, false, Outage{})
}

func prepareAnswers(core *Core, wallMs int64, inOrder bool, outage Outage) (*Prepared, error) {
	p := core.begin(wallMs, inOrder)
	c := promising{core, p}
	if _, ok := p.schema.Collection(OwnersCollection); !ok || !joined(p.seen.members, p.seen.self) {
		return p, nil
	}
	taken, rights := map[string]bool{}, giving{promising: c}
	for _, a := range c.owners.open() {
		if a.at == p.seen.self && !c.owners.awaited(a.key) {
			if err := c.writeOwners(a.key, value.Null()); err != nil {
				return nil, err
			}
			continue
		}
		if a.until <= wallMs || !joined(p.seen.members, a.at) {
			if err := c.forgetAsk(a, wallMs); err != nil {
				return nil, err
			}
			continue
		}
		if slices.Contains(outage.Unreachable, a.at) {
			continue // what it was given would be out of reach for all other locations
		}
		if err := rights.answer(&a); err != nil {
			return nil, err
		}
		for _, name := range a.things {
			if taken[name] || c.owners.keeps(name, a.at) {
				continue
			}
			taken[name] = true
			if err := c.answer(a.at, name); err != nil {
				return nil, err
			}
		}
	}
	if err := c.giveBack(taken); err != nil {
		return nil, err
	}
	if p.seen.members.Anchor() == p.seen.self {
		if err := c.nameHeirs(); err != nil {
			return nil, err
		}
	}
	return p, rights.finish()
}

// answer gives a thing away if this location owns it.
func (c promising) answer(to clock.Origin, name string) error {
	t, ok := thingNamed(c.p.schema, name)
	if !ok || to == c.p.seen.self {
		return nil
	}
	here, err := c.own(t)
	if c.p.needs.lacks = nil; err != nil || !here { // what is elsewhere is for others to answer
		return err
	}
	return c.writeOwners("t:"+name, givenTo(to))
}

// giveBack returns unique values that nobody here asks for any more: they came too late, or before a crash.
func (c promising) giveBack(asked map[string]bool) error {
	for _, name := range c.owners.values() {
		t, ok := thingNamed(c.p.schema, name)
		if !ok || asked[name] {
			continue
		}
		here, err := c.own(t)
		if c.p.needs.lacks = nil; err == nil && here && c.p.needs.named(name).given {
			err = c.writeOwners("t:"+name, value.Null())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leftAfterMs is how long after its end an ask is taken for one that its location forgot, in a crash for instance.
const leftAfterMs = 30_000

func (c promising) forgetAsk(a ask, wallMs int64) error {
	if c.p.seen.members.Anchor() != c.p.seen.self || a.until+leftAfterMs > wallMs && c.p.seen.members.StateOf(a.at) != member.Closed {
		return nil
	}
	return c.writeOwners(a.key, value.Null())
}

// nameHeirs lets the anchor inherit what closed incarnations owned. The final end of their logs is applied here.
func (c promising) nameHeirs() error {
	for _, m := range c.p.seen.members.Members() {
		if m.State != member.Closed || c.owners.heir(m.Origin) != m.Origin {
			continue
		}
		c.p.alone = true // the anchor may be moved by what comes between
		if err := c.writeOwners(fmt.Sprintf("h:%d", m.Origin), givenTo(c.p.seen.self)); err != nil {
			return err
		}
	}
	return nil
}

// Asking is what a commit asks other locations for. It is a step machine: whoever commits drives it, production with goroutines
// (pipeline.holdings) and the simulator in virtual time. One ask serves the whole commit, however often the transaction is
// prepared: what was gathered may be given to an older request of another location until the transaction is sequenced.
//
//	Need ──> Prepare, commit ──> Here? ──> prepare the transaction, Conclude, commit ──> done
//	            ^                                  │ it lacks something
//	            └──────────────────────────────────┘            given up: Prepare with End set, commit
type Asking struct {
	ask
	End       bool              // nothing more is wanted: Prepare takes the ask back
	documents map[string]string // of all things asked for, by name: the key of the document whose home it is, or ""
	// InVain is how often nobody has given rights of counters that were asked for: then more locations are asked.
	InVain int
}

// Asked says whether there is an ask that must be taken back in the end.
func (a *Asking) Asked() bool { return a.key != "" }

// Need takes in what a transaction lacks, and says whether the ask has to be written for it. Until is when nobody waits any more, in
// wall time.
func (a *Asking) Need(t *Prepared, until int64) (write bool) {
	if a.documents == nil {
		a.documents = map[string]string{}
	}
	for _, n := range t.needs.things {
		if _, asked := a.documents[n.name]; !asked {
			a.things, write = append(a.things, n.name), true
			a.documents[n.name] = n.document
		}
	}
	if write = a.wants(t) || write; write {
		a.until = until
	}
	return write
}

// Prepare writes the ask, or takes it back.
func (a *Asking) Prepare(core *Core, wallMs int64) (*Prepared, error) {
	return a.prepare(core, wallMs, false)
}

func (a *Asking) prepare(core *Core, wallMs int64, inOrder bool) (*Prepared, error) {
	p := core.begin(wallMs, inOrder)
	if a.End {
		core.owners.abandon(a.key)
		return p, a.Conclude(core, p)
	}
	if a.at = p.seen.self; a.age == 0 {
		a.age = uint64(p.seen.now.Next())
		a.key = fmt.Sprintf("a:%d-%d-%x", a.at, a.age, core.random())
	}
	core.owners.await(a.key)
	return p, (promising{core, p}).writeOwners(a.key, a.document())
}

// Here says whether this location owns all that was asked for.
func (a *Asking) Here(core *Core) (bool, error) {
	lacks, err := a.elsewhere(core)
	if err != nil || len(lacks) > 0 {
		return false, err
	}
	return a.granted(core)
}

func (a *Asking) elsewhere(core *Core) ([]need, error) {
	p := core.begin(0, false)
	for _, name := range a.things {
		if t, ok := thingNamed(p.schema, name); ok {
			if _, err := (promising{core, p}).own(t); err != nil {
				return nil, err
			}
		}
	}
	return p.needs.lacks, nil
}

// Conclude takes the ask back as part of a transaction. What is left over goes back to the location that gives it out: rights to use
// unique values, and homes of documents that do not exist.
func (a *Asking) Conclude(core *Core, p *Prepared) error {
	c := promising{core, p}
	for _, name := range a.things {
		t, ok := thingNamed(p.schema, name)
		if !ok || p.needs.named(name) != nil {
			continue
		}
		idle, err := t.kind == thingValue, error(nil)
		if document := a.documents[name]; document != "" {
			idle, err = c.absent(t.collection, document)
		}
		if err != nil || !idle {
			if err != nil {
				return err
			}
			continue
		}
		if here, err := c.own(t); err != nil {
			return err
		} else if here && p.needs.named(name).given {
			if err := c.writeOwners("t:"+name, value.Null()); err != nil {
				return err
			}
		}
	}
	p.needs.lacks = nil // what is elsewhere is not needed any more
	return c.writeOwners(a.key, value.Null())
}

// absent says whether there is no document with a key.
func (c promising) absent(in *Collection, key string) (bool, error) {
	d, err := c.document(c.p, in, key, false)
	return err == nil && !d.stored, err
}

// holdings is missing while another location owns what the transaction needs.
func (p *pipeline) holdings(t *Prepared, c *committing) acquisition {
	if len(t.needs.lacks) == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		ctx, done := context.WithTimeout(ctx, patienceForHomes)
		defer done()
		if err := p.refuseLacks(ctx, t.needs.lacks); err != nil {
			return err
		}
		if c.asks == nil {
			c.asks = &Asking{}
		}
		if c.asks.Need(t, p.wall()+patienceForHomes.Milliseconds()) {
			if _, err := p.commit(ctx, committing{}, c.asks.prepare); err != nil {
				return err
			}
		}
		return p.awaitThings(ctx, c.asks)
	}
}

// patienceForHomes is how long a commit waits for things of other locations when its caller would wait longer.
const patienceForHomes = 10 * time.Second

// awaitThings waits until this location owns what was asked for.
func (p *pipeline) awaitThings(ctx context.Context, a *Asking) error {
	timer := p.cfg.Env.Clock.Timer(outageEvery)
	defer timer.Stop()
	for {
		wake := p.changed.wait()
		if err := p.gate.check(); err != nil {
			return err
		}
		core := p.core.Load()
		lacks, err := a.elsewhere(core)
		if err != nil || len(lacks) == 0 {
			return p.latched(err)
		}
		select {
		case <-wake:
		case <-timer.C():
			if err := p.refuseLacks(ctx, lacks); err != nil {
				return err
			}
			timer.Reset(outageEvery)
		case <-ctx.Done():
			return unreachable(core, lacks, "did not answer in time").from(ctx.Err())
		}
	}
}

// refuseLacks fails a FailFast request that needs something from an unreachable location.
func (p *pipeline) refuseLacks(ctx context.Context, lacks []need) error {
	var blocking []need
	cause := p.refusal(ctx, func(o Outage) bool {
		blocking = o.blocking(lacks)
		return len(blocking) > 0
	})
	if cause == nil {
		return nil
	}
	return unreachable(p.core.Load(), blocking, "is unreachable").from(cause)
}

func unreachable(core *Core, lacks []need, why string) *Error {
	var at []string
	members := core.state.Load().members
	for _, n := range lacks {
		if name := nameOf(members, n.owner); !slices.Contains(at, name) {
			at = append(at, name)
		}
	}
	what := "the home of the document is"
	if lacks[0].kind == thingValue {
		what = "the unique values are given out at"
	}
	return failure(HomeUnreachable, "nothing was written: %s %s, which %s", what, strings.Join(at, ", "), why).in(lacks[0].collection.Name, "")
}

// concluding makes the transaction take the ask of its commit back.
func (a *Asking) concluding(prepare prepareFunc) prepareFunc {
	return func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		t, err := prepare(core, wall, inOrder)
		if err != nil || t.Lacks() || t.Empty() || t.Quiet {
			return t, err // what writes nothing takes nothing back: pipeline.takeBack does
		}
		return t, a.Conclude(core, t)
	}
}

// takeBack withdraws the ask of a commit that ended without using it.
func (p *pipeline) takeBack(a *Asking) {
	if a == nil || !a.Asked() {
		return
	}
	if p.core.Load().owners.abandon(a.key); a.End {
		return
	}
	a.End = true
	p.returns.Go(func() { // beside the answer to the caller
		ctx, done := context.WithTimeout(context.Background(), patienceForHomes)
		defer done()
		_, _ = p.commit(ctx, committing{}, a.prepare) // should it fail, prepareAnswers removes the ask
	})
}

// answerAsks gives away what others ask for, as long as the fabric is open.
func answerAsks(ctx context.Context, f *Fabric) {
	for ctx.Err() == nil {
		core := f.Core()
		select {
		case <-core.owners.wake:
		case <-core.retired.done:
			if f.pipeline.gate.closed() != nil {
				return
			}
			continue
		case <-ctx.Done():
			return
		}
		_, err := f.pipeline.commit(ctx, committing{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
			return prepareAnswers(core, wall, inOrder, f.pipeline.outage())
		})
		if err != nil && !errors.Is(err, context.Canceled) && env.Sleep(ctx, f.cfg.Env.Clock, answerAgain) == nil {
			core.owners.stir()
		}
	}
}

// answerAgain is how long to wait after answers could not be committed.
const answerAgain = 100 * time.Millisecond

// stir has the owner look again.
func (o *owners) stir() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Asked says whether somebody may wait for an answer of this location (PrepareAnswers), for those who drive a core themselves.
func Asked(core *Core) bool {
	select {
	case <-core.owners.wake:
		return true
	default:
		return false
	}
}

// due says whether anything is open or may have to be inherited.
func (o *owners) due(members member.Table) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.space != nil && (len(o.asks)+len(o.reserved) > 0 || len(o.heirs) < closedMembers(members))
}

func closedMembers(members member.Table) (n int) {
	for _, m := range members.Members() {
		if m.State == member.Closed {
			n++
		}
	}
	return n
}
