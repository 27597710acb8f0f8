package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
)

// An owner that cannot upload leaves no handoff, like one that crashes. A follower later purges the journal for an erasure.
func TestNextOwnerUploadsTheJournal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var shipping node.Config
		store := &memoryObjectStore{objects: map[string][]byte{}}
		useObjectStore(t, &shipping, store)
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) {
			c.Backup.To, c.Backup.ObjectStore, c.Backup.LogInterval = shipping.Backup.To, shipping.Backup.ObjectStore, time.Second
		}
		p.Add("fra/a1", "fra/a2", "fra/a3")
		old := p.Owner("fra")
		p.Await("a snapshot", func() bool { return store.has("snapshots/") })
		repository, release, err := shipping.Backup.ObjectStore.OpenRepository(p.Ctx(), shipping.Backup.To, "", node.EncryptionConfig{})
		p.Must(err)
		defer release()
		awaitCovered := func(at time.Time) {
			p.Await("a restorable time", func() bool {
				_, err := repository.Plan(p.Ctx(), backup.Point{Time: &at})
				return err == nil
			})
		}
		awaitCovered(time.Now())
		store.refused.Store(new("/"))
		createFabric(p, "shop")
		created := time.Now()
		p.MakeOwner(p.Peers(old)[0])
		store.refused.Store(nil)
		awaitCovered(created)

		shop := p.Client(old, "shop")
		_, err = shop.Regions().Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}})
		p.Must(err)
		moveFabric(p, "shop.eu", old)
		_, err = client.Subjects{Client: shop}.AwaitErasure(p.Ctx(), "eu:ana", true)
		p.Must(err)
	})
}
