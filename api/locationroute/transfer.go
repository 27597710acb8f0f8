package locationroute

import (
	"context"
	"strings"
	"unique"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// HasIdempotencyKey reports whether a Router would bind the key that Regions has passed to KeyedDirectory.
func HasIdempotencyKey(key string) bool {
	return strings.TrimLeft(key, publishMark+commitMark+mayPublishMark) != ""
}

// RouterState is what a Router passes to its successor in another replica set. It can be sent as JSON.
type RouterState struct {
	Answered, InDoubt map[string][]uint64 // by member, the hashes of its keys
	Replies           clock.Vector        // of the answered keys
	Seen, Published   clock.Vector
}

// Export returns the state of a router that sends no more calls with keys. It waits briefly for the running ones, because a key in
// doubt keeps the successor's copy from moving.
func (r *Router) Export(ctx context.Context) RouterState {
	ctx, cancel := context.WithTimeout(ctx, maxWriteDrain)
	defer cancel()
	for {
		if _, settled := r.bindings.coveringVector(); settled || env.Sleep(ctx, r.clock, catchUpPause) != nil {
			break
		}
	}
	state := r.bindings.export()
	r.mu.Lock()
	defer r.mu.Unlock()
	state.Seen, state.Published = r.seen, r.published
	return state
}

func (s *bindings) export() RouterState {
	if s.isEmpty() {
		return RouterState{}
	}
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	state, now := RouterState{Answered: map[string][]uint64{}, InDoubt: map[string][]uint64{}, Replies: s.replyVector}, t.clock.Monotonic()
	for id, b := range t.entries {
		if id.fabric != s || !b.isLive(now) {
			continue
		}
		keys, member := state.Answered, b.peer.Value().Name
		if b.isPending() || s.unversioned {
			keys = state.InDoubt
		}
		keys[member] = append(keys[member], id.hash)
	}
	return state
}

// Import adds the state of the router's predecessor. It must precede the copy of the region, and may be repeated.
func (r *Router) Import(state RouterState) {
	if len(state.Replies) > 0 {
		r.bindings.recordReply(state.Replies)
	}
	for how, keys := range map[outcome]map[string][]uint64{answered: state.Answered, mayHaveRun: state.InDoubt} {
		for member, hashes := range keys {
			b := binding{peer: unique.Make(mesh.Peer{Name: member}), expires: r.clock.Monotonic() + keyTTL, outcome: how}
			for _, hash := range hashes {
				r.bindings.putIfUnbound(hash, b)
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen, r.published = r.seen.Max(state.Seen), r.published.Max(state.Published)
}
