package mqttstore

import "encoding/binary"

const (
	sweepIntervalMs  = 1000
	maxSweepSessions = 256    // per round; each connection adds at most one session, so the sweep keeps up
	sweepOverlapMs   = 60_000 // an expiry record can be committed some time after it was computed
)

// expiryKey returns the key prefix of the expiry records at a time. These records index MQTT sessions by the earliest time at
// which they can expire; the session's name follows the prefix.
func expiryKey(at int64) string {
	return expiryPrefix + string(binary.BigEndian.AppendUint64(nil, uint64(at)))
}

// disconnectTime returns the time from which an MQTT session's expiry counts. After a crash the real time is unknown, so the restart time is used.
func (s *Store) disconnectTime(h *head) int64 {
	switch {
	case h.DisconnectedAt != 0:
		return h.DisconnectedAt
	case h.StoreStarted != s.started:
		return s.started
	}
	return s.clock.WallMs()
}

func (s *Store) expiresAt(h *head) int64 { return s.disconnectTime(h) + int64(h.Expiry)*1000 }

func (s *Store) isExpired(h *head) bool {
	return h.Expiry != Forever && s.expiresAt(h) <= s.clock.WallMs()
}

// sweep removes some of the sessions that have expired. The caller holds the lock.
func (s *Store) sweep() error {
	now := s.clock.WallMs()
	if now < s.nextSweep {
		return nil
	}
	due, reached, err := s.dueSessions(now)
	if err != nil {
		return err
	}
	var w writeBatch
	for _, n := range due {
		if s.isExpired(&n.head) {
			n.remove(&w)
			continue
		}
		n.head.DisconnectedAt = s.disconnectTime(&n.head) // the end of its last connection was not stored
		n.stageHead(&w, &n.head)                          // rewrites the session's metadata (head), and moves its expiry record
	}
	if err := s.commit(&w); err != nil {
		return err
	}
	if s.sweptTo = min(reached, now-sweepOverlapMs); len(due) < maxSweepSessions {
		s.nextSweep = now + sweepIntervalMs
	}
	return nil
}

// dueSessions loads the disconnected sessions whose expiry records are due, and returns the time up to which it has read the records.
func (s *Store) dueSessions(now int64) (due []*Session, reached int64, err error) {
	v := s.fabric.View()
	defer closeView(v)
	reached = now
	err = s.fabric.Streams().EachRecordKey(v, expiryKey(s.sweptTo), expiryKey(now+1), func(key string) bool {
		key = key[len(expiryPrefix):]
		if name := key[8:]; !s.connected[name] {
			// An unreadable session fails its own client. Its record stays, so it must not count towards the limit.
			if n, err := s.load(name); err == nil && n.Present {
				due = append(due, n)
			}
		}
		if len(due) == maxSweepSessions {
			reached = int64(binary.BigEndian.Uint64([]byte(key[:8])))
		}
		return len(due) < maxSweepSessions
	})
	return due, reached, translate(err)
}
