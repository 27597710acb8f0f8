package machine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

const (
	commandMethod = "command"
	// commandIdleTimeout is long, because the end of a connection leaves its writes in doubt. The polls find a machine that hangs.
	commandIdleTimeout = 30 * time.Second
)

// commandConn carries all commands to one peer, so that concurrent ones share writes.
type commandConn struct {
	*rpc.Conn
	calls sync.WaitGroup
}

// Call implements dispatch.Peer.
func (p *peer) Call(ctx context.Context, message []byte) ([]byte, error) {
	conn, err := p.beginCall(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", dispatch.ErrDeclined, err)
	}
	defer conn.calls.Done()
	reply, err := conn.Call(ctx, commandMethod, message)
	if errors.Is(err, rpc.ErrUnsent) {
		return nil, fmt.Errorf("%w: %w", dispatch.ErrDeclined, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", dispatch.ErrInDoubt, err)
	}
	return reply, nil
}

// beginCall counts a call on the current connection, which it dials if necessary.
func (p *peer) beginCall(ctx context.Context) (*commandConn, error) {
	select {
	case p.commandsLock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-p.commandsLock }()
	if p.commands == nil || p.commands.Context().Err() != nil {
		clock := p.link.cfg.Env.Clock
		if p.dialErr != nil && clock.Monotonic()-p.dialledAt < recheckInterval { // the callers that waited for a failed dial do not each repeat it
			return nil, p.dialErr
		}
		s, err := p.dial(ctx, hello{Kind: commandStream})
		p.dialErr, p.dialledAt = err, clock.Monotonic()
		if err != nil {
			return nil, err
		}
		p.commands = &commandConn{Conn: rpc.New(s.lifetime, s, clock, commandIdleTimeout)}
		p.commands.Start()
	}
	p.commands.calls.Add(1)
	return p.commands, nil
}

// retireCommands closes the connection for commands once those on it are answered.
func (p *peer) retireCommands() {
	p.commandsLock <- struct{}{}
	conn := p.commands
	p.commands = nil
	<-p.commandsLock
	if conn != nil {
		conn.calls.Wait()
		conn.Close()
	}
}

// serveCommands answers the commands of another machine until it closes the connection.
func (m *Machine) serveCommands(ctx context.Context, stream net.Conn) {
	m.commandConns.Add(1)
	defer m.commandConns.Add(-1)
	conn := rpc.New(ctx, stream, m.cfg.Env.Clock, commandIdleTimeout)
	rpc.Method[[]byte, []byte]{Name: commandMethod, Request: rpc.Opaque(), Reply: rpc.Opaque()}.Handle(conn, func(ctx context.Context, message []byte) ([]byte, error) {
		return m.dispatcher.Receive(ctx, message), nil
	})
	conn.Start()
	conn.Wait()
}
