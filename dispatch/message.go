package dispatch

import (
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

// A request between peers is a requestHead and a command. A reply is a replyHead and, after a success, the command's result.

// passage is what peers tell each other about the way of a command.
type passage struct {
	hops     int
	viaOwner bool // see api.ViaOwner
	part     bool // the tenant pays for the bytes of the whole command instead
	admitted bool // see api.Request.Admitted
	forCopy  bool // a location that is copying the fabric has sent it, and needs the progress in the Remote
}

type requestHead struct {
	command, operation, traceparent string
	envelope                        api.Envelope
	device                          *credential.Proof // stands for envelope.Device
	client, transaction, regionHint string
	bodyBytes                       int
	passage
	offersFallback bool // 0.4.0 can continue a command as HTTP; this version neither sets it nor passes it on
}

func (h *requestHead) code(c *command.Coder) {
	e := &h.envelope
	c.Strings(&h.command, &h.operation, &h.traceparent, &h.client, &h.transaction, &h.regionHint)
	c.Strings(&e.Authorization, &e.Address, &e.Tenant, &e.Fabric, &e.Region, &e.Session, &e.Consistency, &e.Durability, &e.Deadline, &e.Idempotency)
	c.Strings(&e.Routing.From, &e.Routing.Redirect)
	c.Bools(&e.Local, &e.MQTT, &e.Routing.Forwarded, &e.Routing.RegionChosen, &e.Routing.Outsider, &h.viaOwner, &h.part, &h.offersFallback, &h.forCopy)
	command.Int(c, &h.bodyBytes)
	command.Int(c, &h.hops)
	fenced, migrated := e.CopyRun != "", e.Routing.MigratedAt != 0
	if c.Bools(&h.admitted, &fenced, &migrated); fenced {
		c.String(&e.CopyRun)
	}
	if migrated { // only once all locations know the flag
		command.Int(c, &e.Routing.MigratedAt)
	}
	command.Pointer(c, &h.device, func(c *command.Coder, p *credential.Proof) {
		c.Strings(&p.Ticket, &p.Token, &p.Holder.Tenant, &p.Holder.Scope, &p.Holder.Subject)
	})
}

// Remote is what the machine that has answered a command says besides the result.
type Remote struct {
	Location     string
	Tenant, User string // empty if the caller was not authenticated
	Token        string // the new session token, or empty
	Lost         string // see api.Call.LostSeen
	SawLateRows  bool   // see api.LateRowsWarning

	seen  clock.Vector // as in locationroute.Reply
	lease string
}

type replyHead struct {
	Remote
	wantsFallback bool // set only by 0.4.0, and only after offersFallback
	undecided     bool // an item of a keyed bulk write may still commit
	err           *api.Error
}

func (h *replyHead) code(c *command.Coder) {
	c.Strings(&h.Location, &h.Tenant, &h.User, &h.Token, &h.Lost, &h.lease)
	command.Slice(c, &h.seen, func(c *command.Coder, row *clock.Row) {
		command.Int(c, &row.Origin)
		command.Int(c, &row.Time)
	})
	c.Bools(&h.wantsFallback, &h.undecided, &h.SawLateRows) // older versions ignore the last
	c.Failure(&h.err)
}

// status is as for locationroute.MemberCall.StatusOf.
func (h *replyHead) status() int {
	switch {
	case h.undecided:
		return locationroute.StatusInDoubt
	case h.err == nil:
		return 0
	case h.err.MayHaveWritten():
		return locationroute.StatusInDoubt
	}
	return h.err.Status
}

// ReplyStatus is locationroute.MemberCall.StatusOf for the reply to a method of regional.Directory.
func ReplyStatus(method string, message []byte) int {
	if method != commandCall.Method {
		return locationroute.ReplyStatus(method, message)
	}
	var head replyHead
	head.code(command.NewDecoder(message))
	return head.status()
}

// answerer describes the machine that has answered the last command, which may be this one. It then leaves the location empty.
func (s *Session) answerer() *Remote {
	r := s.request
	if s.remote != nil {
		return s.remote
	}
	if r.Service() == nil {
		return new(Remote)
	}
	a := &Remote{Tenant: r.Call.Tenant, User: r.Call.Identity.User, Token: string(r.Service().AppendSession(nil, r.Call)),
		Lost: strings.Join(r.Call.LostSeen(), ", "), SawLateRows: r.Call.SawLateRows}
	if s.forCopy && (s.Routing.RegionChosen || r.Envelope.Region == "") { // the vector of a region means nothing in its parent
		var progress locationroute.Reply
		api.Report(r.Call, &progress)
		a.seen, a.lease = progress.Seen, progress.Lease
	}
	return a
}
