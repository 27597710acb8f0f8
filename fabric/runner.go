package fabric

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/priority"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Config says how to run a fabric.
type Config struct {
	Name    string
	DB      kv.DB
	Env     env.Env
	Options Options
	Scope   Scope
	Peers   Peers // nil if the fabric can reach no regions
	// ApplyWaits says that DB.Apply returns only when its batch is durable.
	ApplyWaits bool
	// Trust is asked on the sequencing side, before anything is stamped or vouched for, why the clock in Env must not be
	// used for it now; empty when it may. Then no writes are taken, and time goes on only as others' entries tell it. nil
	// trusts the clock always.
	Trust func() (refusal string)
	// System is the system fabric of this location, nil for that one itself: what was applied of it here comes, at every
	// location, before what is committed here.
	System *Fabric
	// Mark is for a followed system fabric. It has the machine that runs the fabric call Mark, and returns when all that this
	// machine had written by then is applied here.
	Mark func(context.Context) error
	// Primary is set for the followed system fabric on the owner of a further replica set.
	Primary Primary
	// Feature is the lowest feature level of all members, 0 while one was not heard since the start. nil: all know everything.
	Feature func() uint32
	// Fresh returns when everything is applied here that the other members had on disk when it was called. When ctx ends
	// before, it names those that it waits for. nil: nobody else writes.
	Fresh func(ctx context.Context) (behind []string, err error)
	// Confirm returns when a deputy of this location's incarnation self, asked from now on, has held on disk. nil: there are no other members.
	Confirm    func(ctx context.Context, self clock.Origin, held clock.Vector) error
	QueueLimit int // transactions waiting to be sequenced; beyond it callers wait, and Admission.Check fails
	// Confirmed says that the fabric comes from another machine of a running location, which had no doubt of its membership.
	Confirmed bool
	// CheckGrowth fails while the tenant stores so much that state tables must not grow. It is nil for no limit.
	CheckGrowth func() error
	// IsRecommitPending reports whether transactions of an ended incarnation still wait for Recommit. It is nil where none can.
	IsRecommitPending func() (bool, error)
	// OnDurable is called, on a goroutine of the fabric, when something became durable.
	OnDurable func()
	// OnDivergenceRisk gets a warning when a member that may run an older version can keep other documents than this one. It must not block.
	OnDivergenceRisk func(warning string)
	// OnSystemConflict gets the conflicts of one merge in a document of a system collection, which the conflicts feed does not show.
	// It must not block.
	OnSystemConflict func([]ConflictRecord)
	// OnFailure is called once when the store has failed for good.
	OnFailure func(error)
}

// Fabric is one database at one location, running: a Core with the goroutines that drive it. All that it writes goes through
// the pipeline.
type Fabric struct {
	Scope     Scope // never changes
	Admission *Admission

	cfg      Config
	pipeline *commitPipeline
	stop     context.CancelFunc // ends upkeep
	upkeep   sync.WaitGroup     // the goroutine of upkeep
	marks    markStatus
	merger   searchMerger
	keys     Keys
	catchUp  upgradeCatchUp
}

const defaultQueueLimit = 16_384

func (cfg Config) withDefaults() Config {
	if cfg.QueueLimit == 0 {
		cfg.QueueLimit = defaultQueueLimit
	}
	if cfg.Options.Random == nil {
		cfg.Options.Random = cfg.Env.Rand.Uint64
	}
	if system := cfg.System; system != nil {
		// This is the newest entry of this location that readers can have seen.
		cfg.Options.System = func() clock.Time { return system.Core().state.Load().own }
	}
	cfg.Options.Region = cfg.Scope.Region
	cfg.Options.PointsApart, cfg.Options.Mixed = true, cfg.Feature != nil
	return cfg
}

// Open opens a fabric and starts its goroutines. Close ends them.
func Open(cfg Config) (*Fabric, error) {
	cfg = cfg.withDefaults()
	core, err := OpenCore(cfg.DB, cfg.Options)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	f := &Fabric{Scope: cfg.Scope, cfg: cfg, stop: stop}
	core.promises.fabric, core.streams.fabric = f, f
	f.pipeline = newPipeline(cfg, core, f.markSystem)
	f.Admission = f.pipeline.admission
	f.keys.fabric = f
	f.merger.fabric, f.merger.turn, f.merger.failures.cfg = f, make(semaphore, 1), &f.cfg
	go f.pipeline.sequence()
	go f.pipeline.persist()
	if cfg.Fresh != nil && !cfg.Confirmed && core.promises.mayBeEvicted() {
		core.promises.owners.unconfirmed.Store(true)
		f.upkeep.Go(func() { confirmMembership(ctx, f, core) })
	}
	f.upkeep.Go(func() { f.upkeepLoop(ctx) })
	f.upkeep.Go(func() { grantLoop(ctx, f) })
	return f, nil
}

// Name is the fabric's name.
func (f *Fabric) Name() string { return f.cfg.Name }

// Env returns the clock and the randomness of the fabric.
func (f *Fabric) Env() env.Env { return f.cfg.Env }

// Close stops the fabric: what is queued is still committed, later calls fail.
func (f *Fabric) Close() error {
	f.pipeline.gate.end(failure(Closed, "fabric %s is closed", f.cfg.Name))
	if fl := f.pipeline.follower; fl != nil {
		fl.close()
	}
	f.stop()
	f.upkeep.Wait()
	f.pipeline.close()
	f.Core().held.Shut()
	return nil
}

// upkeepRound does one round of upkeep as a group of its own. If more is due, it lets the pending commits finish first.
func (f *Fabric) upkeepRound(renew bool) (more bool) {
	if f.Failure() != nil {
		return false
	}
	var run *indexRun
	err := f.pipeline.group(func(core *Core, wall int64) []ack {
		var err error
		core.upkeep.contended = f.pipeline.arbiter.Contended(f.cfg.Env.Clock.Monotonic())
		if more, err = core.Upkeep(wall); err != nil {
			f.pipeline.fail(err)
		}
		if renew && core.Self() != 0 && !core.distrusted {
			core.Renew()
		}
		run = core.upkeep.run
		return nil
	})
	if run != nil {
		run.load(f.Core())
	}
	if more {
		f.pipeline.arbiter.Yield(f.cfg.Env.Clock.Monotonic())
	}
	return more && err == nil
}

// remoteStep is how many remote entries are merged between two checks for local commits.
const remoteStep = 16

// remoteBatch is the state of one call of ApplyRemote.
type remoteBatch struct {
	clock   env.Clock
	entries []codec.Entry // not applied yet
	refused []Refusal
	queue   *RemoteQueue // takes the entries that must wait; nil to ignore holds
}

// apply merges entries into the open group until it is full or the quantum has expired.
func (b *remoteBatch) apply(core *Core, wall int64, quantum priority.Quantum) error {
	local := core.seq.OpenBytes() // of the commits that share the group
	for {
		step := b.queue.admit(core, b.entries[:min(len(b.entries), remoteStep)])
		rest, refused, err := core.ApplySome(b.entries[:step], b.refused, wall)
		b.entries, b.refused = b.entries[max(step, 1)-len(rest):], refused // at step 0 the queue has taken one
		if size := core.seq.OpenBytes(); err != nil || len(b.entries) == 0 || size >= remoteBytes || quantum.Expired(b.clock.Monotonic(), size-local) {
			return err
		}
	}
}

// ApplyRemote merges entries of other locations, in causal order, and returns when they are sequenced; OnDurable
// tells when they are durable. See Core.ApplySome for what is refused. Unlike a RemoteQueue, it ignores the holds of transactions.
func (f *Fabric) ApplyRemote(entries []codec.Entry) ([]Refusal, error) {
	return f.applyRemote(remoteBatch{entries: entries})
}

func (f *Fabric) applyRemote(b remoteBatch) ([]Refusal, error) {
	if err := f.Failure(); err != nil {
		return nil, err
	}
	b.clock = f.cfg.Env.Clock
	arbiter := f.pipeline.arbiter
	var err error
	later := b.entries
	b.entries = nil
	for first := true; len(b.entries)+len(later) > 0 && err == nil; first = false {
		if len(b.entries) == 0 {
			scanned := f.Core().promises.scanForEntries(later)
			b.entries, later = later[:scanned], later[scanned:]
		}
		before, asked := len(b.refused), b.clock.Monotonic()
		if !first { // only a backlog yields, so that single entries wait for one group at most
			arbiter.Yield(asked)
		}
		closed := f.pipeline.shareGroup(func(core *Core, wall int64) {
			now := b.clock.Monotonic()
			err = b.apply(core, wall, arbiter.Quantum(now, now-asked, len(core.pub.vector)-1))
		})
		if closed != nil {
			return nil, closed
		}
		for i := before; err == nil && i < len(b.refused); i++ {
			if latched := f.pipeline.latch(b.refused[i].Err); f.Failure() != nil {
				err = latched
			}
		}
		if err == nil && len(b.entries)+len(later) > 0 {
			err = f.Failure()
		}
	}
	return b.refused, f.pipeline.latch(err)
}

// Create makes the fabric with this location as its first member and anchor.
func (f *Fabric) Create(ctx context.Context, change member.Change) error {
	if err := f.pipeline.renew(ctx); err != nil {
		return err
	}
	return f.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
		if !core.Members().IsZero() {
			return nil
		}
		_, err := core.Create(change, wall)
		return err
	})
}

// Flush waits until everything that was sequenced before it is durable. After RefuseWrites nothing follows.
func (f *Fabric) Flush(ctx context.Context) error {
	return f.pipeline.exclusive(ctx, nil)
}

// AppendMember commits a membership change at the anchor.
func (f *Fabric) AppendMember(ctx context.Context, change member.Change) error {
	// A member that learns of an eviction from a region must have the list without that location. As the next anchor it would admit it again.
	if change.Kind == member.Evict && f.Scope.Region != "" {
		if err := f.markSystem(ctx); err != nil {
			return err
		}
	}
	return f.pipeline.exclusive(ctx, func(core *Core, wall int64) error {
		if err := core.Members().Check(change, core.Self()); err != nil {
			return err
		}
		_, err := core.AppendMember(change, wall)
		return err
	})
}
