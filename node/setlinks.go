package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// setLinks has the connections between this owner and those of the other replica sets. Each side dials one for its own calls.
type setLinks struct {
	set     *replicaSet
	dialled sync.Map // the name of a set to its *setLink
	sources sync.Map // the name of a set to the *copySource of its latest pull

	mu       waitlock.Mutex
	accepted sync.WaitGroup
}

type setLink struct {
	lock chan struct{} // held during a dial
	conn *rpc.Conn
}

// errSetUnreachable is the cause of the error of a call that was not sent.
var errSetUnreachable = errors.New("the set cannot be reached")

// setWaitTimeout is how long the work of a client waits for a set to get an owner.
const setWaitTimeout = 10 * time.Second

// connect returns the connection to a set. It fails at once if the set has no owner.
func (l *setLinks) connect(ctx context.Context, set string) (*rpc.Conn, error) {
	entry, known := l.dialled.Load(set)
	if !known {
		entry, _ = l.dialled.LoadOrStore(set, &setLink{lock: make(chan struct{}, 1)})
	}
	link, n := entry.(*setLink), l.set.node
	select {
	case link.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-link.lock }()
	if link.conn == nil || link.conn.Context().Err() != nil {
		n.regions.setCatalog() // updates the addresses
		conn, err := n.shared.owned.Machine.Sets().Dial(n.ctx, set)
		if err != nil {
			return nil, err
		}
		conn.Start()
		link.conn = conn
	}
	return link.conn, nil
}

// await is connect that waits for an owner. Its error names the scope that the caller needs.
func (l *setLinks) await(ctx context.Context, set, scope string) (*rpc.Conn, error) {
	n := l.set.node
	for giveUpAt := n.env.Clock.Monotonic() + setWaitTimeout; ; {
		conn, err := l.connect(ctx, set)
		if err == nil {
			return conn, nil
		}
		if n.env.Clock.Monotonic() > giveUpAt || n.ctx.Err() != nil || env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil {
			return nil, api.Fail(api.ShuttingDown, "%s", dispatch.SetUnavailable(set, scope)).WithCause(errSetUnreachable)
		}
	}
}

// call runs a method on the owner of another set. Errors of the catalogue keep their codes.
func (l *setLinks) call(ctx context.Context, set, method string, request any) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	conn, err := l.connect(ctx, set)
	if err != nil {
		return nil, api.Fail(api.ShuttingDown, "set %s does not answer: it is starting, or a majority of its machines is down or cut off", set).WithCause(errSetUnreachable)
	}
	reply, err := conn.Call(ctx, method, body)
	if err != nil {
		e := api.Fail(api.ShuttingDown, "set %s has not answered", set)
		e.InDoubt = true
		return nil, e.WithCause(err)
	}
	return regioncall.DecodeReply(reply)
}

// callSet is setLinks.call for a method of handleSetCall.
func callSet[Reply any](ctx context.Context, s *replicaSet, set, method string, request any) (reply Reply, err error) {
	body, err := s.links.call(ctx, set, method, request)
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

// handleSetCall serves a method whose request and reply are JSON.
func handleSetCall[Request, Reply any](conn *rpc.Conn, method string, handler func(context.Context, Request) (Reply, error)) {
	handleRawSetCall(conn, method, func(ctx context.Context, request Request) ([]byte, error) {
		reply, err := handler(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(reply)
	})
}

func handleRawSetCall[Request any](conn *rpc.Conn, method string, handler func(context.Context, Request) ([]byte, error)) {
	conn.Handle(method, func(ctx context.Context, body []byte) ([]byte, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		return regioncall.EncodeReply(handler(ctx, request)), nil
	})
}

// serve answers the owner of another set until the connection ends, or the Node stops.
func (l *setLinks) serve(conn *rpc.Conn) {
	s := l.set
	defer conn.Close()
	l.mu.Lock()
	if s.node.ctx.Err() != nil {
		l.mu.Unlock()
		return
	}
	l.accepted.Add(1)
	l.mu.Unlock()
	defer l.accepted.Done()
	defer context.AfterFunc(s.node.ctx, conn.Close)()

	source := &copySource{set: s}
	defer source.close()
	source.handleCalls(conn)
	s.handleMeshCalls(conn)
	s.handleBackupCalls(conn)
	s.handleSystemCalls(conn)
	s.handleMemberCalls(conn)
	s.handleAccountCalls(conn)
	s.handleRouterCalls(conn)
	handleSetCall(conn, callAttachSet, s.admit)
	setAdmin{s.node}.handleCalls(conn)
	handleSetCall(conn, callOffer, s.accept)
	handleSetCall(conn, callCapacity, s.serveCapacity)
	setPurger{s.node}.handleCalls(conn)
	conn.Handle(methodRegion, s.serveRegionCall)
	conn.Start()
	conn.Wait()
}

// awaitHandlers follows the end of the Node's context.
func (s *replicaSet) awaitHandlers() {
	if s == nil {
		return
	}
	s.links.mu.Lock()
	defer s.links.mu.Unlock()
	s.links.accepted.Wait()
}
