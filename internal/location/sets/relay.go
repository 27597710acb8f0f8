package sets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
)

// Another location may call any replica set about a scope. This file takes the call to the set that serves it.

const (
	callRelay = "mesh.relay"

	// maxRelayHops ends a call that two sets pass to each other during a handover. It pauses for directory.CopyPollInterval at each further hop.
	maxRelayHops = 32
)

// RelayedCall is the call of another location. Between sets it is a line of JSON and the body, and its reply is a line with a
// mesh.CallError or null, and the body.
type RelayedCall struct {
	From, Method string
	Timeout      time.Duration
	Hops         int
	Body         []byte `json:"-"`
	Endpoint     string `json:"-"` // the calling set; empty once the call is relayed
}

type relayedReply struct {
	refusal *mesh.CallError
	body    []byte
}

var relayMethod = rpc.Method[RelayedCall, relayedReply]{Name: callRelay,
	Request: rpc.Codec[RelayedCall]{
		Encode: func(c RelayedCall) ([]byte, error) { return joinHead(c, c.Body) },
		Decode: func(message []byte) (c RelayedCall, err error) {
			c.Body, err = cutHead(message, &c)
			return c, err
		},
	},
	Reply: rpc.Codec[relayedReply]{
		Encode: func(r relayedReply) ([]byte, error) { return joinHead(r.refusal, r.body) },
		Decode: func(message []byte) (r relayedReply, err error) {
			r.body, err = cutHead(message, &r.refusal)
			return r, err
		},
	},
}

func joinHead(head any, body []byte) ([]byte, error) {
	line, err := json.Marshal(head)
	return slices.Concat(line, []byte{'\n'}, body), err
}

func cutHead(message []byte, head any) (body []byte, err error) {
	line, body, _ := bytes.Cut(message, []byte{'\n'})
	return body, json.Unmarshal(line, head)
}

// Relay takes the calls of other locations to the set that serves their scope.
type Relay struct {
	*Set
	Calls Calls
}

// Calls knows the methods of the mesh.
type Calls interface {
	// SetFor returns the scope of a call and the set that serves it, or "" if this set answers.
	SetFor(context.Context, *RelayedCall) (scope machineroute.Fabric, set string)
	Answer(context.Context, *RelayedCall) ([]byte, error)
	// MayHaveMissedScope reports whether an outcome could be that of a scope which has just moved away.
	MayHaveMissedScope(method string, err error) bool
	// Decline returns the reply that says that a call has not run.
	Decline(method, reason string) ([]byte, error)
}

// HandleCalls implements Handler.
func (s Relay) HandleCalls(conn *rpc.Conn) { relayMethod.Handle(conn, s.serveRelayed) }

func (s Relay) serveRelayed(ctx context.Context, c RelayedCall) (relayedReply, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	reply, err := s.Answer(ctx, c)
	refusal, isRefusal := errors.AsType[*mesh.CallError](err)
	if err != nil && !isRefusal {
		return relayedReply{}, err
	}
	return relayedReply{refusal, reply}, nil
}

// Answer serves the call here, or relays it.
func (s Relay) Answer(ctx context.Context, c RelayedCall) ([]byte, error) {
	for ; ; c.Hops++ {
		scope, set := s.Calls.SetFor(ctx, &c)
		if set == "" {
			reply, err := s.Calls.Answer(ctx, &c)
			if scope.Name == "" || !s.Calls.MayHaveMissedScope(c.Method, err) {
				return reply, err
			}
			if set = s.cfg.Routes.OtherSet(scope); set == "" {
				return reply, err
			}
		}
		if c.Hops >= maxRelayHops || c.Hops > 1 && env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) != nil {
			return s.Calls.Decline(c.Method, scope.Name+" is moving to another set: repeat the request")
		}
		if set == s.name { // the scope is about to open here
			continue
		}
		conn, err := s.Connect(ctx, set)
		if err != nil {
			return s.Calls.Decline(c.Method, dispatch.SetUnavailable(set, scope.Name))
		}
		c.Timeout, c.Hops = mesh.TimeLeft(ctx, s.wall), c.Hops+1
		reply, err := relayMethod.Call(ctx, conn, c)
		if reply.refusal != nil {
			return nil, reply.refusal
		}
		return reply.body, err
	}
}

// ScopeByID finds an open or listed scope.
func (s *Set) ScopeByID(id string) (scope machineroute.Fabric, known bool) {
	if h := s.scopes.ByID(id); h != nil {
		return h.Named().Route(), true
	}
	for name, l := range s.catalog().Listings {
		if l.ID == id {
			return machineroute.Fabric{Tenant: name.Tenant, Name: name.Name}, true
		}
	}
	return scope, false
}
