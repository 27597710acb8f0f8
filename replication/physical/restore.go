package physical

import "github.com/selvedge-db/selvedge/store/kv"

// Restore makes a complete copy from a backup the serving one, without a log, readers or a move. No other copy can continue its old
// history. The caller must make sure that only one set opens the fabric.
func (c *Copy) Restore(epoch uint64) error {
	return c.update(func(b kv.Batch, s *Status) error {
		*s = Status{Version: formatVersion, Assignment: Assignment{Set: c.store.cfg.Set, Epoch: epoch}}
		c.deleteLog(b, s)
		return nil
	})
}
