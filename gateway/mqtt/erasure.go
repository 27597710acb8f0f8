package mqtt

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/region"
)

// registerFilter lets the erasure of a data subject find a filter that names it. It must precede the storing of the filter.
func (s *sources) registerFilter(ctx context.Context, sub *subscription) error {
	n := s.session
	inRegion := n.call.Fabric.Scope.Region != ""
	if sub.group == "" && (inRegion || !s.record.Persistent) { // the region's sweep erases it, or nothing stores it
		return nil
	}
	for _, subject := range api.SubjectsOfFilter(sub.filter) {
		n.subjectFilters.Store(sub.Filter, sub.filter)
		regions, _, _, err := s.regionsOf(sub.filter)
		if name, _ := region.OfKey(subject); slices.Contains(regions, name) {
			err = api.StreamsOf(n.server.service).RegisterFilterHolder(ctx, &n.call, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// EraseFilters disconnects the clients that have such a filter, because they would store it again, and removes it from the stored sessions.
func (m storedSessions) EraseFilters(ctx context.Context, c *api.Call, isErased func(filter string) bool) error {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	isStored := func(stored string) bool {
		group, filter, _ := splitShared(stored)
		return (group != "" || c.Fabric.Scope.Region == "") && isErased(filter)
	}
	names, err := h.store.SessionsWithFilters(isStored) // first, so that the clients have little time to return
	if err != nil {
		return err
	}
	connected := m.server.sessionsWhere(func(n *session) bool { return n.hub == h })
	connected = slices.DeleteFunc(connected, func(n *session) bool { return !n.hasSubjectFilter(isErased) })
	disconnectAll(ctx, connected)
	for _, n := range connected {
		names = append(names, n.name)
	}
	return h.store.RemoveFilters(names, isStored)
}

func (n *session) hasSubjectFilter(matches func(filter string) bool) bool {
	for _, filter := range n.subjectFilters.Range {
		if matches(filter.(string)) {
			return true
		}
	}
	return false
}
