package election

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
)

// ErrDiverged means that a backup has commits that cannot be added to the winner's.
var ErrDiverged = errors.New("the backups have diverged")

// Merge applies to the winner's backup the log entries that only another one has, as replication would have done. It works on a bare core,
// which commits nothing under the old identity. It holds one batch of each log in memory, and can be repeated after a crash.
type Merge struct {
	Into *fabric.Core
	From Copy
	// Read is fabric.Core.ReadLog of the other backup. It returns no batch if that cannot continue the log from there.
	Read   func(origin clock.Origin, after clock.Time) ([]byte, error)
	WallMs func() int64
}

// Run returns when Into covers From.
func (m Merge) Run() error {
	own := CopyOf(m.Into.VisibleVector(), m.Into.Members())
	if own.conflicts(m.From) {
		return fmt.Errorf("%w: one has writes that an eviction or an earlier restore has excluded from the other", ErrDiverged)
	}
	have, want := own.Heads(), m.From.Heads()
	queues := make([][]codec.Entry, len(want))
	for !have.Dominates(want) {
		for i, row := range want {
			if at := have.At(row.Origin); len(queues[i]) == 0 && at < row.Time {
				var err error
				if queues[i], err = m.fetch(row.Origin, at); err != nil {
					return err
				}
			}
		}
		ready := takeReady(queues, &have)
		if len(ready) == 0 {
			return fmt.Errorf("%w: an entry depends on one that neither has", ErrDiverged)
		}
		if err := m.apply(ready); err != nil {
			return err
		}
	}
	return nil
}

func (m Merge) fetch(origin clock.Origin, after clock.Time) ([]codec.Entry, error) {
	data, err := m.Read(origin, after)
	if err != nil {
		return nil, err
	}
	past, err := m.Into.Past(origin, after)
	if err != nil {
		return nil, err
	}
	batch, err := codec.DecodeBatch(data, past)
	if chain, _ := m.Into.ChainAt(origin, after); err != nil || !batch.Follows(chain) {
		return nil, fmt.Errorf("%w: the log of origin %s does not continue after %s", ErrDiverged, origin, after)
	}
	return batch.Entries, nil
}

// takeReady removes entries from the queues in causal order, and adds them to have.
func takeReady(queues [][]codec.Entry, have *clock.Vector) (ready []codec.Entry) {
	for before := -1; before < len(ready); {
		before = len(ready)
		for i, queue := range queues {
			for ; len(queue) > 0 && have.Dominates(queue[0].Deps); queue = queue[1:] {
				ready = append(ready, queue[0])
				have.Raise(queue[0].Stamp.Origin, queue[0].Stamp.Time)
			}
			queues[i] = queue
		}
	}
	return ready
}

func (m Merge) apply(entries []codec.Entry) error {
	for len(entries) > 0 {
		m.Into.Begin()
		rest, refused, err := m.Into.ApplySome(entries, nil, m.WallMs())
		if err != nil {
			return err
		}
		group, err := m.Into.Seal(m.WallMs())
		if err != nil {
			return err
		}
		if group != nil {
			if err := group.Pending.Wait(); err != nil {
				return err
			}
			m.Into.Durable(group)
		}
		if entries = rest; len(refused) > 0 {
			return fmt.Errorf("%w: %w", ErrDiverged, refused[0].Err)
		}
	}
	return nil
}
