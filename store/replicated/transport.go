package replicated

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	callTimeout = 10 * time.Second
	retryDelay  = 50 * time.Millisecond
)

// transport is raft's own over the connections of the configuration.
type transport struct {
	*raft.NetworkTransport
	replica *Replica
}

// AppendEntries retries by itself. Raft would wait up to ten seconds between attempts, and a machine that has
// returned could not stand in for another one during that time.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	r := t.replica
	for {
		err := t.NetworkTransport.AppendEntries(id, to, request, reply)
		if err == nil || env.Sleep(r.ctx, r.cfg.Clock, retryDelay) != nil {
			return err
		}
		<-r.started
		if !r.IsLeader() || r.raft.CurrentTerm() != request.Term || !slices.ContainsFunc(r.Members(), func(m Member) bool { return m.raftAddress() == to }) {
			return err
		}
	}
}

// streamLayer gives raft connections that end with the replica.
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
	return s.bind(s.replica.cfg.Dial(ctx, memberAt(to)))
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
