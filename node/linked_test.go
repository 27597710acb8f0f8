package node

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// newIsolatedNode returns a Node that has only a transport. It knows the peer syd, but dials nobody, because all links are cut.
func newIsolatedNode(t *testing.T) *Node {
	t.Helper()
	links := mesh.NewLinks()
	for _, name := range []string{"syd", "tok"} {
		if err := links.Set("fra", name, mesh.LinkSettings{Cut: true}); err != nil {
			t.Fatal(err)
		}
	}
	identity, err := mesh.NewKeyIdentity("fra", "a-key-for-all-of-them")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{log: slog.New(slog.DiscardHandler), extra: map[string]string{"syd": "127.0.0.1:1"}}
	n.lifetime.ctx = t.Context()
	if n.transport, err = mesh.New(mesh.Config{Name: "fra", Identity: identity, Env: env.Real(), Handler: n, Links: links}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.transport.Close(context.Background()) })
	return n
}

// TestPeerAddedDuringLookupReachesTransport adds a peer while the addresses of the known peers are being looked up. The transport must get both.
func TestPeerAddedDuringLookupReachesTransport(t *testing.T) {
	t.Parallel()
	n := newIsolatedNode(t)
	added := false
	n.shared.addresses = func(string) string {
		if !added {
			added = true
			n.addPeers([]mesh.Peer{{Name: "tok", Address: "127.0.0.1:1"}})
		}
		return ""
	}
	n.introducePeers()
	if peers := n.transport.Peers(); len(peers) != 2 {
		t.Errorf("the transport knows %+v", peers)
	}
}

// TestDialDoesNotBlockOnAddressLookup checks that replication's call of dial does not wait for a slow address lookup.
func TestDialDoesNotBlockOnAddressLookup(t *testing.T) {
	t.Parallel()
	n, dialReturned := newIsolatedNode(t), make(chan struct{})
	n.shared.addresses = func(string) string {
		select {
		case <-dialReturned:
		case <-time.After(10 * time.Second):
			t.Error("replication waits for the address")
		}
		return ""
	}
	(&hosted{node: n}).dial([]string{"syd"})
	close(dialReturned)
	n.work.Wait()
	if peers := n.transport.Peers(); len(peers) != 1 {
		t.Errorf("the transport knows %+v", peers)
	}
}
