package replicated

import (
	"io"

	"github.com/hashicorp/raft"
)

// inbox passes incoming RPCs to raft's main loop.
type inbox struct {
	replica *Replica
	calls   chan raft.RPC
}

func (in inbox) run(from <-chan raft.RPC) {
	stopped := in.replica.ctx.Done()
	for {
		var call raft.RPC
		select {
		case call = <-from:
		case <-stopped:
			return
		}
		switch request := call.Command.(type) {
		case *raft.AppendEntriesRequest:
			dropSnapshottedEntries(&in.replica.cfg.Log.snapshot.Load().Meta, request)
		case *raft.InstallSnapshotRequest:
			if in.replica.cfg.Log.covers(request.LastLogIndex, request.LastLogTerm) { // raft would go back to the snapshot
				_, err := io.Copy(io.Discard, call.Reader)
				call.Respond(&raft.InstallSnapshotResponse{Term: in.replica.raft.CurrentTerm(), Success: true}, err)
				continue
			}
		}
		select {
		case in.calls <- call:
		case <-stopped:
			return
		}
	}
}

// dropSnapshottedEntries removes the entries that a snapshot covers from a request. They are committed, so they equal the leader's.
// Raft would refuse them once they are trimmed from the log, and the leader would answer with ever earlier ones.
func dropSnapshottedEntries(snapshot *raft.SnapshotMeta, request *raft.AppendEntriesRequest) {
	if request.PrevLogEntry < snapshot.Index {
		request.Entries = request.Entries[min(snapshot.Index-request.PrevLogEntry, uint64(len(request.Entries))):]
		request.PrevLogEntry, request.PrevLogTerm = snapshot.Index, snapshot.Term
	}
}

// handleHeartbeat passes a heartbeat to raft's main loop. If that loop is blocked on the disk, it replies itself, so that slow
// followers do not depose the leader. Such a reply counts towards neither a commit nor a lease.
func (in inbox) handleHeartbeat(call raft.RPC) {
	busy := in.replica.cfg.Clock.Timer(in.replica.cfg.Timeout / 10)
	defer busy.Stop()
	select {
	case in.calls <- call:
	case <-busy.C():
		call.Respond(&raft.AppendEntriesResponse{}, nil)
	case <-in.replica.ctx.Done():
	}
}
