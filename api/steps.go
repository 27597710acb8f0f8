package api

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// step runs something in a transaction that the call takes part in, and which also acknowledges messages. It runs it again when other
// transactions were faster, or the process of the functions was lost. revise puts the revisions of the commit into a text that has what was read
// or written in the transaction.
func step(ctx context.Context, s *Service, c *Call, done handled, do func() error) (revise func([]byte) []byte, err error) {
	state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: int(s.limits.Transactions.Size), Strong: c.level.strong, ConfirmReads: c.level.strong})
	for attempt, lost := 1, 0; err == nil; attempt++ {
		t := &transaction{owner: c.owner(), state: state, newest: c.level.strong}
		c.joined = &joined{transaction: t, rights: c.Rights}
		err = do()
		c.joined = nil
		s.dropCursors(t)
		if err == nil && t.doomed != "" {
			err = Fail(TransactionAborted, "%s", t.doomed)
		}
		if err == nil {
			err = done.settle(ctx, s, func(positions []fabric.PositionWrite) error { return commitStep(ctx, c, t, positions) })
		}
		if err == nil {
			_ = state.Close() // it only frees
			c.saw(c.Fabric.Seen())
			return state.Revise, nil
		}
		if !again(err) {
			err = cmp.Or(state.Confirm(ctx, turnOf(c)), err)
		}
		ended := state
		if errors.Is(err, sandbox.ErrLost) {
			lost++
		}
		if again(err) && attempt < attempts && lost <= lostMost {
			state, err = ended.AgainTx(ctx)
		}
		_ = ended.Close() // it only frees
	}
	return nil, err
}

// lostMost is how often a step is repeated because the process of its function ended.
const lostMost = 3

// again tells whether what failed may succeed in another transaction.
func again(err error) bool {
	return errors.Is(err, sandbox.ErrLost) || AsError(err).Code == WriteConflict
}

// commitStep commits the transaction with the positions of subscriptions.
func commitStep(ctx context.Context, c *Call, t *transaction, positions []fabric.PositionWrite) error {
	for _, p := range positions {
		t.state.Tx().Position(p)
	}
	began := c.work.Now()
	err := t.state.Commit(ctx, rows.CommitOptions{Turn: turnOf(c)})
	c.work.Settled(c.work.Now() - began - writeWork)
	return err
}
