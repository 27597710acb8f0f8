package mqtt

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// registerFilter lets the erasure of a data subject find a filter that names it. It must precede the storing of the filter.
func (s *sources) registerFilter(ctx context.Context, sub *subscription) error {
	n := s.session
	inRegion := n.call.Fabric.Scope.Region != ""
	if sub.group == "" && (inRegion || !s.record.Persistent) { // the region's sweep erases it, or nothing stores it
		return nil
	}
	if len(api.SubjectsOfFilter(sub.filter)) == 0 {
		return nil
	}
	n.subjectFilters.Store(sub.Filter, sub.filter)
	return api.StreamsOf(n.server.service).RegisterFilterHolder(ctx, &n.call, sub.filter)
}

// EraseFilters disconnects the clients that have such a filter, because they would store it again, and removes it from the stored sessions.
func (m storedSessions) EraseFilters(ctx context.Context, c *api.Call, isErased func(filter string) bool) error {
	h := m.acquireHub(c)
	defer m.server.releaseHub(h)
	isStored := func(stored string) bool {
		group, filter, _ := splitShared(stored)
		return (group != "" || c.Fabric.Scope.Region == "") && isErased(filter)
	}
	for _, n := range m.server.sessionsWhere(func(n *session) bool { return n.hub == h }) {
		if n.hasSubjectFilter(isErased) {
			n.stopAndWait(ctx)
			_ = h.store.RemoveFilters(n.name, isStored) // before the client can return; a failure recurs below
		}
	}
	names, err := h.store.SessionsWithFilters(isStored)
	for i := 0; i < len(names) && ctx.Err() == nil; i++ {
		err = cmp.Or(h.store.RemoveFilters(names[i], isStored), err)
	}
	return cmp.Or(err, ctx.Err())
}

func (n *session) hasSubjectFilter(matches func(filter string) bool) bool {
	for _, filter := range n.subjectFilters.Range {
		if matches(filter.(string)) {
			return true
		}
	}
	return false
}
