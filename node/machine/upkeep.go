package machine

import (
	"context"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The log entries that are kept for a machine that is down may fill 1/retainedShare of the disk, up to maxRetainedBytes.
const (
	retainedShare    = 32
	maxRetainedBytes = 4 << 30
)

// maintenance is the periodic work of one machine in the Raft group that forms a location.
// It tracks membership, promotes learners, checks the disk and trims the log.
type maintenance struct {
	cfg     *Config
	state   *state
	peers   *peers
	members *Membership
	stores  *stores
	replica *replicated.Replica
}

func (u *maintenance) run(ctx context.Context) {
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, u.cfg.Env.Clock, pollInterval) {
		err := errors.Join(u.checkDamaged(), u.syncMembers(ctx), u.members.promoteLearners(ctx, u.replica), u.replica.Trim(u.retention(u.checkDisk())))
		if err != nil && u.replica.Err() == nil {
			u.cfg.Log.Debug("maintenance of the machine is incomplete", "error", err)
		}
	}
}

// syncMembers updates this machine's list of members. It prefers the leader's list, because the local log stops advancing on a
// machine that was removed or has changed its address.
func (u *maintenance) syncMembers(ctx context.Context) error {
	v := u.state.load()
	_, leader := u.peers.reportedLeader()
	if u.replica.IsLeader() {
		leader = u.state.report()
	}
	if leader == nil {
		if elected := u.replica.Leader(); elected.ID != "" {
			u.peers.add(elected) // it may have joined or moved since this machine last got a list
		}
		return nil
	}
	u.peers.set(leader.Members)
	listed, isMember := memberByID(leader.Members, v.self.ID)
	if v.removed == isMember {
		u.state.update(func(v *view) { v.removed = !isMember })
		if !isMember {
			u.cfg.Log.Warn("this machine was removed from the location: stop it, or take it back with `selvedge machine add`")
		}
	}
	if isMember && listed.Address != v.self.Address {
		_, err := u.peers.callAt(ctx, leader.Self, joinPath, joinRequest{v.self, v.group, u.cfg.About.Set})
		return err
	}
	return u.stores.saveMembers(leader.Members)
}

// checkDamaged flags this machine as damaged while DamagedFolder exists. The automatic repair of a corrupt store moves the bad files
// there. It ends too soon to trigger an alert, so the flag stays until an operator deletes the folder.
func (u *maintenance) checkDamaged() error {
	damaged, err := disk.Exists(u.cfg.FS, u.cfg.FS.PathJoin(u.cfg.Data, DamagedFolder))
	if err == nil && damaged != u.state.load().damaged {
		u.state.update(func(v *view) { v.damaged = damaged })
	}
	return err
}

// checkDisk records whether this machine is low on space, and returns the capacity of the disk.
func (u *maintenance) checkDisk() int64 {
	usage, err := u.cfg.FS.GetDiskUsage(u.cfg.Data)
	if err != nil {
		return math.MaxInt64
	}
	if low := int64(usage.AvailBytes) < u.cfg.DiskReserve; low != u.state.load().lowDisk {
		u.state.update(func(v *view) { v.lowDisk = low })
	}
	return int64(usage.TotalBytes)
}

// retention says how much of the Raft log the other machines still need, going by the positions that they last reported.
func (u *maintenance) retention(diskBytes int64) replicated.Retention {
	keep := replicated.Retention{Needed: math.MaxUint64, NeededByReachable: math.MaxUint64, RetainBytes: min(diskBytes/retainedShare, maxRetainedBytes)}
	for _, p := range u.peers.all() {
		var index uint64
		if r := p.lastKnown.Load(); r != nil {
			index = r.Index
		}
		keep.Needed = min(keep.Needed, index)
		if r := p.current.Load(); r.isReplicating() || r != nil && r.Copying {
			keep.NeededByReachable = min(keep.NeededByReachable, index)
		}
	}
	return keep
}
