package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
)

// An owner that cannot upload leaves no handoff, like one that crashes. A follower later purges the journal for an erasure.
func TestNextOwnerUploadsTheJournal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var shipping node.Config
		store := &memoryObjectStore{objects: map[string][]byte{}}
		useObjectStore(t, &shipping, store)
		g := newMachineGroup(t, func(c *node.Config) {
			c.Backup.To, c.Backup.ObjectStore, c.Backup.LogInterval = shipping.Backup.To, shipping.Backup.ObjectStore, time.Second
		})
		g.start(0, 1, 2)
		old := g.awaitOwner(0, 1, 2)
		eventually(t, "a snapshot", func() bool { return store.has("snapshots/") })
		repository, release, err := shipping.Backup.ObjectStore.OpenRepository(within(t), shipping.Backup.To, "", node.EncryptionConfig{})
		g.must(err)
		defer release()
		awaitCovered := func(at time.Time) {
			eventually(t, "a restorable time", func() bool {
				_, err := repository.Plan(within(t), backup.Point{Time: &at})
				return err == nil
			})
		}
		awaitCovered(time.Now())
		store.refused.Store(new("/"))
		g.createFabric("shop")
		created := time.Now()
		g.makeOwner((old + 1) % 3)
		store.refused.Store(nil)
		awaitCovered(created)

		shop := g.client(old).InFabric("shop")
		_, err = shop.Regions().Create(within(t), client.Region{Name: "eu", Locations: []string{"fra"}})
		g.must(err)
		g.moveFabric("shop.eu", old)
		_, err = client.Subjects{Client: shop}.AwaitErasure(within(t), "eu:ana", true)
		g.must(err)
	})
}
