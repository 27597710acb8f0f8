package fabric

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
)

// rights are missing while this location may not change a bounded counter as far as the transaction wants it. Whether the
// counter itself allows it is certain once everything is applied here that others had committed when the request came.
func (p *pipeline) rights(t *Prepared, c *committing) acquisition {
	if len(t.needs.short) == 0 {
		return nil
	}
	s := &t.needs.short[0]
	for i := range t.needs.short {
		if t.needs.short[i].beyond() {
			s = &t.needs.short[i]
		}
	}
	if !s.beyond() {
		return func(ctx context.Context) error { return p.askForRights(ctx, t, c, s) }
	}
	if c.fresh || p.cfg.Fresh == nil || s.doc.collection.Local {
		return func(ctx context.Context) error { return p.refused(ctx, p.core.Load(), s.refusal()) }
	}
	return func(ctx context.Context) error {
		ctx, done := context.WithTimeout(ctx, patienceForHomes)
		defer done()
		wait, stop := p.until(ctx, func() error { return p.refusal(ctx, func(o Outage) bool { return len(o.Silent) > 0 }) })
		defer stop()
		behind, err := p.cfg.Fresh(wait)
		if err != nil {
			return failure(RightsUnreachable, "nothing was written: %s did not answer, and may have changed the counter; at this location %s",
				listed(behind), s.refusal().Message).in(s.doc.collection.Name, s.doc.key).from(cmp.Or(context.Cause(wait), err))
		}
		c.fresh = true
		return nil
	}
}

// Refused says why no location could commit a transaction, as far as is known here: a bounded counter would leave its bounds. It is
// for those who drive a core themselves.
func Refused(p *Prepared) error {
	for i := range p.needs.short {
		if s := &p.needs.short[i]; s.beyond() {
			return s.refusal()
		}
	}
	return nil
}

func listed(locations []string) string {
	if len(locations) == 0 {
		return "other locations"
	}
	return strings.Join(locations, ", ")
}

// widenAfter is how long a location waits for rights before it asks more locations for them.
const widenAfter = 500 * time.Millisecond

// askForRights asks other locations for rights, and waits until enough are here or the counter has changed so far that there are
// none. Then the transaction is prepared again. Requests of one location for the same counter share an ask: what the first is
// given is mostly enough for all.
func (p *pipeline) askForRights(ctx context.Context, t *Prepared, c *committing, s *shortage) error {
	now, core := p.cfg.Env.Clock.Monotonic(), p.core.Load()
	if c.rightsBy == 0 {
		c.rightsBy = now + patienceForHomes
	}
	left := c.rightsBy - now
	if left <= 0 {
		return s.unreachable(core)
	}
	for i := range t.needs.short {
		p.outage().reachableFirst(t.needs.short[i].others)
	}
	wait, stop := p.until(ctx, func() error { return p.refusal(ctx, func(o Outage) bool { return o.starves(s) }) })
	defer stop()
	if wait.Err() != nil {
		return s.unreachable(core).from(context.Cause(wait))
	}
	if c.asks == nil && !core.owners.askedHere(t) {
		c.asks = &Asking{}
	}
	if c.asks != nil && c.asks.Need(t, p.wall()+left.Milliseconds()) {
		if _, err := p.commit(ctx, committing{}, c.asks.prepare); err != nil {
			return err
		}
	}
	timer := p.cfg.Env.Clock.Timer(min(widenAfter, left))
	defer timer.Stop()
	for {
		wake := p.changed.wait()
		if err := p.gate.check(); err != nil {
			return err
		}
		if again, err := s.moved(p.core.Load(), t, c.asks); err != nil || again {
			return p.latched(err)
		}
		select {
		case <-wake:
		case <-timer.C():
			if c.asks != nil {
				c.asks.InVain++
			}
			return nil
		case <-wait.Done():
			return s.unreachable(core).from(context.Cause(wait))
		}
	}
}

// moved says whether it is worth while to prepare a transaction again: for one that has asked when that is answered, for others
// when the document has changed or nobody asks any more.
func (s *shortage) moved(core *Core, t *Prepared, a *Asking) (bool, error) {
	if a != nil {
		return a.Here(core)
	}
	record, _, err := core.db.Get(s.doc.dkey)
	return !bytes.Equal(record, s.doc.old) || !core.owners.askedHere(t), err
}

// unreachable says who has the rights that did not come.
func (s *shortage) unreachable(core *Core) *Error {
	if len(s.others) == 0 {
		return failure(RightsUnreachable, "nothing was written: %s has room, but its declaration has not reached every location yet, and nobody can use it until then", s.path).
			in(s.doc.collection.Name, s.doc.key)
	}
	var at []string
	members := core.state.Load().members
	for _, h := range s.others {
		at = append(at, nameOf(members, h.at))
	}
	return failure(RightsUnreachable, "nothing was written: %s has room, but the rights to change it so are at %s, and did not come in time", s.path, listed(at)).
		in(s.doc.collection.Name, s.doc.key)
}

// askedHere says whether a commit that still waits here has asked for the rights that one lacks.
func (o *owners) askedHere(t *Prepared) bool {
	for _, a := range o.open() {
		if a.at != t.seen.self || !o.awaited(a.key) {
			continue
		}
		for i := range t.needs.short {
			s := &t.needs.short[i]
			w := wish{collection: s.doc.collection.Identity(), key: s.doc.key, path: s.path, side: s.side}
			if slices.ContainsFunc(a.wishes, func(o wish) bool { return o.same(&w) }) {
				return true
			}
		}
	}
	return false
}
