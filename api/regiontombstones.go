package api

import (
	"context"
	"fmt"
	"hash/crc32"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// The removal of a global subscription reaches a location region by region, and a consumer there must not take the first of them for a
// new region. So a region stores a tombstone before it removes one, after which only a declaration creates it there. Shards need none,
// because they are never new.

// maxTombstones bounds the tombstones of a region. Names that share one only need a declaration that they could have done without.
const maxTombstones = 1 << 14

// tombstoneKey has the version of the format in its prefix.
func tombstoneKey(streamName, name string) string {
	return fmt.Sprint("removed1-", crc32.ChecksumIEEE([]byte(streamName+"/"+name))%maxTombstones)
}

func isShardedStream(c *Call, name string) bool {
	coll, ok := c.Fabric.Collection(name)
	return ok && coll.Placement != nil && coll.Placement.Shards > 0
}

// markRemoved stores the tombstone of a subscription that needs one.
func (s Streams) markRemoved(ctx context.Context, c *Call, streamName, name string) error {
	ref, err := s.resolve(c, streamName, name, authorizeManage)
	if err != nil || ref.global == nil || isShardedStream(c, streamName) {
		return err
	}
	w := fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, tombstoneKey(streamName, name), value.Object())
	_, err = c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return orNil(err)
}

// checkNotRemoved refuses to copy a global subscription to a region that may have removed it.
func checkNotRemoved(ctx context.Context, c *Call, r *subscriptionRequest) (err error) {
	if r.Spec.Scope != ScopeGlobal {
		return nil
	}
	removed := isShardedStream(c, r.Stream)
	if _, exists := c.Fabric.Collection(fabric.PartitionsCollection); exists && !removed {
		_, removed, err = c.Fabric.Get(ctx, fabric.PartitionsCollection, tombstoneKey(r.Stream, r.Name))
	}
	if !removed {
		return orNil(err)
	}
	return Fail(SubscriptionNotFound, "region %s has no subscription %s, although others have: if this lasts, declare or remove it again", c.Fabric.Scope.Region, quote(r.Name))
}
