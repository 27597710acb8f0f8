package fabric

import (
	"context"
	"time"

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

// AwaitUpgraded is AllUpgraded after a short wait for members that were never heard, and for what the others have committed.
func (f *Fabric) AwaitUpgraded(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, upgradeWait)
	defer cancel()
	for planetLevel(f) == 0 {
		if env.Sleep(ctx, f.cfg.Env.Clock, upgradePoll) != nil {
			return false
		}
	}
	if _, members := f.Membership(); f.AllUpgraded() && f.cfg.Fresh != nil && len(members.Counted()) > 1 {
		_, _ = f.cfg.Fresh(ctx) // a partition does not make its members older
	}
	return f.AllUpgraded()
}

// UpgradedSince returns the present Unix time in milliseconds if AllUpgraded holds, and all members have applied the last change of a
// document. Otherwise it returns 0. It waits a moment for a removal, because a deployment often follows a drop at once.
func (f *Fabric) UpgradedSince(ctx context.Context, collection, key string) int64 {
	ctx, cancel := context.WithTimeout(ctx, upgradeWait)
	defer cancel()
	for f.AllUpgraded() {
		stable, removed := lastChangeOf(f, collection, key)
		if stable {
			return f.cfg.Env.Clock.WallMs()
		}
		if !removed || env.Sleep(ctx, f.cfg.Env.Clock, upgradePoll) != nil {
			break
		}
	}
	return 0
}

// lastChangeOf reports whether all members have the last change of a document, and whether that was its removal. Neither holds for an
// unreadable document.
func lastChangeOf(f *Fabric, collection, key string) (stable, removed bool) {
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, exists := v.Collection(collection)
	if !exists || len(v.state.members.Counted()) == 1 {
		return true, false
	}
	record, found, err := v.reader.Get(v.core.keys.Document(nil, coll.Number, key))
	if err != nil || !found { // a tombstone stays until all members have it
		return err == nil, false
	}
	doc, err := codec.DecodeDocument(record)
	return err == nil && v.state.stable.Covers(doc.Touched()), err == nil && codec.RecordHidden(record)
}
