package sets

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/value"
)

// A further replica set writes roles and the directory through the first set, which serves the system fabric.
const (
	callCommitSystem = "system.commit"
	callEnsureSystem = "system.ensure"
	callMarkSystem   = "system.mark"
)

// systemWrite is a fabric.Write whose document survives JSON.
type systemWrite struct {
	fabric.Write
	Document []byte
}

type systemReply struct {
	Receipt fabric.Receipt
	Refusal *systemRefusal // callers tell the codes of package fabric apart
	Offset  uint64         // of the redo log, after the call
}

type systemRefusal struct {
	Code                          fabric.Code
	Index                         int
	Message, Collection, Key, Rev string
}

func (s *Set) handleSystemCalls(conn *rpc.Conn) {
	system := s.scopes.ByID(registry.SystemID)
	reply := func(receipt fabric.Receipt, err error) (systemReply, error) {
		r := systemReply{Receipt: receipt, Offset: s.copies.Copy(system.Named().Number).Status().Position.Offset}
		if e, ok := errors.AsType[*fabric.Error](err); ok {
			r.Refusal, err = &systemRefusal{e.Code, e.Index, e.Message, e.Collection, e.Key, e.Rev}, nil
		}
		return r, err
	}
	Handle(conn, callCommitSystem, func(ctx context.Context, writes []systemWrite) (systemReply, error) {
		return reply(commitSystemWrites(ctx, system.Fabric(), writes))
	})
	Handle(conn, callEnsureSystem, func(ctx context.Context, collection string) (systemReply, error) {
		return reply(fabric.Receipt{}, reserved.Ensure(ctx, system.Fabric(), collection))
	})
	Handle(conn, callMarkSystem, func(ctx context.Context, _ any) (systemReply, error) {
		return reply(fabric.Receipt{}, fabric.Mark(ctx, system.Fabric()))
	})
}

func commitSystemWrites(ctx context.Context, f *fabric.Fabric, writes []systemWrite) (_ fabric.Receipt, err error) {
	var t fabric.Transaction
	for _, w := range writes {
		if w.Write.Document, err = value.Parse(w.Document, value.Limits{Bytes: len(w.Document)}); err != nil {
			return fabric.Receipt{}, err
		}
		t.Writes = append(t.Writes, w.Write)
	}
	return f.Commit(ctx, t)
}

// systemPrimary implements fabric.Primary for the passive copy of the system fabric.
type systemPrimary struct{ *passiveCopy }

// Commit implements fabric.Primary.
func (p systemPrimary) Commit(ctx context.Context, writes []fabric.Write) (fabric.Receipt, error) {
	encoded := make([]systemWrite, len(writes))
	for i, w := range writes {
		encoded[i] = systemWrite{w, value.AppendJSON(nil, w.Document)}
	}
	if _, err := p.set.Await(ctx, registry.FirstSet, registry.SystemID); err != nil {
		return fabric.Receipt{}, err
	}
	return p.call(ctx, callCommitSystem, encoded)
}

// Ensure implements fabric.Primary.
func (p systemPrimary) Ensure(ctx context.Context, collection string) error {
	_, err := p.set.Await(ctx, registry.FirstSet, registry.SystemID)
	if err == nil {
		_, err = p.call(ctx, callEnsureSystem, collection)
	}
	return err
}

func (p systemPrimary) call(ctx context.Context, method string, request any) (fabric.Receipt, error) {
	reply, err := Call[systemReply](ctx, p.set, registry.FirstSet, method, request)
	if err != nil {
		return fabric.Receipt{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	_ = p.copy.Await(ctx, func() bool { return p.copy.Status().Position.Offset >= reply.Offset }) // the outcome holds even if the copy lags
	if r := reply.Refusal; r != nil {
		return fabric.Receipt{}, &fabric.Error{Code: r.Code, Index: r.Index, Message: r.Message, Collection: r.Collection, Key: r.Key, Rev: r.Rev}
	}
	return reply.Receipt, nil
}

// systemMarks lets all commits of a further set share one request for a mark.
type systemMarks struct {
	calls     *rpc.Batcher
	overdueAt atomic.Int64 // monotonic; 0 between calls
}

// markTimeout allows for a first set that waits for a third one.
func (s *Set) markTimeout() time.Duration { return 2 * s.ackTimeout() }

func (s *Set) callMark(ctx context.Context) error {
	s.marks.overdueAt.Store(int64(s.env.Clock.Monotonic() + s.markTimeout()))
	defer s.marks.overdueAt.Store(0)
	_, err := systemPrimary{s.system.Load()}.call(ctx, callMarkSystem, nil)
	return err
}

// MarkSystem is fabric.Mark on the owner of any set. Commits go on without a mark, so it fails at once if the first set is down, or
// is overdue with an earlier one.
func (s *Set) MarkSystem(ctx context.Context) error {
	if !s.IsFurther() {
		return fabric.Mark(ctx, s.directory.System())
	}
	if at := s.marks.overdueAt.Load(); at != 0 && s.env.Clock.Monotonic() >= time.Duration(at) {
		return context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(ctx, s.markTimeout())
	defer cancel()
	return s.marks.calls.Do(ctx)
}
