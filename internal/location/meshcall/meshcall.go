// Package meshcall declares the calls between locations, as package call does those to a scope, and with the same codecs.
//
//	var leaveCall = meshcall.Call[string, cluster.Stamp]{Method: "leave", From: meshcall.Members, Request: call.Text()}
//
//	leaveCall.Handle(table, func(ctx context.Context, from, fabricID string) (cluster.Stamp, error) { ... })
//
//	end, err := leaveCall.Send(ctx, location, address, fabricID)
//
// A handler runs only after Table.checkSender has accepted the calling location, whose name the transport has checked against its
// certificate. The check keeps a process that still runs after its eviction from changing the planet. It goes by name, so it does not
// tell such a process from the location that has replaced it.
package meshcall

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
)

// Sender says which locations may send a call.
type Sender uint8

// The senders. Any location may also send a request that is about itself: see Call.About.
const (
	OnlyItself    Sender = iota + 1 // no other location
	Members                         // the members of the planet
	FormerMembers                   // also those that have left it, or were evicted
	Anyone                          // any holder of the mesh key, because the call precedes a join or tells of an eviction
	// Tunnel is for a request that wraps another. Its handler first catches up with the sender, and admits the members of a fabric.
	Tunnel
)

// The codes with which a Table refuses a call, besides those of package cluster.
const (
	CodeMalformed     = "malformed"
	CodeUnknownMethod = "unknown-method"
)

// Call declares a request of type R to another location, with a reply of type T.
type Call[R, T any] struct {
	Method string
	From   Sender
	// About, unless nil, returns the location whose membership the request would change.
	About func(*R) string
	// Fabric, unless nil, returns the id of the fabric whose replica set must answer. Otherwise the set that is called does.
	Fabric func(*R) string
	// BySet gives the handler the endpoint of the calling replica set instead of the name of its location.
	BySet bool
	// MalformedCode replaces CodeMalformed.
	MalformedCode string
	Request       rpc.Codec[R]
	Reply         rpc.Codec[T]
}

// Transport is the sending side of a location.
type Transport interface {
	Call(ctx context.Context, address, method string, body []byte) ([]byte, error)
}

// Send runs the call at the location with an address or a name.
func (q Call[R, T]) Send(ctx context.Context, t Transport, address string, request R) (T, error) {
	return q.Over(request, func(body []byte) ([]byte, error) { return t.Call(ctx, address, q.Method, body) })
}

// Over runs the call through a function that carries its bytes.
func (q Call[R, T]) Over(request R, carry func([]byte) ([]byte, error)) (T, error) {
	return rpc.Method[R, T]{Name: q.Method, Request: q.Request, Reply: q.Reply}.Over(request, carry)
}

// Handle registers the handler of the call, before the location listens.
func (q Call[R, T]) Handle(t *Table, handler func(ctx context.Context, from string, request R) (T, error)) {
	_, taken := t.endpoints[q.Method]
	invariant.Check(q.Method != "" && q.From != 0 && !taken, "the call %q must declare From, and have one handler", q.Method)
	invariant.Check(q.From != OnlyItself || q.About != nil, "the call %q must declare About", q.Method)
	invariant.Check(!q.BySet || q.Fabric == nil, "the call %q would lose the calling set when it is relayed", q.Method)
	e := endpoint{Declaration: Declaration{q.Method, q.From, q.About != nil, q.example}, fabricOf: q.fabricOf}
	e.serve = func(ctx context.Context, from string, body []byte) ([]byte, error) {
		request, err := q.Request.Unmarshal(body)
		if err != nil {
			return nil, &mesh.CallError{Code: cmp.Or(q.MalformedCode, CodeMalformed), Message: "the call is malformed: " + err.Error()}
		}
		location := mesh.LocationOf(from)
		if err := t.checkSender(ctx, &e.Declaration, location, q.about(request)); err != nil {
			return nil, err
		}
		if !q.BySet {
			from = location
		}
		reply, err := handler(ctx, from, request)
		if err != nil {
			return nil, err
		}
		return q.Reply.Marshal(reply)
	}
	t.endpoints[q.Method] = &e
}

func (q *Call[R, T]) about(request R) string {
	if q.About == nil {
		return ""
	}
	escaping := request // so that the other calls keep their requests off the heap
	return q.About(&escaping)
}

func (q *Call[R, T]) fabricOf(body []byte) string {
	if q.Fabric == nil {
		return ""
	}
	request, err := q.Request.Unmarshal(body)
	if err != nil {
		return ""
	}
	return q.Fabric(&request)
}

func (q *Call[R, T]) example(fill func(reflect.Value)) ([]byte, error) {
	var request R
	fill(reflect.ValueOf(&request).Elem())
	return q.Request.Marshal(request)
}

// Declaration is a Call without its types, for the test that sends every call.
type Declaration struct {
	Method   string
	From     Sender
	HasAbout bool
	// Example encodes a request that fill has set.
	Example func(fill func(request reflect.Value)) ([]byte, error)
}

type endpoint struct {
	Declaration
	fabricOf func(body []byte) string
	serve    func(ctx context.Context, from string, body []byte) ([]byte, error)
}

// Table is the receiving side of a location.
type Table struct {
	planet    func() member.Table
	clock     env.Clock
	endpoints map[string]*endpoint
}

// NewTable returns a table without calls. planet returns the members of the system fabric, or none while that is not here.
func NewTable(planet func() member.Table, clock env.Clock) *Table {
	return &Table{planet, clock, map[string]*endpoint{}}
}

// Answer serves the call of a location, or of one of its replica sets.
func (t *Table) Answer(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	e := t.endpoints[method]
	if e == nil {
		return nil, &mesh.CallError{Code: CodeUnknownMethod, Message: fmt.Sprintf("method %q is not known", method)}
	}
	return e.serve(ctx, from, body)
}

// FabricOf returns the result of Call.Fabric. It is "" for a call that has none, is unknown or is malformed.
func (t *Table) FabricOf(method string, body []byte) string {
	if e := t.endpoints[method]; e != nil {
		return e.fabricOf(body)
	}
	return ""
}

// Declarations returns all calls, in no order.
func (t *Table) Declarations() (all []Declaration) {
	for _, e := range t.endpoints {
		all = append(all, e.Declaration)
	}
	return all
}

// The join of a sender may still be on its way here, so a refusal waits for it.
const (
	joinWaitTimeout  = 2 * time.Second
	joinPollInterval = 20 * time.Millisecond
)

// checkSender refuses a location that the declaration excludes. about is the result of Call.About, or "".
func (t *Table) checkSender(ctx context.Context, d *Declaration, from, about string) error {
	if d.From == Anyone || d.From == Tunnel || d.HasAbout && about == from {
		return nil
	}
	refuse := func(code, reason string) error {
		return &mesh.CallError{Code: code, Message: fmt.Sprintf("location %s may not send the call %s: %s", from, d.Method, reason)}
	}
	if d.From == OnlyItself {
		return refuse(cluster.CodeRefused, "it cannot ask for "+about)
	}
	ctx, cancel := context.WithTimeout(ctx, min(joinWaitTimeout, mesh.TimeLeft(ctx, env.RealClock())/2)) // the refusal must arrive in time
	defer cancel()
	for {
		planet := t.planet()
		_, isMember := planet.ByName(from)
		wasMember := slices.ContainsFunc(planet.Members(), func(m member.Member) bool { return m.Name == from })
		switch {
		case isMember, wasMember && d.From == FormerMembers:
			return nil
		case env.Sleep(ctx, t.clock, joinPollInterval) == nil:
		case wasMember:
			return refuse(cluster.CodeRefused, "it is no longer a member of the planet; ask another location")
		default:
			return refuse(cluster.CodeNotYet, "the receiver is starting, or does not know it")
		}
	}
}
