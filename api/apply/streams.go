package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/rows"
)

// An apply makes a fabric match a declarative definition, as Terraform does: it plans steps from the differences, and runs them phase by
// phase. This file plans the steps for message streams and their subscriptions. Both sides are compared in normal form, which omits defaults.

func retentionText(d time.Duration) string {
	if d == 0 || d == schema.DefaultRetention {
		return ""
	}
	return api.RetentionText(d)
}

// retentionOf returns how long a stream in normal form keeps messages.
func retentionOf(s definition.Stream) time.Duration {
	d, _ := api.ParseRetention(s.Retention)
	return cmp.Or(d, schema.DefaultRetention)
}

func normalizeStream(name string, s definition.Stream) (definition.Stream, error) {
	d, err := api.ParseRetention(s.Retention)
	s.Retention = retentionText(d)
	for subscription, declared := range s.Subscriptions {
		s.Subscriptions[subscription] = normalizeSubscription(name, subscription, declared)
	}
	if isEventStream(name) && s.Placement != nil {
		return s, withPath(errors.New("events have the placement of their collection: declare it there"), "placement")
	}
	return s, cmp.Or(withPath(err, "retention"), checkPlacement(s.Placement))
}

func normalizeSubscription(parent, name string, s definition.Subscription) definition.Subscription {
	s.Type, s.Scope = omitDefault(s.Type, "exclusive"), omitDefault(s.Scope, "local")
	s.Private = nilIfFalse(isTrue(s.Private))
	if s.Attempts > 0 {
		s.DeadLetter = omitDefault(s.DeadLetter, api.DefaultDeadLetter(parent, name))
	}
	return s
}

// planStreams adds the steps that turn the existing streams and subscriptions (p.have) into the declared ones (p.want). The
// change stream of a collection exists as long as that collection has events turned on.
func (p *plan) planStreams() {
	collections := objectsAfter(p, kindCollection, p.have.Collections, p.want.Collections) // the collections as they will be after the plan
	declared := map[string]definition.Stream{}
	for name := range p.have.Streams {
		// p.managed holds the objects that this apply or an earlier one declared.
		if collection, ok := rows.PublisherOf(name); ok && collections[collection].Events && p.managed[object(kindStream, name)] {
			declared[name] = definition.Stream{} // an undeclared change stream stays, with default settings
		}
	}
	maps.Copy(declared, p.want.Streams)
	for _, name := range p.want.plainFirst(sortedKeys(declared)) {
		have, want := p.have.Streams[name], declared[name]
		collection, events := rows.PublisherOf(name)
		if prefixed := streamname.Prefixed(name, want.Local); hasKey(p.have.Streams, prefixed) || hasKey(declared, prefixed) {
			p.problems.addf([]string{"streams", name}, "this is the stream %q: declare it only under that name", prefixed)
		} else if _, local, prefixed := streamname.Split(name); prefixed && local != want.Local {
			p.problems.addf([]string{"streams", name}, "the prefix of this stream needs local: %t", local)
		} else if !events {
			p.checkKind(kindStream, "streams", name) // refuses a name that a materialized query has too
		} else if !collections[collection].Events {
			p.problems.addf([]string{"streams", name}, "this stream needs the collection %q with events: true", collection)
		}
		p.planSubscriptions(name, have.Subscriptions, want.Subscriptions)
		if events || hasKey(p.have.Streams, name) {
			p.alterStream(name, have, want)
			continue
		}
		spelling := p.spellingOfNew(name, want.Local)
		p.add(definition.Create, object(kindStream, name), []string{"streams", name}, placementDetails(want.Placement)).setRun(phaseStreams, "createStream", func(ctx context.Context, t *target) error {
			newName := t.nameForNewStream(spelling, want.Local)
			return errorOf(t.streams().Create(ctx, t.call, api.StreamInfo{Name: newName, Local: want.Local, Retention: retentionOf(want), Compact: want.Compact, Placement: placementRequest(want.Placement)}))
		})
	}
	for _, s := range planRemovals(p, kindStream, "streams", p.have.Streams, declared) {
		s.Destructive = "its messages and subscriptions are lost"
		s.setRun(phaseRemoveData, "dropStream", func(ctx context.Context, t *target) error { return t.streams().Drop(ctx, t.call, s.Name) })
	}
}

func (p *plan) alterStream(name string, have, want definition.Stream) {
	have.Subscriptions, want.Subscriptions = nil, nil
	if equalJSON(have, want) {
		return
	}
	s := p.add(definition.Update, object(kindStream, name), []string{"streams", name}, differences(have, want))
	checkUnaltered(p, s.path, have, want, "local", "placement") // these options are fixed at creation
	s.setRun(phaseStreams, "keepStream", func(ctx context.Context, t *target) error {
		return errorOf(t.streams().Change(ctx, t.call, name, api.StreamChange{Retention: new(retentionOf(want)), Compact: &want.Compact}))
	})
	if (retentionOf(want) < retentionOf(have) || have.Compact && !want.Compact) && p.mayLoseData(kindStream, name) {
		s.Destructive = "messages older than " + api.RetentionText(retentionOf(want)) + " are lost"
	}
}

func (p *plan) planSubscriptions(parent string, have, want map[string]definition.Subscription) {
	for _, name := range sortedSet(slices.Concat(sortedKeys(have), sortedKeys(want))) {
		o, path := object(kindSubscription, parent+"/"+name), []string{"streams", parent, "subscriptions", name}
		old, next := have[name], want[name]
		old.After = next.After // the start position matters only at creation
		declare := func(ctx context.Context, t *target) error {
			return t.subscribe(ctx, parent, name, next.After, api.SubscriptionSpec{Type: next.Type, Scope: next.Scope,
				AckTimeout: next.AckTimeout, RetryDelay: next.RetryDelay, Attempts: next.Attempts, DeadLetter: next.DeadLetter, Private: isTrue(next.Private)})
		}
		checkIdle := func(ctx context.Context) error {
			list, err := p.target.subscriptions(ctx, parent)
			for _, info := range list {
				if info.Name == name && info.Consumers > 0 {
					return api.Fail(api.SubscriptionInUse, "stop its %d consumers before it is changed or removed", info.Consumers)
				}
			}
			return err
		}
		switch {
		case !hasKey(have, name):
			s := p.add(definition.Create, o, path, nil)
			s.setRun(phaseStructure, "setSubscription", declare)
			if !isTrue(next.Private) && !editionOf(&p.want.Definition).Has(edition.PrivateSubscriptions) {
				s.warnf("it is not private, so every caller who reads the whole stream can take its messages")
			}
		case hasKey(want, name) && !equalJSON(old, next):
			checkUnaltered(p, path, old, next, "scope")
			s := p.add(definition.Update, o, path, differences(old, next))
			if s.setRun(phaseStructure, "setSubscription", declare); old.Scope != api.ScopeGlobal {
				s.check = checkIdle
			}
		case !hasKey(want, name) && p.classifyUndeclared(o): // true if the undeclared subscription is to be removed
			s := p.add(definition.Remove, o, path, nil)
			s.Destructive, s.check = "its position and backlog are lost", checkIdle
			s.setRun(phaseRemoveDerived, "removeSubscription", func(ctx context.Context, t *target) error {
				return t.unsubscribe(ctx, parent, name)
			})
		}
	}
}
