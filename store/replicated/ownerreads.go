package replicated

import "github.com/selvedge-db/selvedge/store/kv"

// The store goes on to follow the next owner. An Owner ends before the first such batch is applied, and each read checks
// that after it has fixed its view. So no read returns data of a successor.

// Get implements kv.Reader.
func (o *Owner) Get(key []byte) ([]byte, bool, error) {
	value, found, err := o.DB.Get(key)
	if ended := o.Err(); ended != nil {
		return nil, false, ended
	}
	return value, found, err
}

// View implements kv.Reader.
func (o *Owner) View(key []byte, read func([]byte) error) (bool, error) {
	found, err := o.DB.View(key, func(value []byte) error {
		if ended := o.Err(); ended != nil {
			return ended
		}
		return read(value)
	})
	if !found && err == nil {
		err = o.Err()
	}
	return found, err
}

// Scan implements kv.Reader.
func (o *Owner) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := o.DB.Scan(lower, belowPosition(upper))
	if ended := o.Err(); ended != nil && err == nil {
		_ = it.Close() // it has read nothing
		return nil, ended
	}
	return it, err
}

// Snapshot implements kv.DB.
func (o *Owner) Snapshot() kv.Snapshot {
	s := o.DB.Snapshot()
	if ended := o.Err(); ended != nil {
		return failedSnapshot{s, ended}
	}
	return ownerSnapshot{s}
}

func belowPosition(upper []byte) []byte {
	if upper == nil || string(upper) > positionKey {
		return []byte(positionKey)
	}
	return upper
}

// ownerSnapshot hides the position from scans.
type ownerSnapshot struct{ kv.Snapshot }

// Scan implements kv.Reader.
func (s ownerSnapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	return s.Snapshot.Scan(lower, belowPosition(upper))
}

// Reuse implements kv.Reuser.
func (s ownerSnapshot) Reuse(most int) {
	if reuser, ok := s.Snapshot.(kv.Reuser); ok {
		reuser.Reuse(most)
	}
}

type failedSnapshot struct {
	kv.Snapshot
	err error
}

// Get implements kv.Reader.
func (s failedSnapshot) Get([]byte) ([]byte, bool, error) { return nil, false, s.err }

// View implements kv.Reader.
func (s failedSnapshot) View([]byte, func([]byte) error) (bool, error) { return false, s.err }

// Scan implements kv.Reader.
func (s failedSnapshot) Scan(_, _ []byte) (kv.Iterator, error) { return nil, s.err }
