package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/replication"
)

// The code of a function can ask for a consistency level while its transaction is open. RunTx then rolls the transaction back, waits
// without a snapshot or locks, and runs the code again.

// backgroundLevelWait limits such a wait for a message, which holds up the other messages of its function.
const backgroundLevelWait = 5 * time.Second

// strongAge is the bound with which a transaction at the level strong reads other scopes.
const strongAge = time.Millisecond

// txLevel is the strongest consistency level that the attempts of one transaction have asked for.
type txLevel struct {
	maxAge time.Duration // 0 for any
	// strong has a maxAge too. The code does not declare what it reads, so the transaction catches up with all locations, not only with the homes.
	strong bool
	stable bool

	raised      bool   // the current attempt has asked for more, and must not commit
	background  bool   // no client waits for the result
	consistency string // of the call before the transaction
}

// RequireLevel gives the reads of the call's transaction a consistency level. Unless they have it, it returns a write conflict, and RunTx begins
// again. background says that no client waits, so that an unreachable location defers the message instead of failing it.
func (c *Call) RequireLevel(text string, background bool) error {
	asked, err := parseLevel(text)
	if err != nil || !asked.bounded && !asked.stable && !asked.strong {
		return Fail(BadParameter, "db.consistency: %s; want bounded=500ms (with at least 1ms), stable or strong", quote(text))
	}
	if c.joined == nil || c.joined.level == nil {
		return Fail(BadParameter, "db.consistency: this transaction cannot begin again: send the header Selvedge-Consistency instead")
	}
	l := c.joined.level
	next := *l
	if asked.strong {
		asked.maxAge = strongAge
	}
	if asked.maxAge > 0 && (l.maxAge == 0 || asked.maxAge < l.maxAge) {
		next.maxAge = asked.maxAge
	}
	next.strong, next.stable = l.strong || asked.strong, l.stable || asked.stable
	if next == *l && !l.raised {
		return nil
	}
	*l = next
	l.raised, l.background = true, background
	return Fail(WriteConflict, "the transaction begins again at the level %s", text)
}

// BeginsAgain reports whether the current attempt of the call's transaction has ended at RequireLevel.
func (c *Call) BeginsAgain() bool {
	return c.joined != nil && c.joined.level != nil && c.joined.level.raised
}

// prepare waits until a new snapshot is fresh enough, and passes the level on to the reads of other regions.
func (l *txLevel) prepare(ctx context.Context, s *Service, c *Call) error {
	l.raised = false
	maxAge, stable := l.maxAge, l.stable || c.level.stable
	if c.level.bounded && (maxAge == 0 || c.level.maxAge < maxAge) {
		maxAge = c.level.maxAge
	}
	switch {
	case stable && maxAge > 0 && parentOf(c.Fabric).Schema().HasPlaced():
		return Fail(BadParameter, "db.consistency: a read of another region has one level, but the call asks for stable and for another: choose one")
	case stable:
		c.consistency = "stable"
	default:
		c.consistency = fmt.Sprint("bounded=", maxAge)
	}
	if l.maxAge == 0 {
		return nil
	}
	if l.strong { // after this pause, maxAge reaches back no further than the request
		if err := env.Sleep(ctx, s.clock, l.maxAge); err != nil {
			return AsError(err)
		}
	}
	return l.await(ctx, s, c, func(ctx context.Context, scope *Call) error { return s.catchUp(ctx, scope, level{maxAge: l.maxAge}) })
}

// awaitStable waits until every location has the snapshot that an attempt has read.
func (l *txLevel) awaitStable(ctx context.Context, s *Service, c *Call, snapshot clock.Vector) error {
	return l.await(ctx, s, c, func(ctx context.Context, scope *Call) error {
		held := snapshot
		if scope.FabricName != c.FabricName {
			held = scope.Fabric.Core().VisibleVector()
		}
		err := awaitLocations(ctx, s, scope, replication.Want{Held: held, Copies: replication.Everywhere})
		if unmet, ok := errors.AsType[*replication.Unmet](err); ok {
			return replicationTimeout(err, "what was read is not at every location yet, so nothing was written: waited for %s", locationNames(unmet))
		}
		return err
	})
}

// await runs a wait for the scope of the call. In a region it also does so for the parent, whose collections the code can read.
func (l *txLevel) await(ctx context.Context, s *Service, c *Call, wait func(context.Context, *Call) error) error {
	waitCtx := ctx
	if l.background {
		var cancel context.CancelFunc
		waitCtx, cancel = context.WithTimeout(ctx, backgroundLevelWait)
		defer cancel()
	}
	err := wait(waitCtx, c)
	if parent := s.Scopes.Parent(c); err == nil && parent != c {
		c.work.Wait(waitCtx, func() { err = wait(waitCtx, parent) })
	}
	if err != nil && l.background && AsError(err).Code == DeadlineExceeded {
		return Fail(HomeUnreachable, "db.consistency: %s", AsError(err).Message) // the consumer defers a message with this code
	}
	return orNil(err)
}
