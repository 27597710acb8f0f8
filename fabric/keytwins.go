package fabric

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// Two locations can insert one bare key into two shards at the same time. The member that merges the later of these twins finds the other.

const (
	twinCheckInterval = time.Second
	maxArrivedKeys    = 1 << 18 // bounds the memory while another shard does not answer
)

// arrivedKeys are the bare keys that other locations have inserted, by collection.
type arrivedKeys struct {
	mu   sync.Mutex
	keys map[string][]string
}

func (a *arrivedKeys) add(collection string, keys ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.keys == nil {
		a.keys = map[string][]string{}
	}
	if len(a.keys[collection]) < maxArrivedKeys {
		a.keys[collection] = append(a.keys[collection], keys...)
	}
}

func (a *arrivedKeys) take() (keys map[string][]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	keys, a.keys = a.keys, nil
	return keys
}

// note adds the inserts of other locations that can have twins, and reports whether there were any.
func (a *arrivedKeys) note(f *Fabric, r *changelog.Record) (found bool) {
	self, _ := f.Membership()
	for _, t := range r.Transactions {
		for i := 0; t.Stamp.Origin != self && i < len(t.Changes); i++ {
			c := &t.Changes[i]
			if c.Type != changelog.Write || len(c.Before) > 0 {
				continue
			}
			key := region.BareKey(c.Key)
			if coll, ok := f.Collection(c.Name); ok && coll.SharesBareKeys() && coll.Placement.HidesShard(key) && !wasGeneratedAt(key, t.Stamp.Time.Millis()) {
				a.add(coll.Name, strings.Clone(key)) // the record owns the memory of its keys
				found = true
			}
		}
	}
	return found
}

// wasGeneratedAt reports whether a key is one that generateKey has made shortly before a commit. Programs can choose a UUID twice.
func wasGeneratedAt(key string, commitMs int64) bool {
	if len(key) != keyTimeDigits+keyOrderDigits+keyRandomDigits {
		return false
	}
	ms, err := strconv.ParseInt(key[:keyTimeDigits], 32, 64)
	return err == nil && max(commitMs-ms, ms-commitMs) < time.Minute.Milliseconds()
}

// reportTwins calls OnTwins until ctx ends. It sets no timer while no keys arrive.
func (x Crossings) reportTwins(ctx context.Context) {
	f := x.Fabric
	if x.OnTwins == nil || !x.isConnected() || region.ShardsWith(f.Scope.Region) == nil {
		return
	}
	var arrived arrivedKeys
	due := make(chan struct{}, 1)
	wake := func() {
		select {
		case due <- struct{}{}:
		default:
		}
	}
	defer f.Observers().Add(func(r *changelog.Record) {
		if r != nil && arrived.note(f, r) {
			wake()
		}
	})()
	for {
		select {
		case <-due:
		case <-ctx.Done():
		}
		if env.Sleep(ctx, f.cfg.Env.Clock, twinCheckInterval) != nil {
			return
		}
		for name, keys := range arrived.take() {
			twins, unchecked := x.countTwins(ctx, name, keys)
			if twins > 0 {
				x.OnTwins(name, twins)
			}
			if len(unchecked) > 0 {
				arrived.add(name, unchecked...)
				wake()
			}
		}
	}
}

// countTwins counts the keys that both this shard and another have.
func (x Crossings) countTwins(ctx context.Context, name string, keys []string) (twins int64, unchecked []string) {
	f := x.Fabric
	coll, exists := f.Collection(name)
	for exists && len(keys) > 0 {
		page, held := keys[:min(len(keys), spanning.PageSize)], map[string]bool{}
		if f.pipeline.drive(ctx, spanning.FindKeys(name, otherShards(coll, f.Scope.Region), page, func(key, _ string, answer *spanning.Item) {
			if answer.Held {
				held[key] = true
			}
		})) != nil {
			return twins, keys
		}
		v := f.View()
		for key := range held { // the row may have been removed here, and inserted there
			if _, found, _ := v.read(coll, f.Scope.Region+":"+key); found {
				twins++
			}
		}
		_ = v.Close() // it was only read
		keys = keys[len(page):]
	}
	return twins, nil
}
