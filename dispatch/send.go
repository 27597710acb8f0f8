package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

const (
	// machineGrace is how long past the client's deadline a request is awaited from another machine.
	machineGrace = 300 * time.Millisecond
	// headBytes is room for the usual head of a message.
	headBytes = 256
)

// send is the Forward of a command.
func send[C command.Command[C, R], R any](ctx context.Context, s *Session, to Destination, cmd C) (none R, err error) {
	if err := s.checkLevel(to); err != nil {
		return none, err
	}
	traceparent := ""
	if span := tracing.FromContext(ctx).Child(tracing.Client, "forward", ""); span != nil {
		traceparent = span.Context().Traceparent()
		defer func() { errcode.EndSpan(span, err) }()
	}
	x := new(struct { // one allocation for all four
		coder  command.Coder
		reply  replyHead
		result R
		room   [headBytes]byte
	})
	x.coder = *command.NewEncoder(slices.Grow(x.room[:0], headBytes+s.BodyBytes))
	s.encodeHead(&x.coder, to, cmd.Name(), traceparent)
	cmd.Code(&x.coder)
	message, err := s.call(ctx, to, x.coder.Message())
	if err != nil {
		return none, err
	}
	x.coder = *command.NewDecoder(message)
	decoder, reply := &x.coder, &x.reply
	reply.code(decoder)
	if reply.err == nil {
		cmd.CodeResult(decoder, &x.result)
	}
	if err := decoder.End(); err != nil {
		e := api.Wrap(api.Internal, fmt.Errorf("the reply of a peer: %w", err))
		e.InDoubt = !s.trip.Repeatable
		return none, e
	}
	if reply.err != nil && s.Routing.Redirect != "" && to.Location != nil && api.NextRedirect(reply.err) != "" && s.trip.redirects < maxHops {
		s.Routing.Redirect, s.trip.redirects = api.NextRedirect(reply.err), s.trip.redirects+1 // a member sends no request on to another region
		return none, ErrDeclined
	}
	s.remote = &reply.Remote
	defer func() { x.coder, x.result = command.Coder{}, *new(R) }() // an idle session must not keep a large reply
	if reply.err != nil {
		return none, reply.err
	}
	return x.result, nil
}

// checkLevel keeps a command from a peer that lacks it. A machine of unknown level is tried, because it declines what it cannot read.
func (s *Session) checkLevel(to Destination) error {
	switch level := s.trip.level; {
	case level == 0:
	case to.Peer == nil && !to.service.LocationsHave(level):
		return errcode.Fail(errcode.UpgradeNeeded, "another location must run the command, and some location's version does not know it: upgrade all locations")
	case to.Peer != nil && feature.Lacks(to.Peer.Level(), level):
		return errcode.Fail(errcode.UpgradeNeeded, "machine %s runs the fabric, and its version does not know the command: upgrade it", to.Peer.Name())
	}
	return nil
}

func (s *Session) encodeHead(encoder *command.Coder, to Destination, name, traceparent string) {
	s.dispatcher.shortenDeadline(&s.trip)
	h := requestHead{command: name, operation: s.trip.Operation.ID, envelope: s.Envelope, client: s.Client, transaction: s.Transaction,
		regionHint: s.RegionHint, bodyBytes: s.BodyBytes, passage: s.passage, traceparent: traceparent}
	h.envelope.Deadline = s.trip.Deadline
	if to.Location != nil {
		h.envelope.Routing.MigratedAt = to.Location.MigratedAt
	}
	h.device = s.Device.Proof()
	h.hops, h.viaOwner = s.hops+1, s.viaOwner || to.ViaOwner
	h.code(encoder)
}

func (s *Session) call(ctx context.Context, to Destination, message []byte) ([]byte, error) {
	if to.Peer != nil {
		ctx, cancel := s.dispatcher.untilDeadline(ctx, &s.trip, machineGrace)
		defer cancel()
		return to.Peer.Call(ctx, message)
	}
	if to.Location.Place == api.InRegion {
		reply, err := callMember(ctx, to.Location, message)
		return reply, auditFailure(to.Location, err)
	}
	reply, err := SendToLocation(ctx, to.Location, &locationroute.Request{Command: message, ReadOnly: s.trip.Repeatable})
	if err != nil {
		return nil, err
	}
	return reply.Body, nil
}

func callMember(ctx context.Context, to *api.Elsewhere, message []byte) ([]byte, error) {
	if err := to.CheckSize(len(message)); err != nil {
		return nil, err
	}
	return commandCall.Over(message, to.Members.Carrier(ctx, to.Member))
}

// SendToLocation lets a member or a holder answer an opaque request. A holder also takes a command.
func SendToLocation(ctx context.Context, to *api.Elsewhere, r *locationroute.Request) (*locationroute.Reply, error) {
	reply, err := exchange(ctx, to, r)
	return reply, auditFailure(to, err)
}

func auditFailure(to *api.Elsewhere, err error) error {
	if err == nil || errors.Is(err, ErrDeclined) {
		return err
	}
	failure := to.Explain(err)
	to.AuditFailure(failure)
	return failure
}

func exchange(ctx context.Context, to *api.Elsewhere, r *locationroute.Request) (*locationroute.Reply, error) {
	if err := to.CheckSize(len(r.Body) + len(r.Command)); err != nil {
		return nil, err
	}
	if to.Place == api.AtHolder {
		return sendToHolder(ctx, to, r)
	}
	return to.Members.Send(ctx, to.Member, r)
}

// sendToHolder sends a request to a location that has the fabric which this one is copying.
func sendToHolder(ctx context.Context, to *api.Elsewhere, r *locationroute.Request) (*locationroute.Reply, error) {
	reply, err := to.Holders.Forward(ctx, to.Affinity, r)
	switch {
	case err == nil:
		return reply, nil
	case errors.Is(err, locationroute.ErrLocal): // the copy has finished in the meantime
		return nil, ErrDeclined
	case errors.Is(err, locationroute.ErrInDoubt):
		e := api.Wrap(api.DeadlineExceeded, err)
		e.InDoubt = true
		return nil, e
	}
	e := api.StillCopying(to.Fabric.Name, err.Error())
	e.InDoubt = errors.Is(err, locationroute.ErrRepeatInDoubt)
	return nil, e
}
