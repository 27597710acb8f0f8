package physical

import "github.com/selvedge-db/selvedge/store/kv"

// StateSpace begins the keys of the state of all copies. A purge must cover it, because a cursor is a key of the fabric.
const StateSpace = stateSpace

// TrimBefore deletes the records before an offset without waiting for acknowledgements. A reader that lacks them must copy the fabric again.
func (c *Copy) TrimBefore(offset uint64) error {
	return c.update(func(b kv.Batch, s *Status) error {
		if !s.Serving {
			return ErrPassive
		}
		if offset = min(offset, s.Position.Offset); offset > s.LogStart {
			b.DeleteRange(c.logKey(s.LogStart), c.logKey(offset))
			s.LogStart = offset
		}
		return nil
	})
}

// HasOnlyStateFrom reports whether a passive copy has nothing that the serving one had deleted at a position. verified says that a
// later pull has reached the end of the log. Without that, a greater offset may belong to another history, and a cursor may be old.
func (s Status) HasOnlyStateFrom(at Position, verified bool) bool {
	if s.KeepsLog || s.Serving || !s.Logs() {
		return false
	}
	return s.Position == at && !s.Partial || verified && s.Position.Offset >= at.Offset
}
