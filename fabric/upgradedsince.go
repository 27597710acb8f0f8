package fabric

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// An erasure must know whether an older version can have run a pipeline or function. These methods answer that when one is deployed.
// Unlike feature.Lacks, they count a member that was never heard as older.

const (
	upgradeWait = 2 * time.Second // leaves a deployment most of its deadline in a partition
	upgradePoll = 10 * time.Millisecond
)

// planetLevel is lastKnownLevel or, for a fabric whose members have not all been heard in it, that of all locations.
func planetLevel(f *Fabric) uint32 {
	level := lastKnownLevel(f)
	if level == 0 && f.cfg.System != nil {
		return lastKnownLevel(f.cfg.System)
	}
	return level
}

// AllUpgraded reports whether every member had feature.Repairs when it was last heard, even before a restart.
func (f *Fabric) AllUpgraded() bool { return planetLevel(f) >= feature.Repairs }

// AwaitUpgraded reports whether AllUpgraded holds, and this location has all that the members wrote before their upgrade. It waits a
// moment for members that were never heard, and for their logs.
func (f *Fabric) AwaitUpgraded(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, upgradeWait)
	defer cancel()
	for planetLevel(f) == 0 {
		if env.Sleep(ctx, f.cfg.Env.Clock, upgradePoll) != nil {
			return false
		}
	}
	return f.AllUpgraded() && catchUpOnce(ctx, f)
}

// upgradeCatchUp remembers the outcome of catchUpOnce, so that a deploy of many definitions does not wait for each.
type upgradeCatchUp struct {
	doneAs  atomic.Uint32 // the origin with which it has succeeded; a location that rejoins gets another copy
	retryAt atomic.Int64  // monotonic time
}

// catchUpOnce reports whether this location has applied what all members had committed at some moment after their upgrade. The caller
// must have checked AllUpgraded.
func catchUpOnce(ctx context.Context, f *Fabric) bool {
	self, members := f.Membership()
	switch {
	case self == 0: // the copy is being replaced
		return false
	case f.cfg.Fresh == nil || len(members.Counted()) == 1 || f.catchUp.doneAs.Load() == uint32(self):
		return true
	case f.cfg.Env.Clock.Monotonic() < time.Duration(f.catchUp.retryAt.Load()):
		return false
	}
	if _, err := f.cfg.Fresh(ctx); err != nil {
		f.catchUp.retryAt.Store(int64(f.cfg.Env.Clock.Monotonic() + upgradeWait))
		return false
	}
	f.catchUp.doneAs.Store(uint32(self))
	return true
}

// UpgradedSince returns the present Unix time in milliseconds if AwaitUpgraded holds, and all members have applied the last change of a
// document. Otherwise it returns 0. It waits a moment for a removal, because a deployment often follows a drop at once.
func (f *Fabric) UpgradedSince(ctx context.Context, collection, key string) int64 {
	ctx, cancel := context.WithTimeout(ctx, upgradeWait)
	defer cancel()
	known := lastChangeOf(f, collection, key)
	if !f.AllUpgraded() || !catchUpOnce(ctx, f) {
		return 0
	}
	for {
		switch last := lastChangeOf(f, collection, key); {
		case last.stamp != known.stamp && last.stamp != (clock.Stamp{}): // the caller has not seen the definition that it replaces
			return 0
		case last.stable:
			return f.cfg.Env.Clock.WallMs()
		case !last.removed || env.Sleep(ctx, f.cfg.Env.Clock, upgradePoll) != nil:
			return 0
		}
	}
}

// lastChange describes the last change of a document. It is the zero value for an unreadable one.
type lastChange struct {
	stamp   clock.Stamp // zero if there is no record, or no other member
	stable  bool        // all members have it
	removed bool
}

func lastChangeOf(f *Fabric, collection, key string) lastChange {
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, exists := v.Collection(collection)
	if !exists || len(v.state.members.Counted()) == 1 {
		return lastChange{stable: true}
	}
	record, found, err := v.reader.Get(v.core.keys.Document(nil, coll.Number, key))
	if err != nil || !found { // a tombstone stays until all members have it
		return lastChange{stable: err == nil}
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return lastChange{}
	}
	return lastChange{doc.Touched(), v.state.stable.Covers(doc.Touched()), codec.RecordHidden(record)}
}
