package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// PurgeRequest asks each machine to remove deleted data from its files. The machines of a location replicate a Pebble store through Raft,
// so a deleted row lingers in their SSTables and logs. That is not acceptable when, for example, a person's data must be erased.
type PurgeRequest struct {
	Ranges []pebble.Range `json:"ranges"` // if empty, the store and the log stay as they are
	// Index is a Raft log index. No entry at or after it contains the deleted data.
	Index uint64 `json:"index"`

	// The fields below are for Host.PurgeFiles, which cleans the files outside the store that keep unreplicated writes after an eviction.

	FabricID string   `json:"fabric"`
	Region   string   `json:"region"`   // the geo-partition of the fabric that held the data
	Subjects []string `json:"subjects"` // the erased persons, as hashes
	// NoSalvage makes the purge fail while the fabric has such a file, because it may hold the data under no person's name.
	NoSalvage bool `json:"noSalvage,omitempty"`

	// In a shard, messages and points can name a person by a bare key. A file with one that may or may not do so makes the purge fail.

	Moved           []string `json:"moved,omitempty"`           // those of Subjects that have only moved; bare keys do not count for them
	FollowsBareKeys bool     `json:"followsBareKeys,omitempty"` // the bare key of a message tells its person
	KeepsUnclear    bool     `json:"keepsUnclear,omitempty"`    // do not fail, because a restore cannot wait
}

// Purge returns when every member has truncated its log and purged its files. Any machine can call it. The error names a machine that has not.
func (m *Machine) Purge(ctx context.Context, r PurgeRequest) error {
	v := m.state.load()
	if v.replica == nil {
		return errNoReplica
	}
	members := v.replica.Members()
	for _, member := range members {
		if err := m.peers.awaitIndex(ctx, member.ID, r.Index); err != nil {
			return err
		}
	}
	failures := make([]error, len(members))
	var calls sync.WaitGroup
	for i, member := range members {
		calls.Go(func() {
			if err := m.peers.purgeAt(ctx, member.ID, r); err != nil {
				failures[i] = fmt.Errorf("machine %s: %w", nameOf(member.ID), err)
			}
		})
	}
	calls.Wait()
	if !slices.EqualFunc(members, v.replica.Members(), func(a, b replicated.Member) bool { return a.ID == b.ID }) {
		return errors.New("the machines of the location changed during the purge")
	}
	return errors.Join(failures...)
}

// RemovedNames returns the sorted names of those machines among ids that m.Purge does not reach. m is nil in a location of one machine.
func RemovedNames(m *Machine, ids []string) (names []string) {
	var members []replicated.Member
	if m != nil {
		members = m.state.report().Members
	}
	for _, id := range ids {
		if _, isMember := memberByID(members, id); !isMember {
			names = append(names, nameOf(id))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HasMember reports whether one of some machines is a member. m is nil in a location of one machine.
func HasMember(m *Machine, ids []string) bool {
	return m != nil && slices.ContainsFunc(m.state.report().Members, func(member replicated.Member) bool { return slices.Contains(ids, member.ID) })
}

var errNoReplica = errors.New("the machine is not currently replicating the shared log")

// awaitIndex waits until a member has an entry, because truncating the log would otherwise make it copy the store.
func (ps *peers) awaitIndex(ctx context.Context, id string, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		r := ps.reportOf(id)
		switch {
		case r == nil:
			return fmt.Errorf("machine %s does not answer: start it, or remove it and destroy its data", nameOf(id))
		case r.Index >= index:
			return nil
		case env.Sleep(ctx, ps.cfg.Env.Clock, recheckInterval) != nil:
			return fmt.Errorf("machine %s is still catching up", nameOf(id))
		}
	}
}

// purgeAt runs the purge on one machine. It has no timeout, because a compaction can take long. If the machine hangs, its
// poller closes the connection.
func (ps *peers) purgeAt(ctx context.Context, id string, r PurgeRequest) error {
	if id == ps.state.load().self.ID {
		return ps.state.purge(ctx, r)
	}
	p := ps.get(id)
	if p == nil {
		return errors.New("it is no longer a member")
	}
	reply, err := p.sendControl(ctx, purgePath, r)
	if err != nil {
		return err
	}
	return reply.Close()
}

// purge purges this machine's own files and Raft log.
func (s *state) purge(ctx context.Context, r PurgeRequest) error {
	v, cfg := s.load(), s.cfg
	if v.replica == nil || v.stores == nil {
		return errNoReplica
	}
	// Damaged files that were set aside for an operator may still contain the data.
	if damaged, err := disk.Exists(cfg.FS, cfg.FS.PathJoin(cfg.Data, DamagedFolder)); err != nil {
		return err
	} else if damaged {
		return fmt.Errorf("its data folder has files that were set aside: delete the folder %q", DamagedFolder)
	}
	if err := cfg.Host.PurgeFiles(v.stores.data, r); err != nil || len(r.Ranges) == 0 {
		return err
	}
	return v.replica.Purge(ctx, r.Index, r.Ranges...)
}
