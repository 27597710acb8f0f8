package dispatch

import (
	"cmp"
	"context"
	"errors"
	"runtime/debug"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// commandCall carries a message to a region, and returns the reply. The member admits the command like one of its own clients.
var commandCall = call.Call[[]byte, []byte]{Method: "command", From: call.AnyLocation, To: call.Region, Tunnel: true, Request: call.Wrapped(), Reply: call.Wrapped()}

// receiver runs the commands of one type for a peer.
type receiver struct {
	zero interface{ Name() string }
	run  func(context.Context, *Session, *command.Coder) (codeResult func(*command.Coder), undecided bool, err error)
}

func receiverOf[C command.Command[C, R], R any](zero C) receiver {
	return receiver{zero, func(ctx context.Context, s *Session, decoder *command.Coder) (_ func(*command.Coder), undecided bool, err error) {
		defer s.dispatcher.recoverPanic(zero.Name(), &err)
		cmd := zero.Code(decoder)
		if decoder.End() != nil || !mayStandFor(s.Operation, operation.Find(cmd.Address().Operation)) {
			return nil, false, errMalformed()
		}
		keyed := s.Idempotency != ""
		result, err := Run(ctx, s, cmd)
		return func(c *command.Coder) { cmd.CodeResult(c, &result) }, keyed && hasUndecidedItem(&result), err
	}}
}

// hasUndecidedItem reports whether result points to the items of a bulk write, and a repeat could change the outcome of one.
func hasUndecidedItem(result any) bool {
	items, isBulk := result.(*[]command.Item)
	return isBulk && slices.ContainsFunc(*items, func(i command.Item) bool { return i.Err != nil && (i.Err.InDoubt || i.Err.Undecided()) })
}

// mayStandFor reports whether a peer may name op for a command whose own operation is own. Rights, the audit log and a region's policy
// go by that name.
func mayStandFor(op, own *operation.Spec) bool {
	if op.Regional == operation.ByHeaderCount && own.Regional != operation.ByHeaderCount {
		return false
	}
	return op.Right == own.Right && op.Scope == own.Scope && op.Audit == own.Audit && op.PublishOnly == own.PublishOnly &&
		op.FineGrainedAccess == own.FineGrainedAccess
}

func byName(all ...receiver) map[string]receiver {
	out := make(map[string]receiver, len(all))
	for _, r := range all {
		out[r.zero.Name()] = r
	}
	return out
}

func errMalformed() error {
	return api.Fail(api.BadParameter, "the forwarded command is malformed, or of another version")
}

// recoverPanic fails one command, where a panic would end the process.
func (d *Dispatcher) recoverPanic(name string, err *error) {
	if p := recover(); p != nil {
		d.log.Error("a command failed", "command", name, "panic", p, "stack", string(debug.Stack()))
		e := api.Fail(api.Internal, "the command was interrupted")
		e.InDoubt = true
		*err = e
	}
}

// Receive answers a message of another machine of this location.
func (d *Dispatcher) Receive(ctx context.Context, message []byte) []byte {
	var head requestHead
	decoder := command.NewDecoder(message)
	head.code(decoder)
	reply, _ := d.answer(ctx, &head, decoder)
	return reply
}

func (b *Backend) receiveForRegion(ctx context.Context, in call.Inbound, message []byte) ([]byte, error) {
	reply := b.receiveFromLocation(ctx, &locationroute.Request{Command: message, Region: in.Region, From: in.From, Outsider: in.Outsider}, false)
	if err := reply.Err(); err != nil {
		return nil, err
	}
	return reply.Body, nil
}

// ReceiveForCopy answers the command of a location that is still copying the fabric. It returns nil if the command has not run.
func (b *Backend) ReceiveForCopy(ctx context.Context, r *locationroute.Request) *locationroute.Reply {
	return b.receiveFromLocation(ctx, r, true)
}

// receiveFromLocation takes the sender and the region from the mesh and not from the message, because the region's policy depends on them.
func (b *Backend) receiveFromLocation(ctx context.Context, r *locationroute.Request, forCopy bool) *locationroute.Reply {
	if b.open.Err() != nil || b.Starting.Load() {
		return nil
	}
	var head requestHead
	decoder := command.NewDecoder(r.Command)
	head.code(decoder)
	e := &head.envelope
	e.Region = cmp.Or(r.Region, e.Region)
	e.Routing = api.Routing{Forwarded: r.From != b.location, From: r.From, RegionChosen: r.Region != "", Outsider: r.Outsider, Redirect: e.Routing.Redirect,
		MigratedAt: e.Routing.MigratedAt}
	head.hops, head.viaOwner, head.forCopy = 0, !forCopy, forCopy
	message, reply := b.Dispatcher.answer(ctx, &head, decoder)
	if len(message) > locationroute.MaxReply && e.Routing.Forwarded {
		reply.err = api.ReplyTooLarge(r.Region)
		if !operation.Find(head.operation).ReadOnly() {
			reply.err = api.Fail(api.BodyTooLarge, "the reply has more than %d bytes, so it cannot be forwarded; what was asked for was done", locationroute.MaxReply).
				WithTitle("reply too large").WithHelp("Do not repeat a write. Ask for less, or ask a location that stores the data.")
		}
		message, _ = reply.encode(nil)
	}
	out := &locationroute.Reply{Status: reply.status(), Body: message, Seen: reply.seen, Lease: reply.lease}
	if reply.err != nil && locationroute.IsMemberChange(reply.err) {
		reason, _ := errors.AsType[locationroute.Declined](reply.err)
		out.Decline(reason)
	}
	return out
}

// answer runs the command that follows a head, and encodes the reply.
func (d *Dispatcher) answer(ctx context.Context, head *requestHead, decoder *command.Coder) ([]byte, *replyHead) {
	r, known := receivers[head.command]
	op := operation.Find(head.operation)
	if !known || op == nil || !op.Data || op.Right == operation.Public {
		reply := &replyHead{err: api.AsError(errMalformed())}
		message, _ := reply.encode(nil)
		return message, reply
	}
	s := d.newSession()
	s.Envelope, s.Operation, s.passage = head.envelope, op, head.passage
	s.Device = head.device.Device()
	s.Client, s.Transaction, s.RegionHint, s.BodyBytes = head.client, head.transaction, head.regionHint, head.bodyBytes
	var span *tracing.Span
	b := d.Backend()
	if b != nil && head.traceparent != "" {
		span = b.Service.Tracer.Request(ctx, head.traceparent, op.ID)
		ctx = tracing.NewContext(ctx, span)
	}
	codeResult, undecided, err := r.run(ctx, s, decoder)
	if c := s.request.Call; c.Fabric != nil { // otherwise the names are unchecked input
		span.SetFabric(c.Tenant, c.FabricName)
	}
	errcode.EndServerSpan(span, err)
	reply := &replyHead{Remote: *s.answerer(), undecided: undecided}
	if b != nil {
		reply.Location = cmp.Or(reply.Location, b.location)
	}
	if err != nil {
		reply.err = api.AsError(err)
	}
	message, payload := reply.encode(codeResult)
	if !s.part {
		s.Sent(payload)
	}
	return message, reply
}

// encode also returns the size of the result or the error, which is the part of the message that the tenant pays for.
func (h *replyHead) encode(codeResult func(*command.Coder)) (message []byte, payload int) {
	encoder := command.NewEncoder(make([]byte, 0, headBytes))
	h.code(encoder)
	if h.err != nil {
		return encoder.Message(), len(h.err.AppendJSON(nil))
	}
	head := len(encoder.Message())
	codeResult(encoder)
	return encoder.Message(), len(encoder.Message()) - head
}
