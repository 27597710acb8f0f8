package node_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/mesh"
)

// TestJoinRetryIsIdempotentAcrossAnchorRestart restarts the anchor (the membership coordinator) as if its reply to a join had been lost. A
// retry with the same nonce gets the identity that was committed; another location of the same name is refused.
func TestJoinRetryIsIdempotentAcrossAnchorRestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		join := func(nonce string) (reply cluster.JoinReply, err error) {
			body, err := json.Marshal(cluster.JoinRequest{Fabric: "_system", Name: "syd", Address: "127.0.0.1:1", Nonce: nonce, Feature: feature.Current})
			if err == nil {
				body, err = p.Node("fra").Answer(p.Ctx(), "syd", cluster.MethodJoin, body)
			}
			if err == nil {
				err = json.Unmarshal(body, &reply)
			}
			return reply, err
		}
		first, err := join("one")
		if err != nil || first.Origin == 0 {
			t.Fatalf("joining: %+v, %v", first, err)
		}
		p.Restart("fra")
		if again, err := join("one"); err != nil || again.Origin != first.Origin || again.Join != first.Join {
			t.Errorf("asking again: %+v, %v; want %+v", again, err, first)
		}
		var refused *mesh.CallError
		if other, err := join("two"); !errors.As(err, &refused) || refused.Code != cluster.CodeRefused {
			t.Errorf("another location of that name: %+v, %v", other, err)
		}
	})
}

// TestJoinOfConcurrentlyDroppedFabric drops a fabric while its anchor handles a join. The reply must be CodeNoFabric, not a permanent refusal.
func TestJoinOfConcurrentlyDroppedFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra := p.Node("fra")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		p.Fabric("syd", "shop")
		handleJoin := fra.LetIn("demo", "shop")
		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		var refused *mesh.CallError
		if _, err := handleJoin(p.Ctx(), cluster.JoinRequest{Fabric: "demo:shop:g1", Name: "syd", Nonce: "one", Feature: feature.Current}); !errors.As(err, &refused) || refused.Code != cluster.CodeNoFabric {
			t.Errorf("joining a fabric that was just dropped: %v", err)
		}
	})
}
