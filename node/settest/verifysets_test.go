package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

func TestVerifyNamesASetThatReadsNoRedoLog(t *testing.T) {
	t.Parallel()
	p := newBucketPlanet(t, new(backupBucket))
	folder, first := p.backUp("fra/a1"), p.find("fra/a1")[0]
	p.stop("fra/b")
	p.restore("fra", node.Restorer{Backup: folder, Set: "a"}) // ends the redo log, as a long outage of set b does
	first.config.Backup.To = "s3://backups/later"
	p.start("fra/a")
	p.eventually(func() error {
		repository, release, err := first.config.Backup.ObjectStore.OpenRepository(p.ctx(), first.config.Backup.To, "", node.EncryptionConfig{})
		if err == nil {
			defer release()
			histories, err := node.SetRepositories(p.ctx(), repository)
			p.must(err)
			p.wantError(node.CheckSetHistories(p.ctx(), histories), "lacks set b")
		}
		return err
	})
}
