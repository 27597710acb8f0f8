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

// A person (a data subject) asks to have their rows erased, or moved from the region "eu" to "us". A region is a child fabric that
// only some locations, its members, store. All of them accept writes, so the work takes several steps, and some must wait until
// every member has the previous one. This file has what the steps share: reading, committing, waiting and calling another region.

// Member runs those steps on one location's replica of a region. It keeps no progress in memory: a move or erasure has a progress
// record in the region, stored under a hash of the person's key prefix.
type Member struct {
	Fabric *fabric.Fabric
	Clock  env.Clock
	Rand   env.Rand
	// Call sends an RPC to a member of the named region of the same parent fabric. Handlers lists the methods.
	Call func(ctx context.Context, region, method string, body []byte) ([]byte, error)
	// Regions lists the regions of the parent fabric.
	Regions func() ([]string, error)
	// Dropped lists the names of the parent's dropped regions, including those that were created again.
	Dropped func() []string
	// CheckDropped fails while a location of the parent may have files with data of a dropped region. It may be nil.
	CheckDropped func(context.Context, DroppedErasure) (Unconfirmed, error)
	// Joiners lists the shards whose pipelines have joined tables of a shard, or that can have messages or points of its subjects. It may be nil.
	Joiners func(shard string) ([]string, error)
	// Holdup says which other service keeps this member from purging a subject, or returns "". It may be nil.
	Holdup func(hash string) (string, error)
	// HoldupAt says what keeps one of some locations from purging any subject, or returns "". It may be nil.
	HoldupAt func(ctx context.Context, locations []string) string
	// AbsentOutsiders lists the locations that may store names of the region's subjects, and have left its parent. It may be nil.
	AbsentOutsiders func() ([]string, error)
	// BusyConsumer says which trigger or pipeline has not finished with a subject's messages, or returns "". It may be nil.
	BusyConsumer func(ctx context.Context, name string, withEvents bool) (string, error)
	// BusyJob says which job over several regions would miss a subject that moves, or handle it twice, or returns "". It may be nil.
	BusyJob func() (string, error)
	// Pauses is shared by the Members of one machine. If it is nil, moves do not wait for readers.
	Pauses *Pauses

	pageRows int // see State.PageRows
}

const (
	// replyTimeout is how long a call waits for other members before it reports what it has. Requests time out after 5 s by default.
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
	// An erasure is complete when every member has confirmed it. Read the member list after the snapshot, so that it includes
	// every location that joined before a confirmation in the snapshot.
	s.self, s.members = m.Fabric.Membership()
	s.PageRows, s.joiners = m.pageRows, m.Joiners
	hasData := s.self != 0
	if !hasData || s.core != m.Fabric.Core() { // a different Core means that the replica was reloaded after the snapshot
		return result, errcode.Fail(errcode.RegionUnreachable, "region %s is being copied to this location", s.region)
	}
	return read(s)
}

// isStale reports whether a commit lost to a concurrent write, which includes the creation of the same progress record.
func isStale(err error) bool {
	var e *fabric.Error
	return errors.As(err, &e) && (e.Code == fabric.RevConflict || e.Code == fabric.Conflict || e.Code == fabric.KeyExists && e.Collection == reserved.Subjects)
}

// commit builds a transaction from a snapshot and commits it, and starts over after a conflict. plan returns nil if there is nothing to do.
func (m *Member) commit(ctx context.Context, plan func(*State) (*fabric.Transaction, error)) error {
	for {
		t, err := inspect(ctx, m, plan)
		if err != nil || t == nil {
			return err
		}
		// The system collections for confirmations and progress records are created on first use.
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

// awaitStable waits until all members have the latest write of the progress record with that hash. It fails after replyTimeout.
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

func callRegion[Reply any](ctx context.Context, m *Member, region, method string, request any) (reply Reply, err error) {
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
