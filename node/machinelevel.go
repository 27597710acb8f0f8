package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv"
)

// During a rolling upgrade, a feature may be used only once all locations support it. So each reports a feature level, a number like
// etcd's cluster version. A location can be a raft group of several machines, any of which may become the leader, so it reports the lowest
// level among them. The level is stored and never falls, because other locations may have begun to use its features.
//
// The methods here run on the leader; ownership is the state that a machine has while it leads.

func (m MachineConfig) featureLevel() uint32 { return cmp.Or(m.level, feature.Current) }

// lowestLevel returns the minimum level of all machines. A machine that has not reported is assumed to have the location's current level.
func (o *ownership) lowestLevel() uint32 {
	lowest := uint32(feature.Current)
	for _, s := range o.Machine.Members().List() {
		lowest = min(lowest, cmp.Or(s.Level, max(o.level, feature.Oldest)))
	}
	return lowest
}

// chooseLevel sets the level of the location, and fails if this machine's own is lower.
func (o *ownership) chooseLevel(own uint32) error {
	stored, err := storedLevel(o.Store, own)
	o.level = stored
	if o.level = max(stored, o.lowestLevel()); err != nil || o.level == stored {
		return err
	}
	return registry.New(o.Store).Put(registry.LevelKey, o.level)
}

// storedLevel reads the level of the location, and fails if it is above this machine's own.
func storedLevel(db kv.Reader, own uint32) (level uint32, err error) {
	data, found, err := db.Get(registry.LevelKey)
	if found {
		err = json.Unmarshal(data, &level)
	}
	if level > own {
		err = fmt.Errorf("%w: the location uses feature level %d, and this machine has %d: upgrade it", kv.ErrFormat, level, own)
	}
	return level, err
}

// watchLevel restarts the location when its last older machine was upgraded or removed. Other locations learn a level only when they connect.
func (o *ownership) watchLevel(ctx context.Context, c env.Clock, fail func(error)) {
	for o.level < feature.Current && env.Sleep(ctx, c, time.Second) == nil {
		if level := o.lowestLevel(); level > o.level {
			fail(fmt.Errorf("%w: all machines have feature level %d now", ErrReopen, level))
			return
		}
	}
}
