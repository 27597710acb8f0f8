package api

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// ScopeGlobal is the SubscriptionSpec.Scope of a subscription that all locations share.
const ScopeGlobal = "global"

// globalVerbs are the verbs of Streams for global subscriptions.
type globalVerbs struct{ Streams }

// global is a global subscription as it is declared (fabric.SlicesCollection).
type global struct {
	at     *storedStream // the stream, without a position
	key    string        // of the declaration
	rev    string
	id     string // another one after the subscription was moved or made anew
	spec   SubscriptionSpec
	slices int // 0 for one of each origin
	start  fabric.Reached
}

// globalOf finds the global subscription of a name; nil when there is none.
func globalOf(at *storedStream) (*global, error) {
	v, in, err := at.open()
	if err != nil {
		return nil, err
	}
	defer shut(v)
	if _, some := v.Collection(fabric.SlicesCollection); !some {
		return nil, nil
	}
	key := fabric.SubscriptionKey(in, at.subscription)
	d, found, err := v.Get(fabric.SlicesCollection, key)
	if err != nil || !found {
		return nil, err
	}
	return readGlobal(at, &d)
}

// sharedOf is globalOf for a request. It checks the caller as subscriptionFor does, for a local subscription too.
func sharedOf(c *Call, stream, name string, may func(*Call, *storedStream, *SubscriptionSpec) error) (*global, error) {
	at, _, err := subscriptionFor(c, stream, name, may)
	if err != nil {
		return nil, err
	}
	g, err := globalOf(at)
	if g == nil || err != nil {
		return nil, streamError(err)
	}
	return g, may(c, at, &g.spec) // this is the revision that the verb works on
}

// notGlobal refuses what only subscriptions of one location can do.
func notGlobal(at *storedStream) error {
	g, err := globalOf(at)
	if err != nil {
		return streamError(err)
	}
	if g != nil {
		return notLocal(at.subscription)
	}
	return nil
}

func notLocal(name string) error {
	return Fail(BadParameter, "the subscription %s is global: declare it with \"scope\": \"global\", and receive its messages with pull", quote(name))
}

func readGlobal(at *storedStream, d *fabric.Document) (*global, error) {
	g := &global{at: at, key: d.Key, rev: d.Rev()}
	doc, err := d.Value()
	if err != nil {
		return nil, err
	}
	id, _ := doc.Get("id")
	n, _ := doc.Get("slices")
	spec, _ := doc.Get("spec")
	slices, _ := n.Int64()
	g.id, g.slices = id.Str(), int(slices)
	if g.start, _, err = fabric.ReachedIn(doc, "start"); err == nil {
		err = json.Unmarshal(value.AppendJSON(nil, spec), &g.spec)
	}
	return g, err
}

func (g *global) document(name string) (value.Value, error) {
	text, err := json.Marshal(&g.spec)
	if err != nil {
		return value.Null(), err
	}
	spec, err := value.Parse(text, value.DefaultLimits)
	return value.Object(value.Member{Name: "id", Value: value.String(g.id)}, value.Member{Name: "name", Value: value.String(name)},
		value.Member{Name: "slices", Value: value.Int(int64(g.slices))}, value.Member{Name: "spec", Value: spec},
		value.Member{Name: "start", Value: value.String(fabric.ReachedText(&g.start))}), err
}

// all lists the slices. Those of an origin last until everything that was published there is handled, so those that have ended count.
func (g *global) all() []slicing.Slice {
	_, members := fabric.Standing(g.at.fabric)
	var origins []clock.Origin
	for _, m := range members.Members() {
		origins = append(origins, m.Origin)
	}
	return slicing.All(g.slices, origins)
}

// named is the slice as the Book has it.
func (g *global) named(c *Call, slice string) string {
	return strings.Join([]string{c.Tenant, c.FabricName, g.id, slice}, "\x00")
}

// share makes a global subscription, or changes its declaration. Where another location has just done so, that stands, and is changed
// if it says something else.
func (s globalVerbs) share(ctx context.Context, c *Call, at *storedStream, from string, change SubscriptionChange) (SubscriptionInfo, error) {
	for tries := 1; ; tries++ {
		info, err := s.shareOnce(ctx, c, at, from, change)
		if err == nil || AsError(err).Code != WriteConflict || tries == declareTries {
			return info, err
		}
	}
}

const declareTries = 5

func (s globalVerbs) shareOnce(ctx context.Context, c *Call, at *storedStream, from string, change SubscriptionChange) (SubscriptionInfo, error) {
	found, err := at.load()
	if err == nil && found {
		err = Fail(BadParameter, "%s has a subscription %s of this location alone: remove it first, or use another name", quote(at.name), quote(at.subscription))
	}
	var g *global
	if err == nil {
		g, err = globalOf(at)
	}
	if err != nil {
		return SubscriptionInfo{}, streamError(err)
	}
	var stored *SubscriptionSpec
	if g != nil {
		stored = &g.spec
	}
	spec, err := revise(c, at, stored, func(p *SubscriptionSpec) { change(p); p.Scope = ScopeGlobal })
	if err != nil {
		return SubscriptionInfo{}, err
	}
	slices := slicing.Slices(subscriptionTypes[spec.Type])
	switch {
	case g != nil && g.spec == spec:
		return s.Subscription(ctx, c, at.name, at.subscription)
	case g != nil && g.slices != slices:
		return SubscriptionInfo{}, Fail(BadParameter, "the global subscription %s has the type %s, and cannot change to %s: remove it first", quote(at.subscription), g.spec.Type, spec.Type)
	case g == nil:
		g = &global{at: at, slices: slices}
		if err := s.startGlobal(ctx, c, g, from); err != nil {
			return SubscriptionInfo{}, streamError(err)
		}
	}
	if err := s.admitDeadLetters(c, &spec); err != nil {
		return SubscriptionInfo{}, err
	}
	g.spec = spec
	if g.rev != "" {
		err = s.declareGlobal(ctx, c, g)
	} else if err = s.createSubscription(ctx, c, at, func() error { return s.declareGlobal(ctx, c, g) }); err == nil {
		s.begunHere(ctx, g)
	}
	if err != nil {
		return SubscriptionInfo{}, AsError(streamError(err))
	}
	return s.Subscription(ctx, c, at.name, at.subscription)
}

// begunHere lets this location handle the slices that are not of an origin, until another one has consumers and this one has none.
func (s globalVerbs) begunHere(ctx context.Context, g *global) {
	if g.slices > 0 {
		_ = s.claim(ctx, g, 0, g.all()...) // otherwise the first location with consumers does
	}
}

// startGlobal finds where a global subscription begins.
func (s globalVerbs) startGlobal(ctx context.Context, c *Call, g *global, from string) error {
	if err := fabric.ShareSubscriptions(ctx, c.Fabric); err != nil {
		return err
	}
	v, in, err := g.at.open()
	if err != nil {
		return err
	}
	defer shut(v)
	if in.Local {
		return Fail(BadParameter, "the stream %s is at this location alone, and so are its subscriptions", quote(in.Name))
	}
	if from == "" {
		from = FromLatest
	}
	after, err := placeOf(v, in, from)
	if err != nil {
		return err
	}
	if g.start, err = slicing.At(v, in, after); err != nil {
		return err
	}
	if from == FromLatest {
		g.start.Done = g.start.Done.Max(v.Vector())
	}
	g.key, g.id = fabric.SubscriptionKey(in, g.at.subscription), s.service.globals.unique()
	return c.settle(ctx, v)
}

// declareGlobal commits a declaration. It fails when another location has changed it meanwhile.
func (s globalVerbs) declareGlobal(ctx context.Context, c *Call, g *global) error {
	doc, err := g.document(g.at.subscription)
	if err != nil {
		return err
	}
	w := fabric.NewWrite(fabric.Insert, fabric.SlicesCollection, g.key, doc)
	if g.rev != "" {
		w.Op, w.IfRev = fabric.Replace, g.rev
	} else if err := s.oneMoreGlobal(c, g); err != nil {
		return err
	}
	if g.spec.DeadLetter != "" {
		if err := ensureDerived(ctx, c.Fabric, g.spec.DeadLetter, false, g.at.name); err != nil {
			return err
		}
	}
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	if code := fabric.CodeOf(err); code == fabric.KeyExists || code == fabric.RevConflict || code == fabric.NotFound {
		return Fail(WriteConflict, "another location has just declared the subscription %s: try again", quote(g.at.subscription))
	}
	if err == nil {
		c.committed(&receipt)
	}
	return err
}

// oneMoreGlobal refuses a global subscription beyond the limits.
func (s globalVerbs) oneMoreGlobal(c *Call, g *global) error {
	all, byCreator := 0, map[string]int{}
	if err := eachGlobal(g.at, func(other *global, _ string) error { all++; byCreator[other.spec.Creator]++; return nil }); err != nil {
		return err
	}
	return admitSubscription(c, g.at.name, all, s.service.limits.Streams.Subscriptions, func(creator string) (int, error) { return byCreator[creator], nil })
}

// eachGlobal visits the global subscriptions of a stream.
func eachGlobal(at *storedStream, visit func(g *global, name string) error) error {
	v, in, err := at.open()
	if err != nil {
		return err
	}
	defer shut(v)
	if _, some := v.Collection(fabric.SlicesCollection); !some {
		return nil
	}
	prefix := fabric.SubscriptionKey(in, "")
	var failed error
	err = v.Each(fabric.SlicesCollection, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		name, _ := value.Lazy(d.Text).Get("name")
		one := *at
		one.subscription = name.Str()
		g, err := readGlobal(&one, &d)
		if err == nil {
			err = visit(g, name.Str())
		}
		failed = err
		return err == nil
	})
	return errors.Join(err, failed)
}

// removeGlobal removes a global subscription. Consumers at other locations end when they hear of it.
func (s globalVerbs) removeGlobal(ctx context.Context, c *Call, g *global) error {
	for _, one := range g.all() {
		// Alone also waits for a slice whose last consumer has just left.
		if err := s.service.streams.Alone(ctx, g.named(c, one.Name), func() error { return nil }); err != nil {
			return streamError(err)
		}
	}
	w := fabric.NewWrite(fabric.Remove, fabric.SlicesCollection, g.key, value.Value{})
	w.IgnoreAbsent = true
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	if err != nil {
		return AsError(err)
	}
	c.committed(&receipt)
	s.service.globals.forget(g)
	return nil
}

// moveGlobal lets a global subscription go on at another place, with slices of another name.
func (s globalVerbs) moveGlobal(ctx context.Context, c *Call, g *global, to string) error {
	old := *g
	if err := s.startGlobal(ctx, c, g, to); err != nil {
		return streamError(err)
	}
	if err := s.declareGlobal(ctx, c, g); err != nil {
		return AsError(err)
	}
	s.begunHere(ctx, g)
	s.service.globals.forget(&old)
	return nil
}

// globals is what a location knows of the global subscriptions that it has consumers of.
type globals struct {
	ctx  context.Context // ends with the service
	stop context.CancelFunc
	work sync.WaitGroup

	rand env.Rand

	mu     sync.Mutex
	open   map[string]*sharing    // by id of the subscription
	claims map[string]*sliceClaim // in flight, by fabric.SliceKey
}

const mostSharing = 4096 // global subscriptions that a location remembers between requests

func (b *globals) init(rand env.Rand) {
	b.rand, b.open, b.claims = rand, map[string]*sharing{}, map[string]*sliceClaim{}
	b.ctx, b.stop = context.WithCancel(context.Background())
}

func (b *globals) close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.work.Wait()
}

// unique gives a text that nobody has given before.
func (b *globals) unique() string {
	return strconv.FormatUint(b.rand.Uint64(), 36) + strconv.FormatUint(b.rand.Uint64(), 36)
}

func (b *globals) of(id string) *sharing {
	b.mu.Lock()
	defer b.mu.Unlock()
	one := b.open[id]
	if one == nil {
		if len(b.open) >= mostSharing {
			clear(b.open) // positions are read from the store again
		}
		one = &sharing{slices: map[string]*slice{}, elsewhere: map[string]*waiting{}}
		b.open[id] = one
	}
	return one
}

// forgetWithin bounds how long it takes to remove what is left of a global subscription.
const forgetWithin = 10 * time.Second

// forget removes the slices of a subscription that does not exist any more. What cannot be removed takes some bytes, and nothing else.
func (b *globals) forget(g *global) {
	b.background(forgetWithin, func(ctx context.Context) {
		for _, one := range g.all() {
			w := fabric.NewWrite(fabric.Remove, fabric.SlicesCollection, fabric.SliceKey(g.id, one.Name), value.Value{})
			w.IgnoreAbsent = true
			if _, found, err := g.at.fabric.Get(ctx, w.Collection, w.Key); err == nil && found {
				_, _ = g.at.fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
			}
		}
	})
}

// background runs work beside requests, unless the service ends.
func (b *globals) background(within time.Duration, work func(ctx context.Context)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil {
		return
	}
	b.work.Go(func() {
		ctx, cancel := context.WithTimeout(b.ctx, within)
		defer cancel()
		work(ctx)
	})
}
