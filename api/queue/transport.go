package queue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Method is the call of regional.Directory that carries a step. Its name has the version of the format.
const Method = "queue.1"

var stepCall = call.Call[step, answer]{Method: Method, From: call.AnyLocation, To: call.Region | call.Parent, Shows: region.RowData,
	ShowsFor: func(s *step) region.Data { return call.Unless(s.Kind == stepFence, region.RowData) },
	As:       func(s *step) (*call.Caller, error) { return s.From.Caller(), nil },
	Request:  call.VerbatimJSON[step](), Reply: call.VerbatimJSON[answer]()}

// The kinds of steps. All but the first need the executor.
const (
	stepRecall   = "recall"   // returns the outcomes that a member has
	stepFence    = "fence"    // stops earlier attempts, and lists what they have decided; the parent also numbers the new attempt
	stepAnnounce = "announce" // notes in the parent that the attempt is about to use a scope
	stepRun      = "run"
)

// head is what all steps of a request have in common.
type head struct {
	Device       string // the caller's account, a dot, and the hash of the caller and the device's name
	Pin          pin
	Acknowledged int64
	First, Last  int64 // the sequence numbers of the request
	Attempt      int64 // 0 in a fabric without regions
}

// step is what a coordinator asks of one scope.
type step struct {
	head
	Kind  string
	From  api.Continuation
	Scope string `json:",omitempty"`
	Tasks []task `json:",omitempty"`

	CheckAccount bool `json:",omitempty"` // in the first step of a request in each scope
}

// task is an admitted entry.
type task struct {
	Entry
	Digest   string
	Moves    int      `json:",omitempty"` // how often its call has begun again in another scope
	Refusal  *Outcome `json:",omitempty"`
	Repeated bool     `json:",omitempty"` // see markRepeated
	Regional bool     `json:",omitempty"` // the refusal may quote data of a region
}

type answer struct {
	Executor string `json:",omitempty"` // the location to ask instead
	Receipt  api.ContinuationReceipt
	Seen     clock.Vector `json:",omitempty"` // of a parent at another location

	Outcomes []Outcome `json:",omitempty"`
	Next     *string   `json:",omitempty"` // the scope in which a call must begin again

	// Of stepFence:
	Attempt  int64    `json:",omitempty"`
	Decided  []int64  `json:",omitempty"`
	Scopes   []string `json:",omitempty"`
	Takeover bool     `json:",omitempty"`
}

// UnmarshalJSON decodes a write of a step. encoding/json cannot decode a value.Value.
func (w *Write) UnmarshalJSON(text []byte) error {
	var wire struct {
		api.Operation
		Document, Base, Unconfirmed wireValue
		Message                     struct {
			api.StreamMessage
			Properties wireValue
		}
	}
	err := json.Unmarshal(text, &wire)
	*w = Write{Operation: wire.Operation, Base: wire.Base.Value, Unconfirmed: wire.Unconfirmed.Value}
	w.Document, w.Message = wire.Document.Value, wire.Message.StreamMessage
	w.Message.Properties = wire.Message.Properties.Value
	return err
}

type wireValue struct{ value.Value }

// UnmarshalJSON implements json.Unmarshaler.
func (v *wireValue) UnmarshalJSON(text []byte) (err error) {
	v.Value, err = value.Parse(text, value.Limits{Bytes: math.MaxInt})
	return err
}

// encode writes JSON without the escapes for HTML, which could multiply its size.
func encode(message any) ([]byte, error) { return call.VerbatimJSON[any]().Encode(message) }

func refOf(parent *api.Call, scope string) regional.Ref {
	return regional.Ref{Tenant: parent.Tenant, Fabric: parent.FabricName, Region: scope}
}

// send runs a step at the executor of a scope. Only members know which that is.
func (co *coordinator) send(ctx context.Context, scope string, s *step) (answer, error) {
	s.CheckAccount = co.executors[scope] == "" && !mayWrite(co.call)
	location := cmp.Or(co.executors[scope], co.firstMember(scope))
	a, err := co.sendTo(ctx, scope, location, s)
	if a.Executor != "" {
		location = a.Executor
		a, err = co.sendTo(ctx, scope, location, s)
		if a.Executor != "" || err != nil && api.AsError(err).Code == api.RegionUnreachable {
			return answer{}, errInDoubt(location)
		}
	}
	co.executors[scope] = location
	return a, err
}

// firstMember returns the member of a scope to ask first.
func (co *coordinator) firstMember(scope string) string {
	i := slices.IndexFunc(co.regions, func(info regional.Info) bool { return info.Name == scope })
	switch pinned := co.Pin.locationIn(scope); {
	case i < 0 || co.regions[i].Member || len(co.regions[i].Locations) == 0:
		return co.location
	case slices.Contains(co.regions[i].Locations, pinned):
		return pinned
	}
	return nearestMember(co.service, co.call, co.regions[i])
}

func (co *coordinator) sendTo(ctx context.Context, scope, location string, s *step) (a answer, err error) {
	if s.head = co.head; scope == "" && location == co.location {
		return execute(ctx, co.service, co.call, s)
	}
	continuations := api.ContinuationsOf(co.service)
	if s.From = continuations.Of(co.call); s.Kind == stepFence {
		s.From.ReplyVia = "" // the answer has no rows
	}
	co.call.Work().Wait(ctx, func() { a, err = stepCall.SendAt(ctx, co.service.Regions, location, refOf(co.call, scope), *s) })
	if err != nil {
		return answer{}, err
	}
	if scope == "" { // the token of the reply is made from this location's copy
		co.call.Observe(a.Seen)
	}
	continuations.Merge(co.call, a.Receipt)
	return a, nil
}

// Serve lets the coordinators of other scopes, machines and locations run steps here.
func Serve(service *api.Service) {
	resume := func(ctx context.Context, in call.Inbound, caller *call.Caller) (*api.Call, error) {
		if !in.Fabric.Here() {
			return nil, api.StillCopying(in.Ref.Fabric, "it cannot run a queue yet")
		}
		c, err := service.Scopes.ResumeCaller(ctx, in, caller)
		if err == nil {
			err = service.LoadRights(c)
		}
		if err != nil {
			return nil, api.AsError(err)
		}
		return c, nil
	}
	call.HandleAs(stepCall, service.Regions, resume, func(ctx context.Context, c *api.Call, in call.Inbound, s step) (answer, error) {
		a, err := serve(ctx, service, c, in, &s)
		if errors.Is(err, call.ErrNotMember) {
			return a, call.ErrNotMember
		}
		if err != nil {
			return a, api.AsError(err)
		}
		return a, nil
	})
}

func serve(ctx context.Context, service *api.Service, c *api.Call, in call.Inbound, s *step) (a answer, _ error) {
	continuations := api.ContinuationsOf(service)
	leave, err := continuations.AwaitHandover(ctx, c)
	if err != nil {
		return a, err
	}
	defer leave()
	receipt, err := continuations.Run(ctx, c, func() (finished bool, err error) {
		a, err = execute(ctx, service, c, s)
		return len(a.Outcomes) > 0, err
	})
	if a.Receipt = receipt; in.Region == "" {
		a.Seen = in.Fabric.Seen()
	}
	return a, err
}
