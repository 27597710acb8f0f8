package node

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A location whose disk is full at startup opens its store read-only. It serves reads and
// sends its log to others, but applies nothing. When space is free again it asks to be
// restarted, as does a location whose store failed on a full disk.

// ErrReopen is returned by Failed when the location must be closed and restarted, in this
// process or another, for example because its disk is full or has free space again.
var ErrReopen = lifecycle.ErrReopen

// beReadOnly refuses writes if the store is read-only. It fails if the location has no
// complete copy of the system fabric: the database of users, roles and fabrics that every location has.
func (n *Node) beReadOnly() error {
	reason := n.db.ReadOnly()
	if reason == nil {
		return nil
	}
	fabrics, err := n.registry.Fabrics()
	if err != nil {
		return err
	}
	// The copy is complete if this location has finished joining the system fabric, and need not join again after a restore.
	complete := false
	for _, reg := range fabrics {
		complete = complete || reg.ID == registry.SystemID && reg.Self != 0 && !reg.Joining && !reg.Restored
	}
	if !complete {
		return fmt.Errorf("this location has no complete copy of the system fabric yet, and there is no disk space for one: free some space, then start it again: %w", reason)
	}
	n.log.Error("the disk is full: the location serves reads, and resumes writes automatically when space is available", "folder", n.cfg.Data, "error", reason)
	available := int64(0)
	if usage, err := n.shared.fs.GetDiskUsage(n.cfg.Data); err == nil {
		available = int64(usage.AvailBytes)
	}
	// Make all fabrics refuse writes, with a message that says how much free space awaitRoom waits for.
	n.roomWanted = requiredFreeBytes(n.cfg.Limits.DiskReserve, n.db.SpaceNeeded(), available)
	n.guard.refuse(fabric.DiskGate, fmt.Sprintf("the disk is full: free room; it takes writes again by itself when %d MiB are free", (n.roomWanted+1<<20-1)>>20))
	return nil
}

// requiredFreeBytes returns the free bytes needed before the store is reopened for writes. If
// opening failed despite enough free space, because compactions used it up, it demands more
// than last time. Otherwise the location would retry forever.
func requiredFreeBytes(reserve, needed, available int64) int64 {
	wanted := max(reserve, needed)
	if available >= wanted {
		wanted = available + max(available/4, needed)
	}
	return wanted
}

// awaitRoom requests a restart if the disk has enough free space again. It checks once, and does not block.
func (n *Node) awaitRoom() {
	usage, err := n.shared.fs.GetDiskUsage(n.cfg.Data)
	if err == nil && int64(usage.AvailBytes) < max(n.cfg.Limits.DiskReserve, n.roomWanted) || n.db.CheckFreeSpace() != nil {
		return
	}
	n.broken.Do(func() {
		n.log.Warn("disk space is available again: the location opens its store for writes", "folder", n.cfg.Data)
		n.fail(ErrReopen)
	})
}

const (
	diskInterval     = 4 * time.Second
	refusingInterval = time.Second // while the disk is at its reserve
	// checksPerReserve is how often the disk is checked while the store takes as many bytes as the reserve has.
	checksPerReserve = 32
	// Replication pauses when less than half of the reserve is free, once the store has taken this fraction of it since writes were
	// refused. A trickle of entries goes on, even if other files have filled the disk.
	replicatedDivisor = 16
)

// diskWatch makes watchDisk check the disk early, because fast writers use up the reserve within diskInterval.
type diskWatch struct {
	checkedAt atomic.Int64  // the bytes that the store had taken at the last check
	wake      chan struct{} // capacity 1

	admittedAt        int64 // checkedAt when writes were last allowed; only watchDisk uses it
	pausesReplication atomic.Bool
}

// noteWritten runs after each group of commits.
func (n *Node) noteWritten() {
	w, reserve := &n.guard.disk, n.cfg.Limits.DiskReserve
	if reserve > 0 && n.db.WrittenBytes()-w.checkedAt.Load() > reserve/checksPerReserve {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// watchDisk checks the free space until the context ends.
func (n *Node) watchDisk(ctx context.Context) {
	timer := n.env.Clock.Timer(diskInterval)
	defer timer.Stop()
	for {
		n.guard.disk.checkedAt.Store(n.db.WrittenBytes())
		interval := diskInterval
		if n.db.ReadOnly() != nil {
			n.awaitRoom()
		} else if !n.checkReserve() {
			interval = refusingInterval
		}
		timer.Reset(interval)
		select {
		case <-timer.C():
		case <-n.guard.disk.wake:
		case <-ctx.Done():
			return
		}
	}
}

// checkReserve refuses writes that do not free space while the disk is at its reserve, and then returns false.
func (n *Node) checkReserve() bool {
	usage, err := n.shared.fs.GetDiskUsage(n.cfg.Data)
	if err != nil {
		return true
	}
	const advice = "free some room, or remove documents, files, collections or fabrics"
	w, free, reserve := &n.guard.disk, int64(usage.AvailBytes), n.cfg.Limits.DiskReserve
	where := "of disk are free"
	if n.shared.owned != nil { // each commit needs a majority of the machines, and so does the removal that would free their disks
		if shared, known := n.shared.owned.Machine.Members().MajorityFreeBytes(); known && shared < min(free, reserve) {
			free, where = shared, "of disk are free on other machines of this location"
		}
	}
	n.pauseReplication(free < reserve/2 && w.checkedAt.Load()-w.admittedAt > reserve/replicatedDivisor)
	switch {
	case free < reserve:
		n.guard.refuse(fabric.DiskGate, fmt.Sprintf("only %d MiB %s, %d MiB are kept in reserve: %s", free>>20, where, reserve>>20, advice))
	case n.db.CompactionsLackRoom():
		n.guard.refuse(fabric.DiskGate, fmt.Sprintf("only %d MiB of disk are free, which is too little to compact the store: %s", free>>20, advice))
	default:
		n.guard.allow(fabric.DiskGate)
		w.admittedAt = w.checkedAt.Load()
		return true
	}
	return false
}

// pauseReplication stops or resumes applying the writes of other locations, which would otherwise use up the reserve.
func (n *Node) pauseReplication(paused bool) {
	if n.guard.disk.pausesReplication.Swap(paused) == paused {
		return
	}
	if paused {
		n.note(api.EventError, fabric.DiskGate, "", "half of the disk's reserve is used: writes of other locations are not applied until there is room")
	}
	for _, h := range n.all() {
		if r := h.runner(); r != nil {
			r.Durable()
		}
	}
}

// copyStoppedAdvice follows the title of a fabric.
const copyStoppedAdvice = "is not copied any further, because the disk is near its reserve: free room, or enlarge the disk"

// admitCopy stops the copy of a fabric before the other fabrics would refuse writes. The first chunks may use the reserve, because
// they are all of a small fabric, and delete the data that the copy replaces.
func (h *hosted) admitCopy(begun bool) bool {
	n := h.node
	stop := !n.db.HasRoom(0) || begun && n.db.IsLowOnSpace()
	if !h.copyStopped.Swap(stop) && stop {
		title, tenant := h.titled()
		n.log.Error("a fabric "+copyStoppedAdvice, "fabric", h.reg.Name, "folder", n.cfg.Data)
		n.note(api.EventError, fabric.DiskGate, tenant, "%s %s", title, copyStoppedAdvice)
	}
	return !stop
}
