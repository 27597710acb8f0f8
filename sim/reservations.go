package sim

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/spanning"
)

// This file drives the step machines of package spanning in virtual time. It stands in for fabric.Reservations.

const (
	uniqueCallTimeout = 4_000_000 // microseconds
	uniqueCallRepeat  = 700_000   // an unanswered call is sent again, so every request can arrive twice
)

// reserve reports whether a prepared transaction lacks reservations. It then asks for them, and tries the transaction again.
func (c *commit) reserve(prepared *fabric.Prepared) bool {
	s, p := c.s, c.s.w.scope.planet
	needs, err := prepared.Unreserved(&c.writer)
	if err != nil {
		p.count.TakenValues++
		c.refused(err)
	}
	if needs == nil {
		return err != nil
	}
	c.retryAfter(c.writer.Reserve(s.w.scope.region, needs))
	return true
}

// retryAfter runs a machine for a transaction, and then tries that again.
func (c *commit) retryAfter(machine spanning.Step) {
	p := c.s.w.scope.planet
	p.drive(c.s, machine, func(err error) {
		switch {
		case err != nil || p.healed && c.attempts > 2:
			c.done(false, clock.Stamp{})
		case p.rng.chance(25) && !p.healed: // long enough for a rival to take the reservation
			c.again(p.rng.between(0, 3_000_000))
		default:
			c.again(1)
		}
	})
}

// drive runs a machine at a site. After a crash of that site, done is never called.
func (p *planet) drive(s *site, step spanning.Step, done func(error)) {
	if step.Then == nil {
		done(step.Err)
		return
	}
	replies, open := make([]spanning.Reply, len(step.Calls)), len(step.Calls)
	s.later(p.rng.between(1, 2+step.Pause.Microseconds()), func() {
		for i, call := range step.Calls {
			p.callScope(s, call, func(r spanning.Reply) {
				replies[i] = r
				if open--; open == 0 {
					p.drive(s, step.Then(replies), done)
				}
			})
		}
	})
}

func (p *planet) callScope(s *site, call spanning.Call, done func(spanning.Reply)) {
	life, answered := s.life, false
	answer := func(r spanning.Reply) {
		if !answered && s.up && s.life == life {
			answered = true
			done(r)
		}
	}
	transmit := func(from, to *site, arrive func()) {
		if from.name == to.name {
			p.after(1, arrive)
		} else {
			p.parent.net.transmit(p.parent.siteNamed(from.name), p.parent.siteNamed(to.name), arrive)
		}
	}
	for wait := int64(0); wait < uniqueCallTimeout; wait += uniqueCallRepeat {
		s.later(wait, func() {
			if answered {
				return
			}
			to := pick(&p.rng, p.region(call.Target).sites)
			if named := to.w.siteNamed(call.Location); named != nil {
				to = named
			} else if own := to.w.siteNamed(s.name); own != nil {
				to = own
			}
			transmit(s, to, func() {
				p.serveUnique(to, call.Request, func(r spanning.Reply) { transmit(to, s, func() { answer(r) }) })
			})
		})
	}
	s.later(uniqueCallTimeout, func() { answer(spanning.Reply{Err: errors.New("no answer")}) })
}

// serveUnique takes a request through its stages, and replies unless the site fails.
func (p *planet) serveUnique(s *site, request spanning.Request, reply func(spanning.Reply)) {
	if !s.serves() {
		return
	}
	call, until := &fabric.SpanningCall{Core: s.core, Request: &request, Regions: p.regionNames}, p.now+uniqueCallTimeout
	p.tamperUniqueRequest(s, call)
	p.tamperReferenceRequest(&request)
	var stage func()
	var await func(func() bool, func())
	await = func(ready func() bool, then func()) {
		if s.core != call.Core || p.now > until {
			return
		} else if ready() {
			then()
		} else {
			s.later(10_000, func() { await(ready, then) })
		}
	}
	finish := func() {
		if !call.Done() {
			stage()
			return
		}
		if p.cfg.Mutant == "unique-unlisted-rows" && request.Op == spanning.List {
			call.Reply.Items = nil
		}
		s.w.trace("%s answers %+v with %+v", s, request.Op, call.Reply)
		call.Close()
		reply(call.Reply)
	}
	stage = func() {
		s.submit(&commit{prepare: func() (*fabric.Prepared, error) {
			if s.core != call.Core {
				return nil, &fabric.Error{Code: fabric.Conflict}
			}
			return call.Prepare(s.wall())
		}, done: func(ok bool, stamp clock.Stamp) {
			// What an empty transaction has read must be durable too.
			await(func() bool { return ok && (!stamp.IsZero() || p.isIdle(s)) }, func() {
				call.Committed()
				await(func() bool {
					return call.Stable() || p.cfg.Mutant == "unique-early-release" && request.Op == spanning.Release ||
						p.cfg.Mutant == "reference-early-look" && request.Op == spanning.FenceChildren || p.cfg.Mutant == "reference-early-mark" && request.Op == spanning.MarkParents
				}, finish)
			})
		}})
	}
	stage()
}

func (p *planet) regionNames() (names []string, _ error) {
	for _, w := range p.regions() {
		names = append(names, w.scope.region)
	}
	return names, nil
}

// tamperUniqueRequest injects the "unique-" bugs that change a request.
func (p *planet) tamperUniqueRequest(s *site, call *fabric.SpanningCall) {
	switch q, mutant := call.Request, p.cfg.Mutant; {
	case mutant == "unique-no-fence" && q.Op == spanning.Release:
		q.Op = spanning.Look
	case mutant == "unique-any-version" && q.Op == spanning.Reserve:
		if _, err := call.Prepare(s.wall()); err == nil && len(call.Reply.Items) == 1 && call.Reply.Items[0].Version != "" {
			q.Items = slices.Clone(q.Items)
			q.Items[0].Version = call.Reply.Items[0].Version
		}
	}
}
