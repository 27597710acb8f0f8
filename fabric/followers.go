package fabric

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Followers are the read replicas of fabrics on one machine. In a location of several machines, one machine runs each fabric, and Raft
// copies its write batches, already durable, into the key-value stores of the others. To serve reads, such a machine opens the fabric
// as "followed", and Apply keeps the fabric's state in memory in step with the store.
//
// A followed fabric fails writes with ReadOnly, and never tells other locations up to which time its log is complete. It does not wake
// readers of streams, and refuses linearizable (strong) reads. Once it is closed or has failed, new reads fail too.
//
// The zero value is usable.
type Followers struct {
	mu       sync.Mutex             // held during a batch; taken before the locks of a follower
	byNumber map[uint32][]*follower // by the fabric's number, which is part of its key prefix in the store
}

// followedTailBytes limits the changelog in memory. It is small because the records of a followed fabric hold nothing that the store lacks.
const followedTailBytes = 64 << 10

// Open opens a followed fabric. It may be called during Apply. Fabric.Close ends the following.
func (fs *Followers) Open(cfg Config) (*Fabric, error) {
	cfg = cfg.withDefaults()
	cfg.Options.ReadOnly, cfg.Options.TailBytes = true, followedTailBytes
	ctx, stop := context.WithCancel(context.Background())
	// The fabric gets a commit pipeline whose goroutines never start, so they are marked as finished.
	p := newPipeline(cfg, nil, nil)
	close(p.sequenced)
	close(p.persisted)
	f := &Fabric{Scope: cfg.Scope, Admission: p.admission, cfg: cfg, pipeline: p, stop: stop}
	f.keys.fabric = f
	fl := &follower{set: fs, fabric: f, applied: make(chan struct{}, 1)}
	p.follower = fl

	// Register the follower before it loads, so that it misses no batch. The load holds only this fabric's lock, so batches of other
	// fabrics do not wait.
	fs.mu.Lock()
	if fs.byNumber == nil {
		fs.byNumber = map[uint32][]*follower{}
	}
	fs.byNumber[cfg.Options.Number] = append(fs.byNumber[cfg.Options.Number], fl)
	p.sequencing.Lock()
	fs.mu.Unlock()
	core, err := fl.load(cfg.Options.Resume)
	p.core.Store(core)
	fl.ended = err
	p.sequencing.Unlock()
	if err != nil {
		stop()
		fs.remove(fl)
		return nil, err
	}
	f.upkeep.Go(func() { fl.dropSnapshots(ctx) }) // an idle read snapshot would keep old data on disk
	if cfg.OnDurable != nil {
		f.upkeep.Go(func() { fl.reportDurable(ctx) })
	}
	return f, nil
}

func (fs *Followers) remove(fl *follower) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	number := fl.fabric.cfg.Options.Number
	fs.byNumber[number] = slices.DeleteFunc(fs.byNumber[number], func(other *follower) bool { return other == fl })
	if len(fs.byNumber[number]) == 0 {
		delete(fs.byNumber, number)
	}
}

// Apply calls apply, which puts the batch into the store, and returns its error. Every batch of the store must pass through it.
// When it returns, the followed fabrics show the batch and their observers have run. It iterates over the batch at most once,
// before apply, and reads the fabrics' Config.DB after apply. A fabric that cannot follow the batch sets its Failure.
func (fs *Followers) Apply(batch iter.Seq[kv.Operation], apply func() error) error {
	fs.mu.Lock()
	var parts []*followedBatch
	if len(fs.byNumber) > 0 {
		parts = fs.split(batch)
	}
	for _, b := range parts {
		// The store is about to get ahead of the fabric's state in memory. Keep readers from opening a store snapshot, or sharing an old
		// one, until both agree again, and announce the commit number that direct reads of the store may see from now on.
		b.follower.reading.Lock()
		b.core.held.Begin()
		b.core.applying.Store(b.core.pub.number + 1)
	}
	err := apply()
	for _, b := range parts {
		switch {
		case err == nil:
			b.err = b.follower.advance(b)
		case errors.Is(err, kv.ErrSync):
			b.err = err
		default:
			b.err = nil             // the store is unchanged
			b.follower.skip(b.core) // uses up the commit number, for which readers may be waiting
		}
		if b.err != nil {
			b.follower.stop(failure(Failed, "this machine cannot follow %s; its log says why", b.follower.fabric).from(b.err))
		}
		b.core.held.End()
		b.follower.reading.Unlock()
		b.follower.batch = nil
		b.follower.fabric.pipeline.sequencing.Unlock()
	}
	fs.mu.Unlock()
	for _, b := range parts {
		b.follower.notifyApplied(b.err)
	}
	return err
}

// split decodes a batch for each followed fabric that it concerns, and returns with their sequencing locks held.
func (fs *Followers) split(batch iter.Seq[kv.Operation]) (parts []*followedBatch) {
	add := func(list []*follower, op kv.Operation) {
		for _, fl := range list {
			if fl.batch == nil {
				if !fl.begin() {
					continue
				}
				parts = append(parts, fl.batch)
			}
			fl.batch.add(op)
		}
	}
	for op := range batch {
		number, ok := layout.FabricOf(op.Key)
		// A range deletion ends at op.Value, and can span several fabrics.
		if op.Kind == kv.OpDeleteRange && (!ok || bytes.Compare(op.Value, layout.End(op.Key[:layout.PrefixLen])) > 0) {
			fs.eachWithin(op, add)
		} else if ok {
			add(fs.byNumber[number], op)
		}
	}
	return parts
}

// eachWithin visits the fabrics that a range deletion overlaps.
func (fs *Followers) eachWithin(op kv.Operation, visit func([]*follower, kv.Operation)) {
	if !overlaps(op, layout.Prefix(0)[:1]) {
		return // it is outside all fabrics
	}
	for number, list := range fs.byNumber {
		if overlaps(op, layout.Prefix(number)) {
			visit(list, op)
		}
	}
}

// overlaps reports whether a range deletion covers any key with a prefix.
func overlaps(op kv.Operation, prefix []byte) bool {
	return bytes.Compare(op.Value, prefix) > 0 && bytes.Compare(op.Key, layout.End(prefix)) < 0
}

// Mark keeps causal order between the system fabric (_system), which holds users and roles, and the other fabrics: what a location had
// applied of _system before a commit must precede that commit at every location. Mark makes this location's log of _system depend on
// all entries applied here, by appending an entry without data (a mark) if necessary.
//
// A machine that only follows _system cannot append, so its Config.Mark asks the machine that runs _system to call Mark.
func Mark(ctx context.Context, system *Fabric) error {
	if fl := system.pipeline.follower; fl != nil {
		return fl.refusal()
	}
	// The caller may have applied a group commit that is not visible here yet, so this waits for the one in progress.
	ahead := false // whether remote entries other than marks were applied after the last local entry
	system.pipeline.betweenGroups(func(core *Core) { ahead = core.seq.Ahead() })
	if !ahead {
		return system.Failure()
	}
	return system.pipeline.mark(ctx)
}
