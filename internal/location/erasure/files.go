package erasure

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// Files purges the files of all machines of a location.
type Files struct {
	db       kv.DB
	writable func() kv.DB // returns a store that takes writes outside of all fabrics
	disk     *pebble.DB
	folder   string
	Machine  *machine.Machine // nil in a location of one machine
	clock    env.Clock
	log      *slog.Logger
	purging  chan struct{} // a semaphore, held while a single machine purges its folder
	departed departedQueue
}

// NewFiles returns the one purger of a store. m is nil in a location of one machine.
func NewFiles(l *local.Location, writable func() kv.DB, m *machine.Machine) *Files {
	return &Files{db: l.Registry.DB, writable: writable, disk: l.Disk, folder: l.Folder, Machine: m, clock: l.Env.Clock, log: l.Log, purging: make(chan struct{}, 1)}
}

// OfflineFiles purges a restored store that no location has opened yet.
func OfflineFiles(db *pebble.DB, folder string) *Files {
	return NewFiles(&local.Location{Registry: registry.New(db), Disk: db, Folder: folder}, func() kv.DB { return db }, nil)
}

// Run purges the key ranges of r, and all departed regions, since one may be an earlier copy of r's region. It returns their keys
// under registry.DepartedPrefix.
func (p *Files) Run(ctx context.Context, r machine.PurgeRequest) (departed [][]byte, err error) {
	it, err := p.db.Scan([]byte(registry.DepartedPrefix), layout.End([]byte(registry.DepartedPrefix)))
	if err != nil {
		return nil, err
	}
	for it.Next() {
		departed = append(departed, slices.Clone(it.Key()))
		r.Ranges = append(r.Ranges, PrefixRange(layout.Prefix(binary.BigEndian.Uint32(it.Key()[len(registry.DepartedPrefix):]))))
	}
	if err := it.Close(); err != nil {
		return nil, err
	}
	missed, err := p.missedRanges(r)
	if r.Ranges = append(r.Ranges, missed...); err != nil || len(r.Ranges)+len(r.Subjects) == 0 && !r.NoSalvage {
		return nil, err
	}
	if len(departed)+len(missed) > 0 && p.Machine != nil { // after a move, no later purge of the scope compacts this store
		r.Ranges = append(r.Ranges, PrefixRange(registry.UnsentSpace), PrefixRange([]byte(physical.StateSpace)))
	}
	if len(r.Ranges) > 0 {
		journal, err := eraseJournal(p.writable())
		if err != nil {
			return nil, err
		}
		if r.Ranges = append(r.Ranges, journal...); p.Machine != nil {
			if err := p.barrier(); err != nil {
				return nil, err
			}
		}
	}
	// Several machines must also purge their Raft log, in which only entries before the current index can hold the data. A single
	// machine purges its folder directly, one purge at a time.
	position, err := replicated.PositionOf(p.disk)
	switch r.Index = position.Index; {
	case err != nil:
		return nil, err
	case p.Machine != nil:
		return departed, p.Machine.Purge(ctx, r)
	}
	select {
	case p.purging <- struct{}{}:
		defer func() { <-p.purging }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return departed, purgeFolder(ctx, p.disk, p.folder, r)
}

// missedRanges returns the ranges of all copies that the set has deleted, if r is an erasure and a removed machine was taken back.
// That machine has missed the purges of departed copies in the meantime, and nothing lists those any longer.
func (p *Files) missedRanges(r machine.PurgeRequest) (ranges []pebble.Range, _ error) {
	removed, err := registry.KeySuffixes(p.db, registry.RemovedMachinePrefix)
	if err != nil || r.FabricID == "" || !machine.HasMember(p.Machine, removed) {
		return nil, err
	}
	regs, err := registry.ReadRegistrations(p.db)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(regs, func(a, b registry.Registration) int { return cmp.Compare(a.Number, b.Number) })
	from := layout.Prefix(1)
	for _, reg := range regs {
		prefix := layout.Prefix(reg.Number)
		if bytes.Compare(from, prefix) < 0 {
			ranges = append(ranges, pebble.Range{Lower: from, Upper: prefix})
		}
		from = layout.Prefix(reg.Number + 1)
	}
	return append(ranges, pebble.Range{Lower: from, Upper: layout.End(layout.Prefix(math.MaxUint32))}), nil
}

// barrier commits a batch without data. The last Raft entry survives a purge, and could hold the erased data. A delegate's store can
// also lag behind the owner's deletion of the redo log, and has applied that once this returns.
func (p *Files) barrier() error {
	db := p.writable()
	batch := db.NewBatch()
	batch.Delete([]byte(registry.DepartedPrefix))
	pending, err := db.Apply(batch)
	if err != nil {
		return err
	}
	return pending.Wait()
}

// purgeFolder purges the data folder of a single machine.
func purgeFolder(ctx context.Context, db *pebble.DB, folder string, r machine.PurgeRequest) error {
	if err := salvage.CleanFiles(db.Files(), folder, r); err != nil {
		return err
	}
	return pebble.Purge{Store: db, Ranges: r.Ranges}.Run(ctx)
}

// RunAndUnlist is run on the leader, which can also note that the departed regions are purged.
func (p *Files) RunAndUnlist(ctx context.Context, r machine.PurgeRequest) error {
	departed, err := p.Run(ctx, r)
	if err != nil || len(departed) == 0 {
		return err
	}
	batch := p.db.NewBatch()
	for _, key := range departed {
		batch.Delete(key)
	}
	return registry.New(p.db).Apply(batch)
}

// departedQueue lets one purge of departed regions run, and one wait. Each covers all that are listed when it begins.
type departedQueue struct {
	running waitlock.Mutex
	waiting atomic.Bool
	delayed atomic.Bool // a call of PurgeDepartedSoon sleeps
}

// departedDelay lets the shards of a new collection, which leave a set one after another, share a purge.
const departedDelay = time.Second

// PurgeDepartedSoon is PurgeDeparted after departedDelay.
func (p *Files) PurgeDepartedSoon(ctx context.Context) {
	if p.departed.delayed.Swap(true) {
		return
	}
	err := env.Sleep(ctx, p.clock, departedDelay)
	if p.departed.delayed.Store(false); err == nil {
		p.PurgeDeparted(ctx)
	}
}

// PurgeDeparted runs on the location's leader, and retries until no file holds data of a departed region, or another call takes over.
func (p *Files) PurgeDeparted(ctx context.Context) {
	queue := &p.departed
	for attempt := 1; !queue.waiting.Swap(true); attempt++ {
		queue.running.Lock()
		queue.waiting.Store(false)
		err := p.RunAndUnlist(ctx, machine.PurgeRequest{})
		queue.running.Unlock()
		if err == nil || env.Sleep(ctx, p.clock, purgeRetry().Delay(attempt)) != nil {
			return
		}
		p.log.Warn("a region that has left is still in the files of the location; the purge is repeated", "error", err)
	}
}

// eraseJournal deletes the journal's copies of recent writes, and returns the key ranges to purge for them.
func eraseJournal(db kv.DB) ([]pebble.Range, error) {
	if used, err := backup.HasJournal(db); err != nil || !used {
		return nil, err
	}
	return []pebble.Range{PrefixRange([]byte(backup.JournalPrefix))}, backup.EraseJournal(db)
}

func PrefixRange(prefix []byte) pebble.Range {
	return pebble.Range{Lower: prefix, Upper: layout.End(prefix)}
}

// RangesOf returns all key ranges that can hold data of a fabric.
func RangesOf(id string, number uint32) []pebble.Range {
	return []pebble.Range{PrefixRange(layout.Prefix(number)), PrefixRange(registry.UnsentPrefix(id))}
}

func purgeRetry() backoff.Policy {
	return backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Minute}
}

const (
	maxRemovalsPerCommit = 1000             // writes per transaction
	ViewsTimeout         = 10 * time.Second // limits one wait for materialized views
)

// RemoveAuxiliaryData removes what a subject has besides its documents, such as timers, messages and time-series points.
func RemoveAuxiliaryData(ctx context.Context, f *fabric.Fabric, e fabric.Erasure) error {
	for {
		// First remove the documents of collections that are not geo-partitioned, such as timers. Without IgnoreSubjects, the fabric would
		// refuse writes for an erased or moved subject.
		writes, err := local.InView(f, func(v *fabric.View) ([]fabric.Write, error) { return e.UnplacedRemovals(v, maxRemovalsPerCommit) })
		if err == nil && len(writes) > 0 {
			_, err = f.Commit(ctx, fabric.Transaction{Writes: writes, IgnoreSubjects: true})
		}
		if err != nil {
			return err
		}
		if len(writes) < maxRemovalsPerCommit {
			return e.Sweep().Run(ctx, f) // deletes messages, change events, points and conflict records
		}
	}
}
