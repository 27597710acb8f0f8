package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

func TestVerifyNamesASetThatReadsNoRedoLog(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newBucketPlanet(t, new(backupBucket))
		folder, first := p.backUp("fra/a1"), p.Find("fra/a1")[0]
		p.Stop("fra/b")
		p.restore("fra", node.Restorer{Backup: folder, Set: "a"}) // ends the redo log, as a long outage of set b does
		first.Config.Backup.To = "s3://backups/later"
		p.Start("fra/a")
		p.Eventually(func() error {
			repository, release, err := first.Config.Backup.ObjectStore.OpenRepository(p.Ctx(), first.Config.Backup.To, "", node.EncryptionConfig{})
			if err == nil {
				defer release()
				histories, err := node.SetRepositories(p.Ctx(), repository)
				p.Must(err)
				p.WantError(node.CheckSetHistories(p.Ctx(), histories), "lacks set b")
			}
			return err
		})
	})
}
