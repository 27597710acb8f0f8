package mqttstore

import (
	"context"
	"errors"
	"slices"
	"strings"
)

// addMissingCursors completes MQTT sessions that are converted from an earlier storage format. It adds a cursor at the end of
// each stream that a session's topic filters cover but for which it has no position; otherwise the session would replay that
// stream from the start. The cursors stay dormant (they retain no messages) until the client connects and its permissions are
// known.
func (s *Store) addMissingCursors(sessions map[string]*legacySession) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.service.Limits().Deadline)
	defer cancel()
	ends := map[string]Position{}
	for _, old := range sessions {
		for _, stream := range s.streamsWithoutCursor(old) {
			end, known := ends[stream.ID]
			if !known {
				var err error
				if end, err = stream.End(ctx); err != nil && !errors.Is(err, ErrGone) {
					return err
				}
				ends[stream.ID] = end
			}
			old.progress.Cursors = append(old.progress.Cursors, Cursor{Stream: stream.ID, Position: end, Dormant: true})
		}
	}
	return nil
}

func (s *Store) streamsWithoutCursor(old *legacySession) (out []Stream) {
	seen := map[string]bool{}
	for i := range old.progress.Cursors {
		seen[old.progress.Cursors[i].Stream] = true
	}
	for _, sub := range old.head.Subscriptions {
		if strings.HasPrefix(sub.Filter, "$share/") {
			continue
		}
		out = append(out, slices.DeleteFunc(s.StreamsForFilter(sub.Filter), func(stream Stream) bool {
			known := seen[stream.ID]
			seen[stream.ID] = true
			return known
		})...)
	}
	return out
}
