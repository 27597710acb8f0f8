package mqtt

import (
	"context"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// storedSessions implements api.MQTTSessions, the administration of persistent sessions. It uses the session store of the
// fabric's hub (the state that its connections share), because only that store knows which clients are connected.
type storedSessions struct{ server *Server }

func (m storedSessions) acquireHub(c *api.Call) *hub {
	m.server.mu.Lock()
	defer m.server.mu.Unlock()
	return m.server.acquireHub(c)
}

func (m storedSessions) List(ctx context.Context, c *api.Call, stream, only string, limit int) ([]api.SubscriptionInfo, error) {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	return h.store.List(ctx, stream, only, limit)
}

func (m storedSessions) Count(c *api.Call, stream string) (int, error) {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	return h.store.Count(stream)
}

func (m storedSessions) Remove(ctx context.Context, c *api.Call, stream, name string) error {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	return h.store.Remove(ctx, stream, name)
}

func (m storedSessions) Move(ctx context.Context, c *api.Call, stream, name, to string) error {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	return h.store.Move(ctx, stream, name, to)
}

// Disconnect ends the connection of a session, if it has one, and waits until the session is stored.
func (m storedSessions) Disconnect(ctx context.Context, c *api.Call, name string) {
	for _, n := range m.server.sessionsWhere(func(n *session) bool { return n.name == name && n.hub.fabric == c.Fabric }) {
		n.stopAndWait(ctx)
	}
}

func (s *Server) sessionsWhere(wanted func(*session) bool) (found []*session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.sessions {
		if wanted(n) {
			found = append(found, n)
		}
	}
	return found
}

// stopAndWait ends the connection, and waits until the session is stored.
func (n *session) stopAndWait(ctx context.Context) {
	n.stop(packets.ErrAdministrativeAction)
	select {
	case <-n.done:
	case <-ctx.Done():
	}
}
