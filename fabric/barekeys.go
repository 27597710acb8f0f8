package fabric

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// Where a field chooses the shard, two shards could store one bare key. So the writer of a new key claims it in the memory of its own
// shard, then asks the other shards for a row or a claim, and keeps its claim until the commit is visible. Of two concurrent writers at
// least one sees the other. The one in the shard with the later name then gives up its claims, and tries again.
//
// The shards answer from their copies at this location, if it has them. As in a plain collection, an insert thus waits for no other
// location, and does not notice a concurrent one there. Prefixed keys prevent that, and keytwins.go reports it for the others.

// bareKey is a key without its shard.
type bareKey struct{ collection, key string }

// claimTable counts the commits of a shard that may be about to store each key.
type claimTable struct {
	mu     sync.Mutex
	counts map[bareKey]int
}

func (t *claimTable) add(keys []bareKey, delta int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[bareKey]int{}
	}
	for _, k := range keys {
		if t.counts[k] += delta; t.counts[k] == 0 {
			delete(t.counts, k)
		}
	}
}

func (t *claimTable) has(k bareKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts[k] > 0
}

// keyClaims is what one commit has claimed and learned, through all its attempts.
type keyClaims struct {
	held   []bareKey
	isFree map[bareKey]bool // false if another shard has the row; a key without an entry is undecided
	rounds int
}

// newBareKey returns the key of a document that the transaction creates, if another shard could have that.
func (d *writing) newBareKey() (bareKey, bool) {
	if !d.exists || d.existed || d.generated || !d.collection.SharesBareKeys() {
		return bareKey{}, false
	}
	key := region.BareKey(d.key)
	return bareKey{d.collection.Name, key}, d.collection.Placement.Keys != region.PrefixedKeys || d.collection.Placement.HidesShard(key)
}

func keyInOtherShard(d *writing) error {
	return failure(KeyExists, "a document with key %q exists already, with another value of %s, which places it and cannot change",
		region.BareKey(d.key), d.collection.Placement.ShardBy).in(d.collection.Name, d.key)
}

// refusal returns an error if another shard is known to have a key that p creates.
func (c *keyClaims) refusal(p *Prepared) error {
	if len(c.isFree) == 0 {
		return nil
	}
	for _, d := range p.docs {
		if k, isNew := d.newBareKey(); isNew {
			if free, decided := c.isFree[k]; decided && !free {
				return d.failed(keyInOtherShard(d))
			}
		}
	}
	return nil
}

// release gives up the claims, and with them what the commit knows of free keys.
func (c *keyClaims) release(table *claimTable) {
	if c != nil && len(c.held) > 0 {
		table.add(c.held, -1)
		maps.DeleteFunc(c.isFree, func(_ bareKey, free bool) bool { return free })
		c.held = nil
	}
}

// reserveAcrossScopes reports whether other scopes allow the references, unique values and keys of t. The keys come last,
// so that no claim is held while a registrar is slow.
func (p *commitPipeline) reserveAcrossScopes(ctx context.Context, t *Prepared, c *commitOptions) (covered bool, err error) {
	if covered, err = p.secureReferences(ctx, t, c); !covered {
		return false, err
	}
	if covered, err = p.reserveValues(ctx, t, c); !covered || p.cfg.Scope.Region == "" || p.cfg.Peers == nil {
		return covered, err
	}
	if !slices.ContainsFunc(t.docs, func(d *writing) bool { _, isNew := d.newBareKey(); return isNew }) {
		return true, nil
	}
	if c.claims == nil {
		c.claims = new(keyClaims)
	}
	return p.claimKeys(ctx, t, c)
}

// claimKeys reports whether t may be sequenced, because no other shard has or can get the keys that it creates.
func (p *commitPipeline) claimKeys(ctx context.Context, t *Prepared, c *commitOptions) (claimed bool, err error) {
	claims, open := c.claims, map[*Collection][]string{}
	for _, d := range t.docs {
		if k, isNew := d.newBareKey(); isNew && !claims.isFree[k] {
			open[d.collection], claims.held = append(open[d.collection], k.key), append(claims.held, k)
			p.claims.add([]bareKey{k}, 1)
		}
	}
	if len(open) == 0 {
		return true, nil
	}
	if c.reservationDeadline == 0 {
		c.reservationDeadline = p.cfg.Env.Clock.Monotonic() + ownershipTimeout
	}
	err = waitWithoutTurn(ctx, c.turn, func(ctx context.Context) error { return p.decideKeys(ctx, claims, open) })
	switch {
	case err == nil && c.divisible:
		return claims.refusal(t) == nil, nil // the next attempt leaves out the refused writes
	case err == nil:
		return true, claims.refusal(t)
	case spanning.IsBusy(err) && p.cfg.Env.Clock.Monotonic() < c.reservationDeadline:
		return false, nil
	}
	return false, failure(HomeUnreachable, "nothing was written, because the other shards have not confirmed that the key is free: %v", err)
}

// decideKeys asks the other shards once. If it returns spanning.Busy, it has paused.
func (p *commitPipeline) decideKeys(ctx context.Context, claims *keyClaims, open map[*Collection][]string) (err error) {
	isFree, yields, own := map[bareKey]bool{}, false, p.cfg.Scope.Region
	for coll, keys := range open {
		for _, key := range keys {
			isFree[bareKey{coll.Name, key}] = true
		}
		contested := false
		failed := p.drive(ctx, spanning.FindKeys(coll.Name, otherShards(coll, own), keys, func(key, shard string, answer *spanning.Item) {
			if answer.Held {
				isFree[bareKey{coll.Name, key}] = false
			} else if answer.Claimed {
				contested, yields = true, yields || shard < own
			}
		}))
		if err = errors.Join(err, failed); err == nil && contested {
			err = spanning.Busy("another writer is inserting it")
		}
	}
	if err == nil {
		if claims.isFree == nil {
			claims.isFree = isFree
		} else {
			maps.Copy(claims.isFree, isFree)
		}
		return nil
	}
	if yields {
		claims.release(&p.claims)
	}
	if claims.rounds++; spanning.IsBusy(err) {
		pause := env.Below(p.cfg.Env.Rand, uint64(time.Millisecond<<min(claims.rounds, 7)))
		if ended := env.Sleep(ctx, p.cfg.Env.Clock, time.Duration(pause)); ended != nil {
			return ended
		}
	}
	return err
}

func otherShards(coll *schema.Collection, own string) (shards []string) {
	for i := range coll.Placement.Shards {
		shards = append(shards, region.ShardName(i+1, coll.Placement.Shards))
	}
	return slices.DeleteFunc(shards, func(name string) bool { return name == own })
}

// probeBareKey refuses a write at once if another shard has its key. If one does not answer, it leaves the decision to the commit.
func probeBareKey(t *Tx, d *writing) (err error) {
	k, isNew := d.newBareKey()
	if !isNew || t.fabric == nil || t.checks.probeFailed {
		return nil
	}
	step := spanning.FindKeys(k.collection, otherShards(d.collection, t.core.region), []string{k.key}, func(_, _ string, answer *spanning.Item) {
		if answer.Held {
			err = keyInOtherShard(d)
		}
	})
	t.checks.probeFailed = t.fabric.pipeline.drive(context.Background(), step) != nil
	return err
}

// answerKeys serves spanning.Keys. It reads the claims first, because a writer gives those up only when its rows are visible.
func (r Reservations) answerKeys(request *spanning.Request) (reply spanning.Reply, err error) {
	f := r.Fabric
	reply.Items = make([]spanning.Item, len(request.Items))
	for i, item := range request.Items {
		reply.Items[i].Claimed = f.pipeline.claims.has(bareKey{request.Collection, item.Key})
	}
	v := f.View()
	defer func() { _ = v.Close() }() // it was only read
	coll, exists := v.Collection(request.Collection)
	for i := 0; exists && err == nil && i < len(request.Items); i++ {
		_, reply.Items[i].Held, err = v.read(coll, f.Scope.Region+":"+request.Items[i].Key)
	}
	return reply, err
}
