package fabric

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Every location obeys a promise from the moment when it applies the declaration. The promise holds later: once no write can
// arrive any more whose author did not know it, and no document breaks it. The owner of the promises finds out when, and says
// so in the schema document (schema.Activation). It takes three steps:
//
//  1. It waits until every member has applied the declaration. Then it has all writes that were made without knowing it.
//  2. It waits until every member has those writes as well. Only then can no write arrive that obeys the promise but had not
//     seen one that does not: a merge of two such writes could break the promise.
//  3. It looks at all documents. None that keeps the promise can break it from here on.

// activation is where the activation of the pending promises of one collection stands. It is in memory: after a restart the
// steps begin anew.
type activation struct {
	pending map[string]uint64 // the promises by name, with the numbers of their declarations
	known   clock.Vector      // what is stable when every member knows the declarations
	settled clock.Vector      // what is stable when every member has what was written before, nil before the first step is done
	inspect map[string]inspection
	looked  string // key of the last document looked at
	broken  map[string]schema.Violations
	done    bool  // all documents were looked at
	at      int64 // when that was, Unix milliseconds
}

// inspection says whether a document breaks a promise.
type inspection func(key string, doc value.Value) (breaks bool, err error)

const (
	inspected      = 512 // documents that one step looks at
	violationsKept = 20  // keys that the state of a promise lists
)

// Activate does one step of activating promises. It runs while no group is open. It returns a schema change when there is
// something to say, which is to be committed then, and whether more can be done at once.
func Activate(c *Core) (change SchemaChange, more bool, err error) {
	if c.usable() != nil || c.pub.self == 0 {
		return nil, false, nil
	}
	if change := settleRights(c); change != nil {
		return change, false, nil
	}
	for _, in := range c.pub.schema.WithUpkeep() {
		pending := pendingOf(in)
		if len(pending) == 0 || !c.checks.know(in) || c.owners.heir(in.Promises.Owner) != c.pub.self {
			delete(c.upkeep.activations, in.Number)
			continue
		}
		a := c.upkeep.activations[in.Number]
		switch {
		case a != nil && a.done && a.announced(in):
			a.pending = pending // the others are active now
		case a == nil || !maps.Equal(a.pending, pending):
			a = &activation{pending: pending, known: c.pub.vector}
			c.upkeep.activations[in.Number] = a
		}
		again, err := a.step(c, in)
		if err != nil {
			return nil, false, err
		}
		if more = more || again; a.done && !a.announced(in) {
			return announce(in, a), more, nil
		}
	}
	return nil, more, nil
}

func pendingOf(in *Collection) map[string]uint64 {
	pending := map[string]uint64{}
	for _, name := range in.Promises.Names() {
		if !in.Active(name) {
			pending[name] = in.Promises.Numbers[name]
		}
	}
	return pending
}

// step goes on as far as it can without waiting, but looks at a bounded number of documents.
func (a *activation) step(c *Core, in *Collection) (more bool, err error) {
	if !c.pub.stable.Dominates(a.known) {
		return false, nil
	}
	if a.settled == nil {
		a.settled = c.pub.vector
	}
	if !c.pub.stable.Dominates(a.settled) {
		return false, nil
	}
	if building(in) {
		return false, nil // the inspection uses the index, and so does every write of a new value
	}
	if a.done {
		if mended, err := a.mended(c, in); err != nil || !mended {
			return false, err
		}
		a.done = false
	}
	if a.looked == "" {
		a.inspect, a.broken = inspections(c, in, a.pending, func(key string) (value.Value, bool, error) { return storedDocument(c, in, key) }), map[string]schema.Violations{}
	}
	seen := 0
	err = a.each(c, in, a.looked, func(key string, doc value.Value) error {
		seen++
		a.looked = key
		return a.look(key, doc)
	}, func() bool { return seen < inspected })
	if a.done = err == nil && seen < inspected; a.done {
		a.looked, a.at = "", c.pub.vector.Newest().Millis()
	}
	return err == nil && !a.done, err
}

// building says whether the index of a unique key is still being filled.
func building(in *Collection) bool { return slices.ContainsFunc(in.Promises.Names(), in.Building) }

// look notes which promises a document breaks.
func (a *activation) look(key string, doc value.Value) error {
	for name, inspect := range a.inspect {
		breaks, err := inspect(key, doc)
		if err != nil {
			return err
		}
		if breaks {
			b := a.broken[name]
			b.Number = a.pending[name]
			if b.Count++; len(b.Keys) < violationsKept {
				b.Keys = append(b.Keys, key)
			}
			a.broken[name] = b
		}
	}
	return nil
}

// mended says whether one of the documents that are known to break a promise keeps it by now, so that it is worth looking at
// all of them again.
func (a *activation) mended(c *Core, in *Collection) (bool, error) {
	for name, b := range a.broken {
		for _, key := range b.Keys {
			doc, there, err := storedDocument(c, in, key)
			if err != nil || !there {
				return err == nil, err
			}
			if breaks, err := a.inspect[name](key, doc); err != nil || !breaks {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// each visits the documents behind a key, expired ones too: another location may still show them.
func (a *activation) each(c *Core, in *Collection, after string, visit func(key string, doc value.Value) error, more func() bool) error {
	if len(a.inspect) == 0 {
		return nil
	}
	var failed error
	v := &View{core: c, reader: c.db, state: c.state.Load()}
	err := v.each(in, after, false, func(d Document) bool {
		doc, err := d.Value()
		if err == nil {
			err = visit(d.Key, doc)
		}
		failed = err
		return err == nil && more()
	})
	return errors.Join(err, failed)
}

// outcome is the text that tells the state of all promises of the collection.
func (a *activation) outcome(in *Collection) string {
	next := schema.Activation{Active: map[string]uint64{}, Since: map[string]int64{}, Broken: a.broken}
	for _, name := range in.Promises.Names() {
		if _, broken := a.broken[name]; !broken {
			next.Active[name] = in.Promises.Numbers[name]
			next.Since[name] = a.at
			if in.Active(name) {
				next.Since[name] = in.Activation.Since[name]
			}
		}
	}
	return next.Text()
}

// announced says whether the schema document tells what was found.
func (a *activation) announced(in *Collection) bool {
	return a.outcome(in) == in.Extra[schema.ExtraActive]
}

// announce makes the change that tells what was found, unless the promises were declared otherwise meanwhile.
func announce(in *Collection, a *activation) SchemaChange {
	text, pending := a.outcome(in), a.pending
	return func(s *schema.Schema) ([]Write, error) {
		now, ok := s.Identified(in.Identity())
		if !ok || !maps.Equal(pendingOf(now), pending) {
			return nil, nil
		}
		extra := value.Object(value.Member{Name: schema.ExtraActive, Value: value.String(text)})
		return []Write{NewWrite(Update, home(now.Local), now.Key(), value.Object(value.Member{Name: "extra", Value: extra}))}, nil
	}
}

// activateRound does what can be done at once to activate promises. What fails is tried again in the next round.
func activateRound(ctx context.Context, f *Fabric) (more bool) {
	if f.Failure() != nil {
		return false
	}
	var change SchemaChange
	var err error
	f.pipeline.between(func(core *Core) { change, more, err = Activate(core) })
	if err == nil && change != nil {
		err = f.SchemaUpdate(ctx, change)
	}
	return more && f.pipeline.latched(err) == nil
}

const (
	activationWait  = 3 * time.Second // how long a declaration waits for other locations, after its own work
	activationEvery = 5 * time.Millisecond
)

// AwaitPromises waits until the promises of a collection are active, or it is known why they are not, and the rights of its new
// counters can be used, or it takes too long: they become active later then.
func AwaitPromises(ctx context.Context, f *Fabric, collection string) {
	defer deadline.Suspend(ctx)()
	until := f.cfg.Env.Clock.Monotonic() + activationWait
	for {
		in, ok := f.Collection(collection)
		if !ok || len(in.PendingRights) == 0 && !slices.ContainsFunc(in.States(), func(s schema.State) bool { return !s.Active && s.Broken.Count == 0 }) {
			return
		}
		if ctx.Err() == nil && (building(in) && f.upkeepRound(false) || activateRound(ctx, f)) {
			until = f.cfg.Env.Clock.Monotonic() + activationWait
			continue
		}
		if f.cfg.Env.Clock.Monotonic() >= until || env.Sleep(ctx, f.cfg.Env.Clock, activationEvery) != nil {
			return
		}
	}
}
