package api

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
)

// RunTx runs do in a new transaction (c.joined), whose commit also acknowledges the stream messages in acks. It retries after a write conflict
// or the loss of the sandbox process that runs user code, and while it needs a search index or materialized query that is being built.
// revise puts the committed revisions into JSON with the transaction's documents.
func (s *Service) RunTx(ctx context.Context, c *Call, acks stream.Acks, do func() error) (revise func([]byte) []byte, err error) {
	options := fabric.TxOptions{MaxBytes: int(s.limits.Transactions.Size), Strong: c.level.strong, ConfirmReads: c.level.strong}
	var wait buildWait
	level := txLevel{consistency: c.consistency}
	defer func() { c.consistency = level.consistency }()
	ctx, gate := gateLateRows(ctx, s, c)
	state, err := s.states.of(c).store.BeginTx(ctx, options)
	for attempt, sandboxLosses := 1, 0; err == nil; attempt++ {
		t := &transaction{owner: c.owner(), state: state, newest: c.level.strong, level: &level} // newest marks linearizable reads
		c.joined = &joined{transaction: t, rights: c.Rights, scope: c.Fabric.Scope}
		gate.warn()
		err = do()
		c.joined = nil
		awaitsBuild := err != nil && t.needsBuild // not after a failed commit, which may have taken effect
		s.dropCursors(t)
		if level.raised {
			_ = state.Close() // it must hold nothing during the wait
			if err = level.prepare(ctx, s, c); err == nil {
				options.Strong = options.Strong || level.strong
				state, err = s.states.of(c).store.BeginTx(ctx, options)
			}
			attempt-- // only conflicts count
			continue
		}
		if level.stable && !awaitsBuild && (err == nil || !isRetryable(err)) { // an error can show data too
			err = cmp.Or(level.awaitStable(ctx, s, c, state.Tx().View().Vector()), err)
		}
		if level.strong && c.Fabric.Scope.Region != "" && !awaitsBuild && (err == nil || !isRetryable(err)) { // the code can read the parent too
			err = cmp.Or(parentOf(c.Fabric).Promises().AwaitDeputy(ctx, cpuShareOf(c), false), err)
		}
		if err == nil && t.doomed != "" { // an earlier failure forbids the commit
			err = Fail(TransactionAborted, "%s", t.doomed)
		}
		lacksFiles := err == nil && state.Tx().LacksFiles()
		if err == nil {
			err = acks.Commit(ctx, func(positions []fabric.PositionWrite) error { return commitWithPositions(ctx, c, t, positions) })
		}
		if err == nil {
			c.LacksFiles = c.LacksFiles || lacksFiles
			_ = state.Close()      // closing only releases memory
			c.saw(c.Fabric.Seen()) // lets the client's later requests read this write
			return state.Revise, nil
		}
		if awaitsBuild {
			_ = state.Close() // it must hold nothing during the pause
			if err = wait.pause(ctx, s, c, err); err == nil {
				state, err = s.states.of(c).store.BeginTx(ctx, options)
			}
			attempt-- // only conflicts count
			continue
		}
		if !isRetryable(err) {
			err = cmp.Or(state.Confirm(ctx, cpuShareOf(c)), err) // an error caused by stale reads becomes a conflict
		}
		ended := state
		if errors.Is(err, sandbox.ErrLost) {
			sandboxLosses++
		}
		if isRetryable(err) && attempt < attempts && sandboxLosses <= maxSandboxLosses {
			if level.stable { // AgainTx takes locks, which it would hold while it waits for other locations
				state, err = s.states.of(c).store.BeginTx(ctx, options)
			} else {
				state, err = ended.AgainTx(ctx)
			}
		}
		_ = ended.Close() // closing only releases memory
	}
	return nil, err
}

// maxSandboxLosses is how often a transaction is repeated because the sandbox process of its function was lost.
const maxSandboxLosses = 3

// isRetryable reports whether another transaction may succeed.
func isRetryable(err error) bool {
	return errors.Is(err, sandbox.ErrLost) || AsError(err).Code == WriteConflict
}

// commitWithPositions commits the transaction together with the consumer offsets that acknowledge its messages.
func commitWithPositions(ctx context.Context, c *Call, t *transaction, positions []fabric.PositionWrite) error {
	for _, p := range positions {
		t.state.Tx().Position(p)
	}
	began := c.work.Now()
	err := t.state.Commit(ctx, rows.CommitOptions{Turn: cpuShareOf(c)})
	c.work.Exclude(c.work.Now() - began - writeCPUEstimate) // charges the tenant an estimate of the processor time, not the wait for the disk
	if t.state.Tx().Receipt().Unconfirmed {
		c.relyOnConstraint(true)
	}
	return err
}

// Tx returns the transaction in which the request runs (which it has "joined"). It checks no rights.
func (c *Call) Tx() *fabric.Tx { return c.joined.state.Tx() }

// RequiredRegion names the region (a store for rows that only some locations hold) that the transaction tried to use from outside, or "".
func (c *Call) RequiredRegion() string { return c.joined.wanted }

// NeedsSearchBuild reports whether a read of the joined transaction was refused because a search index or materialized query is being built.
func (c *Call) NeedsSearchBuild() bool { return c.joined.needsBuild }

// CheckWrites runs the commit-time checks on the joined transaction without committing it.
func (c *Call) CheckWrites() error {
	if c.joined.doomed != "" {
		return Fail(TransactionAborted, "%s", c.joined.doomed)
	}
	return c.RedactError(c.Tx().CheckWrites())
}

// Savepoint is a state of a joined transaction. Savepoints do not nest.
type Savepoint struct {
	writes *fabric.Savepoint
	joined *joined
	doomed string // why the transaction could no longer commit at the savepoint; empty if it could
}

// Savepoint saves the state of the joined transaction until Release.
func (c *Call) Savepoint() Savepoint { return Savepoint{c.Tx().Savepoint(), c.joined, c.joined.doomed} }

// Rollback undoes the writes since the savepoint, and a failure that would prevent the commit.
func (s Savepoint) Rollback() {
	s.writes.Rollback()
	s.joined.doomed = s.doomed
}

// Release ends the savepoint.
func (s Savepoint) Release() { s.writes.Release() }
