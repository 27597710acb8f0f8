package dispatch

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
)

const (
	// maxLeases bounds what a session remembers, because it does not learn of cursors that expire. It forgets the oldest.
	maxLeases = 1024
	// releaseTimeout bounds the attempt to free leases. One that is not reached expires.
	releaseTimeout = 5 * time.Second
	// tooManyRequests is the status of all refusals by a rate limit.
	tooManyRequests = 429
)

// lease is a cursor or transaction that a session has left open, on any machine.
type lease struct {
	id            string
	opener        api.Envelope // the session may have changed its fabric or credential since
	isTransaction bool
	outlivesRows  bool // see command.Query.Retry
}

// Close aborts the transaction of a connection and frees its cursors, wherever they are.
func (s *Session) Close() {
	s.release(s.leases...)
	s.leases, s.Transaction = nil, ""
}

// Abandon frees a cursor whose rows have not reached the client.
func (s *Session) Abandon(cursor string) {
	s.forget(cursor)
	s.release(lease{id: cursor, opener: s.Envelope})
}

// release ignores errors, because a lease may have expired, and no client waits for the outcome.
func (s *Session) release(leases ...lease) {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	for _, l := range slices.Backward(leases) { // the newest are the most likely to be open
		if ctx.Err() != nil {
			return
		}
		own, e := s.dispatcher.newSession(), &l.opener
		own.Client = s.Client
		own.Envelope = api.Envelope{Authorization: e.Authorization, Device: e.Device, MQTT: e.MQTT, Local: e.Local, Address: e.Address, Tenant: e.Tenant, Fabric: e.Fabric}
		if l.isTransaction {
			_, _ = Run(ctx, own, command.Abort{Transaction: l.id})
		} else {
			_, _ = Run(ctx, own, command.Close{Cursor: l.id})
		}
	}
}

// trackLeases notes what a command of a connection has opened or ended.
func (s *Session) trackLeases(cmd, result any, err error) {
	batch, _ := result.(command.QueryBatch)
	switch cmd := cmd.(type) {
	case command.Query:
		if err == nil && batch.More && s.Transaction == "" { // the cursors of a transaction end with it
			s.remember(lease{id: batch.ID, outlivesRows: cmd.Retry})
		}
	case command.Next:
		if err == nil && !batch.More {
			s.leases = slices.DeleteFunc(s.leases, func(l lease) bool { return l.id == cmd.Cursor && !l.outlivesRows })
		}
	case command.Close:
		if !isTransient(err) {
			s.forget(cmd.Cursor)
		}
	case command.Begin:
		if err == nil {
			s.Transaction = result.(string)
			s.remember(lease{id: s.Transaction, isTransaction: true})
		}
	case command.Commit:
		if isTransient(err) {
			return
		}
		if err != nil { // a transaction in which a write has failed halfway stays open until it is aborted
			s.release(lease{id: cmd.Transaction, opener: s.Envelope, isTransaction: true})
		}
		s.leaveTransaction(cmd.Transaction)
		s.forget(cmd.Transaction)
	case command.Abort:
		s.leaveTransaction(cmd.Transaction)
		if !isTransient(err) {
			s.forget(cmd.Transaction)
		}
	}
}

// isTransient reports whether a repeat of the failed command may succeed.
func isTransient(err error) bool {
	if err == nil {
		return false
	}
	e := errcode.From(err)
	return e.Status >= firstServerError || e.Status == tooManyRequests || e.Code == errcode.TransactionBusy || e.Code == errcode.CursorBusy
}

func (s *Session) remember(l lease) {
	if len(s.leases) == maxLeases {
		s.leases = slices.Delete(s.leases, 0, 1)
	}
	l.opener = s.Envelope
	s.leases = append(s.leases, l)
}

func (s *Session) forget(id string) {
	s.leases = slices.DeleteFunc(s.leases, func(l lease) bool { return l.id == id })
}

func (s *Session) leaveTransaction(id string) {
	if s.Transaction == id {
		s.Transaction = ""
	}
}
