package membership

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/mesh"
)

// TestUnresponsivePeersAreAskedLast checks which peers a disconnected location asks about the state of its own membership. Peers that
// have failed to answer come last.
func TestUnresponsivePeersAreAskedLast(t *testing.T) {
	t.Parallel()
	var peers []mesh.PeerStatus
	for i, state := range []string{"down", "down", "up", "cut", "down", "down"} {
		peers = append(peers, mesh.PeerStatus{Peer: mesh.Peer{Name: string(rune('a' + i))}, State: state})
	}
	for _, c := range []struct {
		unanswered       map[string]int
		includeConnected bool
		maxPeers         int
		want             []string
	}{
		{nil, false, 6, []string{"a", "b", "e", "f"}},
		{nil, true, 6, []string{"a", "b", "c", "e", "f"}},
		{nil, false, 2, []string{"a", "b"}},
		{map[string]int{"a": 1, "b": 1}, false, 2, []string{"e", "f"}},
		{map[string]int{"a": 1, "b": 1, "e": 2}, false, 2, []string{"f", "a"}},
	} {
		if got := toAsk(peers, c.unanswered, c.includeConnected, c.maxPeers); !slices.Equal(got, c.want) {
			t.Errorf("%v silent, at most %d: %v; want %v", c.unanswered, c.maxPeers, got, c.want)
		}
	}
}
