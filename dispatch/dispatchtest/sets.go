package dispatchtest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/region"
)

// setPlaces have their clients at a replica set that does not serve the rows. The first machine of each set begins as the owner.
func setPlaces() []place {
	global, sharded := layout{locations: home}, layout{locations: home, sharded: true}
	return []place{
		{name: "sets-fabric", planet: pairedSets, layout: global, arrange: inSets("b", "a1")},
		{name: "sets-follower", planet: pairedSets, layout: global, arrange: inSets("a", "b2")},
		{name: "sets-passive-parent", planet: pairedSets, layout: sharded, arrange: inSets("a a b", "b2")},
		{name: "sets-no-parent", planet: pairedSets, layout: sharded, arrange: inSets("b b b", "a2")},
	}
}

func setFaults() []fault {
	global := layout{locations: home}
	return []fault{
		{"lost-reply-of-set", global, lostReplyOfSet, mutant{"resend-in-doubt", "got duplicate-key"}, nil},
		{name: "inserts-during-set-moves", layout: layout{locations: home, sharded: true}, check: insertsDuringSetMoves},
		{name: "repeat-after-set-move", layout: layout{locations: "fra lon nyc", eu: "fra lon", us: home, outside: region.Forward}, check: repeatAfterSetMove},
	}
}

func (n *tenant) moveToSet(t *testing.T, location, fabric, set string) {
	t.Helper()
	n.planet.Eventually(func() error { return n.planet.Node(location).MoveToSet(n.planet.Ctx(), n.name, fabric, set, false) })
}

// inSets moves the fabric to the first of the sets, and its shards to the following ones.
func inSets(sets, clientsAt string) arrangement {
	return func(t *testing.T, n *tenant) string {
		scopes := []string{shop, region.FabricName(shop, n.scopes()[0]), region.FabricName(shop, n.scopes()[1])}
		for i, set := range strings.Fields(sets) {
			n.moveToSet(t, home, scopes[i], set)
		}
		return addressOf(n.planet, home, clientsAt)
	}
}

func lostReplyOfSet(t *testing.T, d *dataset) error {
	return d.loseReplies(d.connect(t, admin, inSets("b", "a1")(t, d.tenant)))
}

// insertsDuringSetMoves writes through both sets while the shards and their parent move. The writes must wait, not fail.
func insertsDuringSetMoves(t *testing.T, d *dataset) error {
	connections := d.connectToEach(t, "a1", "b1")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	outcome := make(chan error, 1)
	go func() {
		var err error
		written := 0
		for ; err == nil && ctx.Err() == nil; written++ {
			key := `"` + d.key(written/2%2, written) + `"`
			err = connections[written%2].checkAll(do(Insert, docs, `{"_key":`+key+`}`, key))
		}
		outcome <- cmp.Or(err, connections[0].checkAll(do(Count, docs, "", fmt.Sprint(written))))
	}()
	for _, sets := range []string{"b b b", "a a a"} {
		inSets(sets, "")(t, d.tenant)
	}
	stop()
	return <-outcome
}

// repeatAfterSetMove loses the reply to an outsider's keyed write. Although the parent then moves, no other member may get the repeat.
func repeatAfterSetMove(t *testing.T, d *dataset) error {
	d.moveToSet(t, outsider, shop, "b")
	must(t, d.planet.CatchUp(api.SystemFabric, d.planet.Locations()...))
	members := make(chan string, 1)
	undo := d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		reply, err := a.answer(ctx)
		if !bytes.Contains(a.Body, []byte(d.logins[admin].APIKey)) {
			return reply, err
		}
		members <- a.member
		return nil, errors.New("the connection broke")
	})
	defer undo()
	c, insert := d.connectTo(t, outsider), do(Insert, docs, `{"_key":"$a1"}`, `"$a1"`).keyed("once")
	if err := c.checkAll(insert.wanting("region-unreachable in doubt")); err != nil {
		return err
	}
	first := <-members
	d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		if a.member == first {
			return a.decline()
		}
		return a.answer(ctx)
	})
	d.moveToSet(t, outsider, shop, "a")
	if result, err := c.sendUntil(d.planet.Ctx(), insert.within(shortDeadline)); err == nil {
		return fmt.Errorf("another member has answered the repeat with %s", result)
	}
	undo()
	return c.checkAll(insert)
}
