package sets

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// setLinks has the connections between this owner and those of the other replica sets. Each side dials one for its own calls.
type setLinks struct {
	dialled sync.Map // the name of a set to its *setLink
	sources sync.Map // the name of a set to the *copySource of its latest pull

	mu       waitlock.Mutex
	accepted sync.WaitGroup
}

type setLink struct {
	lock chan struct{} // held during a dial
	conn *rpc.Conn
}

// ErrUnreachable is the cause of the error of a call that was not sent.
var ErrUnreachable = errors.New("the set cannot be reached")

// setWaitTimeout is how long the work of a client waits for a set to get an owner.
const setWaitTimeout = 10 * time.Second

// Connect returns the connection to a set. It fails at once if the set has no owner.
func (s *Set) Connect(ctx context.Context, set string) (*rpc.Conn, error) {
	entry, known := s.links.dialled.Load(set)
	if !known {
		entry, _ = s.links.dialled.LoadOrStore(set, &setLink{lock: make(chan struct{}, 1)})
	}
	link := entry.(*setLink)
	select {
	case link.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-link.lock }()
	if link.conn == nil || link.conn.Context().Err() != nil {
		s.catalog() // updates the addresses
		conn, err := s.cfg.Machine.Sets().Dial(s.ctx, set)
		if err != nil {
			return nil, err
		}
		conn.Start()
		link.conn = conn
	}
	return link.conn, nil
}

// Await is connect that waits for an owner. Its error names the scope that the caller needs.
func (s *Set) Await(ctx context.Context, set, scope string) (*rpc.Conn, error) {
	for giveUpAt := s.env.Clock.Monotonic() + setWaitTimeout; ; {
		conn, err := s.Connect(ctx, set)
		if err == nil {
			return conn, nil
		}
		if s.env.Clock.Monotonic() > giveUpAt || s.ctx.Err() != nil || env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) != nil {
			return nil, api.Fail(api.ShuttingDown, "%s", dispatch.SetUnavailable(set, scope)).WithCause(ErrUnreachable)
		}
	}
}

// Method is a call between the owners of two sets. Errors of the catalogue keep their codes.
type Method[R, T any] rpc.Method[R, T]

// Call runs the method on the owner of another set.
func (m Method[R, T]) Call(ctx context.Context, s *Set, set string, request R) (T, error) {
	return rpc.Method[R, T](m).Over(request, func(body []byte) ([]byte, error) {
		conn, err := s.Connect(ctx, set)
		if err != nil {
			return nil, api.Fail(api.ShuttingDown, "set %s does not answer: it is starting, or a majority of its machines is down or cut off", set).WithCause(ErrUnreachable)
		}
		reply, err := conn.Call(ctx, m.Name, body)
		if err != nil {
			e := api.Fail(api.ShuttingDown, "set %s has not answered", set)
			e.InDoubt = true
			return nil, e.WithCause(err)
		}
		return regioncall.DecodeReply(reply)
	})
}

// Handle serves the method.
func (m Method[R, T]) Handle(conn *rpc.Conn, handler func(context.Context, R) (T, error)) {
	coded := rpc.Method[R, regioncall.Result[T]]{Name: m.Name, Request: m.Request, Reply: regioncall.ResultCodec(m.Reply)}
	coded.Handle(conn, func(ctx context.Context, request R) (r regioncall.Result[T], _ error) {
		r.Value, r.Err = handler(ctx, request)
		return r, nil
	})
}

// Call runs a method whose request and reply are JSON.
func Call[Reply any](ctx context.Context, s *Set, set, method string, request any) (Reply, error) {
	return Method[any, Reply]{Name: method}.Call(ctx, s, set, request)
}

// Handle serves a method whose request and reply are JSON.
func Handle[Request, Reply any](conn *rpc.Conn, method string, handler func(context.Context, Request) (Reply, error)) {
	Method[Request, Reply]{Name: method}.Handle(conn, handler)
}

// Handler has calls between sets that the Set does not answer alone.
type Handler interface{ HandleCalls(*rpc.Conn) }

// Serve answers the owner of another set until the connection ends, or this owner stops.
func (s *Set) Serve(conn *rpc.Conn, others ...Handler) {
	defer conn.Close()
	s.links.mu.Lock()
	if s.ctx.Err() != nil {
		s.links.mu.Unlock()
		return
	}
	s.links.accepted.Add(1)
	s.links.mu.Unlock()
	defer s.links.accepted.Done()
	defer context.AfterFunc(s.ctx, conn.Close)()

	source := &copySource{set: s}
	defer source.close()
	source.handleCalls(conn)
	s.handleSystemCalls(conn)
	s.handleMemberCalls(conn)
	s.handleNoteCalls(conn)
	Handle(conn, callAttachSet, s.admit)
	Handle(conn, callOffer, s.accept)
	Handle(conn, callCapacity, s.serveCapacity)
	Handle(conn, callAssign, s.serveAssign)
	Handle(conn, callClaims, func(context.Context, any) (setClaims, error) { return s.claims() })
	Handle(conn, callClocks, s.peerClocks)
	Handle(conn, callSetReport, s.monitor.report)
	Handle(conn, callSetHistory, s.monitor.history)
	for _, h := range others {
		h.HandleCalls(conn)
	}
	conn.Start()
	conn.Wait()
}

// AwaitHandlers follows the end of the owner's context.
func (s *Set) AwaitHandlers() {
	if s == nil {
		return
	}
	s.links.mu.Lock()
	defer s.links.mu.Unlock()
	s.links.accepted.Wait()
}

// runInSet is Call for a set that may be this one, whose handler is local.
func runInSet[Request, Reply any](ctx context.Context, s *Set, set, method string, request Request,
	local func(context.Context, Request) (Reply, error)) (Reply, error) {
	if set == s.name {
		return local(ctx, request)
	}
	return Call[Reply](ctx, s, set, method, request)
}

// callEach calls several sets at once.
func callEach[Reply any](ctx context.Context, s *Set, sets []string, method string, request any) ([]Reply, []error) {
	return regionfeed.Each(sets, func(set string) (Reply, error) { return Call[Reply](ctx, s, set, method, request) })
}
