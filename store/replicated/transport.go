package replicated

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	callTimeout = 10 * time.Second
	retryDelay  = 50 * time.Millisecond
	// pooledConns are kept open to each member.
	pooledConns = 3
)

// transport carries the Raft RPCs between the machines of one location, over Config.Listener and Config.Dial. It wraps the transport
// of hashicorp/raft to limit the commit index that followers learn, and to retry sooner. It also sends no entries or vote requests
// while the local disk is stalled (sendUnlessStalled), so that the others elect a leader that can write.
type transport struct {
	*raft.NetworkTransport
	replica *Replica
	inbox   inbox
}

// Consumer implements raft.Transport.
func (t transport) Consumer() <-chan raft.RPC { return t.inbox.calls }

// SetHeartbeatHandler declines raft's handler, which changes the term concurrently with the main loop. A deposed leader
// could then append entries under the term of its successor.
func (t transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(t.inbox.handleHeartbeat)
}

// AppendEntries implements raft.Transport.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	last := limitCommitIndex(request)
	// A follower must not apply a write before the leader has, or a later read at the leader could miss it.
	if applied := t.replica.state.applied.Load(); applied < t.replica.lastRecord.Load() {
		request.LeaderCommitIndex = min(request.LeaderCommitIndex, applied)
	}
	err := t.sendAsLeader(request.Term, to, func() error { return t.NetworkTransport.AppendEntries(id, to, request, reply) })
	// A leadership handover waits until one member has stored a certain entry.
	if awaited := t.replica.transferEntry.Load(); awaited != nil && awaited.member == id && last >= awaited.index && err == nil && reply.Success {
		awaited.onStored()
	}
	return err
}

// limitCommitIndex returns the index up to which a request verifies the follower's log. With a higher commit index, the follower could
// commit stale entries beyond it.
func limitCommitIndex(request *raft.AppendEntriesRequest) (last uint64) {
	last = request.PrevLogEntry + uint64(len(request.Entries))
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, last)
	return last
}

// InstallSnapshot implements raft.Transport.
func (t transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, from io.Reader) error {
	data, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	return t.sendAsLeader(request.Term, to, func() error { return t.NetworkTransport.InstallSnapshot(id, to, request, reply, bytes.NewReader(data)) })
}

// sendAsLeader retries send while this machine leads in term and the peer is a member. Raft's own backoff reaches ten seconds. A
// restarted peer would stay behind for that long, and could not complete a quorum if another machine failed.
func (t transport) sendAsLeader(term uint64, to raft.ServerAddress, send func() error) error {
	r := t.replica
	<-r.started
	for r.IsLeader() && r.raft.CurrentTerm() == term { // otherwise the request may mix entries of two leaders
		err := r.sendUnlessStalled(send)
		if err == nil || env.Sleep(r.ctx, r.cfg.Clock, retryDelay) != nil || !slices.ContainsFunc(r.Members(), func(m Member) bool { return m.raftAddress() == to }) {
			return err
		}
	}
	return raft.ErrNotLeader
}

// RequestPreVote implements raft.WithPreVote.
func (t transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	return t.sendAsCandidate(func() error { return t.NetworkTransport.RequestPreVote(id, to, request, reply) })
}

// RequestVote implements raft.Transport.
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	return t.sendAsCandidate(func() error { return t.NetworkTransport.RequestVote(id, to, request, reply) })
}

func (t transport) sendAsCandidate(send func() error) error {
	return t.replica.sendUnlessStalled(func() error { return retryPooledConns(send) })
}

// retryPooledConns retries send once for each pooled connection, since all of them are broken after the peer has restarted.
// Each would otherwise cost a round of the election.
func retryPooledConns(send func() error) error {
	err := send()
	for i := 0; err != nil && i < pooledConns; i++ {
		err = send()
	}
	return err
}

// streamLayer implements raft.StreamLayer with connections that are closed when the replica stops.
type streamLayer struct {
	net.Listener
	replica *Replica
}

// Accept implements net.Listener.
func (s streamLayer) Accept() (net.Conn, error) { return s.bind(s.Listener.Accept()) }

// Addr implements net.Listener.
func (s streamLayer) Addr() net.Addr { return memberAddr(s.replica.cfg.Self.raftAddress()) }

// Dial implements raft.StreamLayer.
func (s streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.replica.ctx, timeout)
	defer cancel()
	return s.bind(s.replica.cfg.Dial(ctx, parseRaftAddress(to)))
}

func (s streamLayer) bind(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return boundConn{conn, s.replica, context.AfterFunc(s.replica.ctx, func() { _ = conn.Close() })}, nil
}

type boundConn struct {
	net.Conn
	replica *Replica
	unbind  func() bool
}

// Write fails from the moment that the replica has stopped; closing the connection takes a little longer.
func (c boundConn) Write(data []byte) (int, error) {
	if err := c.replica.Err(); err != nil {
		return 0, err
	}
	return c.Conn.Write(data)
}

// Close implements net.Conn.
func (c boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

type memberAddr string

// Network implements net.Addr.
func (memberAddr) Network() string  { return "tcp" }
func (a memberAddr) String() string { return string(a) }
