package subject

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Member moves a person's rows (a data subject) to another region, or erases them. A region is a geo-partition of a fabric, and
// a Member works on one location's replica of it. It keeps all its state in the fabric: it plans each step from a snapshot, and
// plans again if the commit finds that plan out of date.
type Member struct {
	Fabric *fabric.Fabric
	Clock  env.Clock
	Rand   env.Rand
	// Call runs one of Handlers at a member of a region of the same parent.
	Call func(ctx context.Context, region, method string, body []byte) ([]byte, error)
}

const (
	// replyTimeout is how long a call waits for other members before it reports what it has. Requests have 5 seconds by default.
	replyTimeout         = 2 * time.Second
	maxReplyPollInterval = 100 * time.Millisecond
)

// inspect takes a snapshot of the current state, waits until it is durable, and passes it to read.
func inspect[T any](ctx context.Context, m *Member, read func(*State) (T, error)) (result T, err error) {
	s := openView(m.Fabric.Core(), m.Fabric.Scope.Region, m.Clock.WallMs())
	defer s.Close()
	if err := m.Fabric.Settle(ctx, s.view.Number()); err != nil {
		return result, err
	}
	// The members are read last, so they include every join that precedes a visible confirmation.
	if s.self, s.members = m.Fabric.Membership(); s.self == 0 || s.core != m.Fabric.Core() {
		return result, errcode.Fail(errcode.RegionUnreachable, "region %s is being copied to this location", s.region)
	}
	return read(s)
}

// isStale reports whether a commit failed because its plan is out of date.
func isStale(err error) bool {
	var e *fabric.Error
	return errors.As(err, &e) && (e.Code == fabric.RevConflict || e.Code == fabric.Conflict || e.Code == fabric.KeyExists && e.Collection == reserved.Subjects)
}

// commit plans and commits a transaction. It plans again after a concurrent change.
func (m *Member) commit(ctx context.Context, plan func(*State) (*fabric.Transaction, error)) error {
	for {
		t, err := inspect(ctx, m, plan)
		if err != nil || t == nil {
			return err
		}
		for _, name := range []string{reserved.Confirmations, reserved.Subjects} {
			if err := reserved.Ensure(ctx, m.Fabric, name); err != nil {
				return err
			}
		}
		if _, err = m.Fabric.Commit(ctx, *t); !isStale(err) || ctx.Err() != nil {
			return err
		}
	}
}

// await polls a condition for up to replyTimeout.
func (m *Member) await(ctx context.Context, condition func(*State) (bool, error)) (bool, error) {
	deadline := m.Clock.Monotonic() + replyTimeout
	for delay := minPollInterval; ; delay = nextPoll(delay, maxReplyPollInterval) {
		if ok, err := inspect(ctx, m, condition); ok || err != nil || m.Clock.Monotonic() >= deadline {
			return ok, err
		}
		if err := env.Sleep(ctx, m.Clock, delay); err != nil {
			return false, err
		}
	}
}

// awaitStable waits until all members of the region have the latest write of a subject's record.
func (m *Member) awaitStable(ctx context.Context, hash string) error {
	stable, err := m.await(ctx, func(s *State) (bool, error) { return s.IsStable(hash) })
	if err == nil && !stable {
		return m.notStableError()
	}
	return err
}

func (m *Member) notStableError() error {
	return errcode.Fail(errcode.RegionUnreachable, "a member of region %s has not received the change yet", m.Fabric.Scope.Region)
}

// callError is the failure of a call to a region.
type callError struct {
	region string
	error
}

func (e *callError) Unwrap() error { return e.error }

func isRegionDropped(err error) bool {
	return err != nil && errcode.From(err).Code == errcode.RegionNotFound
}

func call[Reply any](ctx context.Context, m *Member, region, method string, request any) (reply Reply, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return reply, err
	}
	if body, err = m.Call(ctx, region, method, body); err != nil {
		return reply, &callError{region, err}
	}
	err = json.Unmarshal(body, &reply)
	return reply, err
}
