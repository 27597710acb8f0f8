package mqttstore

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
)

// EachBacklog visits the stored sessions that have yet to receive messages of a stream. It needs no running gateway.
func EachBacklog(ctx context.Context, f *fabric.Fabric, streamName string, visit func(session string, backlog int64)) error {
	s := &Store{fabric: f, lock: make(chan struct{}, 1)}
	sessions, err := s.List(ctx, streamName, "", maxCountedSessions)
	for i := range sessions {
		if sessions[i].Backlog > 0 {
			visit(sessions[i].Name, sessions[i].Backlog)
		}
	}
	return err
}
