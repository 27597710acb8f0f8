package fabric

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Commit runs a transaction: all of it or nothing. It returns when the transaction is durable here; Async asks
// for earlier. A transaction that changes nothing, or that is refused for what it read, returns when that is durable.
func (f *Fabric) Commit(ctx context.Context, t Transaction) (Receipt, error) {
	if f.cfg.Primary != nil && t.onlyWritesSystemDocuments() {
		if _, err := askFence(ctx); err != nil {
			return Receipt{}, err
		}
		return f.cfg.Primary.Commit(ctx, t.Writes)
	}
	t.generateStrongKeys(f)
	t.spans = startCommitSpans(ctx, nil)
	receipt, err := f.pipeline.commit(ctx, commitOptions{async: t.Async, turn: t.Turn, useReserve: t.UseReserve}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		p, err := core.prepare(t, wall, inOrder)
		if err == nil {
			logReads(p, &t)
		}
		return p, err
	})
	if err != nil && t.Idempotency != "" && CodeOf(err) == ReadOnly && f.pipeline.follower == nil {
		receipt, err = f.replayRefused(ctx, t, err)
	}
	t.spans.end(err)
	return receipt, err
}

// replayRefused answers a repeat from its idempotency record while the fabric takes no writes. The refusal would tell the caller that
// nothing was written, and to try another location.
func (f *Fabric) replayRefused(ctx context.Context, t Transaction, refusal error) (Receipt, error) {
	core := f.Core()
	t.Repeated = true
	p := core.begin(f.pipeline.wall(), false)
	err := core.prepareInto(p, t)
	if CodeOf(err) == IdempotencyReused {
		return Receipt{}, err
	}
	if err != nil {
		return Receipt{}, refusal
	}
	receipt, err := f.pipeline.emptyReceipt(ctx, core, p)
	if err == nil && p.NeedsDeputy() {
		err = f.pipeline.awaitDeputy(ctx, core, t.Turn, true)
	}
	return receipt, err
}

// Settle waits until the commit with a number is durable: what a reader saw may be told then.
func (f *Fabric) Settle(ctx context.Context, number uint64) error {
	return f.pipeline.waitDurable(ctx, number)
}

// View opens a view of the fabric now.
func (f *Fabric) View() *View { return f.Core().CommonView(f.pipeline.wall()) }

// Get reads one document and waits until what it shows is durable.
func (f *Fabric) Get(ctx context.Context, collection, key string) (Document, bool, error) {
	core := f.Core()
	d, found, number, err := core.Get(collection, key, f.pipeline.wall())
	if err != nil {
		return d, false, f.pipeline.withCode(err)
	}
	if number > core.durable.Load().number {
		err = f.Settle(ctx, number)
	}
	return d, found, err
}

// Collection finds a live collection.
func (f *Fabric) Collection(name string) (*Collection, bool) {
	c, ok := f.Core().state.Load().schema.Collection(name)
	return c, ok && c.Number >= schema.FirstNumber
}

// Schema returns the current schema. Each change of a collection makes a new one.
func (f *Fabric) Schema() *schema.Schema { return f.Core().state.Load().schema }

// Seen is what this location has durably seen, for session tokens.
func (f *Fabric) Seen() clock.Vector { return f.Core().durable.Load().vector }

// SchemaUpdate runs a schema change.
func (f *Fabric) SchemaUpdate(ctx context.Context, change SchemaChange) error {
	defer deadline.Suspend(ctx)() // a new reference or bound is compared with all documents
	checks := &orphanChecks{ctx: ctx, fabric: f}
	defer checks.close()
	fields := &fieldChecks{ctx: ctx, fabric: f}
	defer fields.close()
	expiries, began := &expirySweep{fabric: f}, f.cfg.Env.Clock.Monotonic()
	for {
		before := f.Schema()
		_, err := f.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
			p := core.begin(wall, inOrder)
			p.orphanChecks, p.fieldChecks, p.expirySweep = checks, fields, expiries
			return prepareSchemaInto(core, p, change)
		})
		if backlog, ok := errors.AsType[*expiredBacklog](err); ok {
			if err := expiries.run(ctx, backlog.collection); err != nil {
				return err
			}
			continue
		}
		if now := f.cfg.Env.Clock; errors.Is(err, errTTLDropUnstable) && now.Monotonic()-began < ttlDropWait && env.Sleep(ctx, now, activationPollInterval) == nil {
			continue
		}
		if errors.Is(err, errLevelUnknown) && f.Require(ctx, feature.Repairs) == nil {
			continue
		}
		// The store can be ahead of the schema that the change was given. Then its write is refused, and the change itself knows the better answer.
		if code := CodeOf(err); code != KeyExists && code != NotFound || f.Schema() == before || ctx.Err() != nil {
			return err
		}
	}
}

// CreateCollection creates a collection with CRDT declarations by path.
func (f *Fabric) CreateCollection(ctx context.Context, spec CollectionSpec, declarations map[string]value.Value) (*Collection, error) {
	if spec.Stream != nil && spec.Extra[schema.ExtraPlacement] == "" {
		spec.Separate = true
	}
	return f.CreateCollectionBy(ctx, spec, CreateCollection(spec, declarations))
}

// CreateCollectionBy is like CreateCollection, but commits the given change, which must create the collection.
func (f *Fabric) CreateCollectionBy(ctx context.Context, spec CollectionSpec, create SchemaChange) (*Collection, error) {
	if err := f.SchemaUpdate(ctx, create); err != nil {
		return nil, err
	}
	c, ok := f.Collection(spec.Name)
	if spec.Stream != nil {
		c, ok = f.FindStream(spec.Name)
	}
	if !ok {
		return nil, failure(CollectionNotFound, "collection %q was dropped at once", spec.Name).in(spec.Name, "")
	}
	return c, nil
}

// CreateIndex creates an index and waits until it is filled. created is false when an equal one stood already.
func (f *Fabric) CreateIndex(ctx context.Context, collection string, spec IndexSpec) (x Index, created bool, err error) {
	defer deadline.Suspend(ctx)()
	if spec.Type == schema.Vector && f.FeatureLevel() < feature.Repairs { // an older version would take it for another index
		spec = withoutHints(spec).IndexSpec
	}
	var made Index
	var build *uniqueBuild // can still fail, so a request for an equal index waits for it too
	if spec.Unique {
		build, err = f.createUnique(ctx, collection, spec, &made)
	} else {
		err = f.SchemaUpdate(ctx, CreateIndex(collection, spec, &made))
	}
	if err != nil || made.ID != "" && build == nil && !spec.IsSearch() {
		return made, false, err
	}
	for {
		c, ok := f.Collection(collection)
		if !ok {
			return x, false, failure(CollectionNotFound, "collection %q was dropped meanwhile", collection).in(collection, "")
		}
		x, ok := c.IndexNamed(made.Name)
		switch {
		case !ok || !sameIndex(x, made):
			return x, false, cmp.Or[error](violationOf(f, build), failure(IndexNotFound, "index %q was dropped meanwhile", made.Name).in(collection, ""))
		case x.Ready:
			return x, made.ID == "", nil
		}
		if x.IsSearch() {
			if _, err := f.merger.roundInTurn(ctx, searchindex.Index{Index: &x, Collection: c}, searchindex.Task{}); err != nil && ctx.Err() == nil {
				return x, false, err
			}
		} else if f.upkeepRound(false); f.Failure() != nil {
			return x, false, f.Failure()
		}
		if err := f.pipeline.gate.closed(); err != nil {
			return x, false, err
		}
		if build != nil {
			if _, err := resolveUniqueBuilds(ctx, f); err != nil && ctx.Err() == nil {
				return x, false, err
			}
		}
		if err := env.Sleep(ctx, f.cfg.Env.Clock, 0); err != nil {
			return x, false, timedOut(ctx, "the index is still being built, which goes on without this request: GET /index/"+collection+"/"+made.Name+" says how far it is")
		}
	}
}

// Filled is how many documents have entries in an index that is not ready yet.
func (f *Fabric) Filled(x *Index) int64 {
	var n int64
	f.pipeline.betweenGroups(func(core *Core) { n = core.filling[x.Number].documents })
	return n
}

// createUnique runs declareUnique in a group of its own.
func (f *Fabric) createUnique(ctx context.Context, collection string, spec IndexSpec, made *Index) (build *uniqueBuild, err error) {
	if err := f.pipeline.gate.check(); err != nil {
		return nil, err
	}
	if err := f.markSystem(ctx); err != nil {
		return nil, err
	}
	err = f.pipeline.exclusive(ctx, func(core *Core, wall int64) (err error) {
		if err = f.pipeline.admitWrites(); err == nil {
			build, err = declareUnique(core, collection, spec, made, wall)
		}
		return err
	})
	return build, err
}

// DropIndex drops an index and returns what it was.
func (f *Fabric) DropIndex(ctx context.Context, collection, name string) (Index, error) {
	var dropped Index
	err := f.SchemaUpdate(WithReserve(ctx), DropIndex(collection, name, &dropped))
	return dropped, err
}

// Truncate empties a collection: in one log entry where that is possible, else in one transaction or in many.
func (f *Fabric) Truncate(ctx context.Context, collection string) error {
	return f.truncate(ctx, &batchedTruncation{pipeline: f.pipeline, name: collection})
}

// TruncateChecked is Truncate that reports whether it took several transactions, between which readers saw a part of the documents.
// With atomic it fails instead, and removes nothing.
func (f *Fabric) TruncateChecked(ctx context.Context, collection string, atomic bool) (split bool, err error) {
	t := batchedTruncation{pipeline: f.pipeline, name: collection, atomic: atomic}
	err = f.truncate(ctx, &t)
	return t.commits > 1, err
}

// truncate runs batches only if one log entry cannot empty the collection.
func (f *Fabric) truncate(ctx context.Context, batches *batchedTruncation) error {
	collection := batches.name
	if fl := f.pipeline.follower; fl != nil {
		return fl.refusal()
	}
	ctx = WithReserve(ctx)
	if err := f.pipeline.checkGate(ctx); err != nil {
		return err
	}
	defer deadline.Suspend(ctx)()
	f.awaitReferencesTo(ctx, collection)
	in, ok := f.Collection(collection)
	if ok && !in.DefinitionOnly() && (in.Promises.Strong() || in.EventStream != nil || in.Records(schema.ActiveVersion, schema.Author{})) {
		return batches.run(ctx, in)
	}
	if err := f.markSystem(ctx); err != nil {
		return err
	}
	if ok {
		if err := f.Core().promises.scanForTruncation(ctx, in); err != nil {
			return f.pipeline.withCode(err)
		}
	}
	var referring []string // these scopes must allow each removal
	recorded := false      // a deploy may have begun meanwhile
	err := f.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
		err := f.pipeline.admitWith(true)
		if in, ok = core.schema.Collection(collection); ok && err == nil {
			referring, err = referringScopes(core, core.begin(wall, true), in)
			recorded = !in.DefinitionOnly() && in.Records(schema.ActiveVersion, schema.Author{})
		}
		if err == nil && referring == nil && !recorded {
			_, err = core.Truncate(collection, wall)
		}
		return err
	})
	if ok && CodeOf(err) == TooLarge || err == nil && (referring != nil || recorded) {
		return batches.run(ctx, in)
	}
	return err
}

// Changes opens a change feed.
func (f *Fabric) Changes(since Token, collection string) (*Feed, error) {
	feed, err := f.Core().Changes(since, collection)
	if err == nil && !feed.Continues() {
		feed.ahead = &aheadOfLocation{seen: since.vector, changed: &f.pipeline.changed}
	}
	return feed, err
}

// Conflicts lists writes that lost to concurrent ones, and waits until what it found is durable.
func (f *Fabric) Conflicts(ctx context.Context, collection, since string, limit int) ([]ConflictRecord, string, error) {
	core := f.Core()
	list, next, err := core.Conflicts(collection, since, limit)
	if err != nil {
		return nil, "", f.pipeline.withCode(err)
	}
	if err := f.Settle(ctx, core.applying.Load()); err != nil {
		return nil, "", err
	}
	return list, next, nil
}

// Progress is what replication tells others.
func (f *Fabric) Progress() (p Progress) {
	f.pipeline.betweenGroups(func(core *Core) { p = core.Progress(f.pipeline.checkClock(core)) })
	return p
}

// Reincarnate ends the only member's incarnation and goes on under a new one, with a new epoch: the data is that of a
// backup, and the old incarnation may have committed more. It returns who this location is now.
func (f *Fabric) Reincarnate(ctx context.Context, join member.Change) (clock.Origin, clock.Stamp, error) {
	if err := f.pipeline.renew(ctx); err != nil {
		return 0, clock.Stamp{}, err
	}
	var joined clock.Stamp
	err := f.pipeline.exclusive(ctx, func(core *Core, wall int64) (err error) {
		joined, err = core.Reincarnate(join, wall)
		return err
	})
	return f.Core().Self(), joined, err
}

// Core gives replication the log, which may be read from any goroutine.
func (f *Fabric) Core() *Core { return f.pipeline.core.Load() }

// SetStable and SetWatermark take what replication found out.
func (f *Fabric) SetStable(v clock.Vector) {
	f.pipeline.betweenGroups(func(core *Core) { core.SetStable(v) })
	f.pipeline.changed.fire() // an ordered feed may wait for it
}

// SetWatermark tells that no entry stamped at or below t can arrive any more.
func (f *Fabric) SetWatermark(t clock.Time) {
	f.pipeline.betweenGroups(func(core *Core) { core.SetWatermark(t) })
	f.pipeline.changed.fire() // a session may wait for it
}

// OpenSnapshot opens a snapshot and waits until what it shows is durable.
func (f *Fabric) OpenSnapshot(ctx context.Context) (s *Snapshot, err error) {
	withHistory := !feature.Lacks(f.FeatureLevel(), feature.Repairs) // it is unknown only above the floor, as while the receiver is new
	f.pipeline.betweenGroups(func(core *Core) {
		if s, err = core.OpenSnapshot(fmt.Sprintf("%016x", f.cfg.Env.Rand.Uint64())); err == nil && withHistory {
			s.includeHistory()
		}
	})
	if err != nil {
		return nil, err
	}
	if err := f.Settle(ctx, s.Number()); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// chunksUnsynced is how many chunks of a snapshot may be on their way to disk. They become durable in order, each with
// the mark of how far the copy has come, so that a crash only makes the copy go on a few chunks earlier.
const chunksUnsynced = 8

// InstallChunk keeps one chunk of a snapshot. The first and the last one are durable when it returns, and after the
// last one the fabric goes on with what the snapshot holds.
func (f *Fabric) InstallChunk(mark SnapshotMark, data []byte, last bool, vector clock.Vector, self clock.Origin) (err error) {
	if fl := f.pipeline.follower; fl != nil {
		return fl.refusal()
	}
	f.pipeline.betweenGroups(func(core *Core) {
		defer core.changing()()
		var pending kv.Pending
		pending, err = Install(f.cfg.DB, f.cfg.Options.Number, mark, data, last, vector, self)
		if err == nil && !last && mark.Next%chunksUnsynced != 0 && core.partial.ID == mark.ID {
			return
		}
		if err == nil {
			err = pending.Wait()
		}
		if err == nil {
			err = f.reopen(core)
		}
	})
	return err
}

// Reset deletes everything that the fabric holds here and goes on empty, to be filled by a snapshot. Open feeds end.
func (f *Fabric) Reset() error { return reset(f, Destroy) }

// ResetReplicated is Reset, but keeps what DestroyReplicated keeps.
func (f *Fabric) ResetReplicated() error { return reset(f, DestroyReplicated) }

func reset(f *Fabric, destroy func(kv.DB, uint32) (kv.Pending, error)) (err error) {
	if fl := f.pipeline.follower; fl != nil {
		return fl.refusal()
	}
	f.pipeline.betweenGroups(func(core *Core) {
		defer core.changing()()
		var pending kv.Pending
		if pending, err = destroy(f.cfg.DB, f.cfg.Options.Number); err == nil {
			err = pending.Wait()
		}
		if err == nil {
			err = f.reopen(core)
		}
	})
	return err
}

// reopen replaces the core by one that has read the store again. It runs between groups.
func (f *Fabric) reopen(old *Core) error {
	options := f.cfg.Options
	options.Resume = old.applying.Load()
	core, err := OpenCore(f.cfg.DB, options)
	if err != nil {
		return err
	}
	core.promises.fabric, core.streams.fabric = f, f
	f.pipeline.replace(core)
	return nil
}

// Here says that the fabric's data is at this location. It is not while it is being copied to it, for the first time or anew:
// what is read then is empty.
func (f *Fabric) Here() bool { return f.Core().durable.Load().self != 0 }

// Status is what a fabric tells about itself.
type Status struct {
	Self      clock.Origin
	Members   member.Table
	Vector    clock.Vector
	Stable    clock.Vector
	Watermark clock.Time
	Counters  Counters
}

// LastTime returns the hybrid clock as of the last group. No later commit gets an earlier stamp, whatever the wall clock shows.
func (f *Fabric) LastTime() clock.Time { return f.Core().state.Load().now }

// Status tells where the fabric stands.
func (f *Fabric) Status() (s Status) {
	f.pipeline.betweenGroups(func(c *Core) {
		s = Status{Self: c.Self(), Members: c.Members(), Vector: c.durable.Load().vector, Stable: c.pub.stable, Watermark: c.watermark, Counters: c.counters}
	})
	s.Counters.Unmarked = f.marks.missed.Load()
	return s
}

// ReadLog returns durable entries of an origin for a peer.
func (f *Fabric) ReadLog(origin clock.Origin, after clock.Time, maxBytes int) ([]byte, clock.Time, error) {
	return f.Core().ReadLog(origin, after, maxBytes)
}

// Past is what the entry after (origin, at) is coded against.
func (f *Fabric) Past(origin clock.Origin, at clock.Time) (codec.Past, error) {
	return f.Core().Past(origin, at)
}
