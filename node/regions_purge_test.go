package node_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// filesWith returns the files of a folder that have a text.
func (f regionFabric) filesWith(folder, text string) []canary.Match {
	f.t.Helper()
	found, err := canary.Search(folder, text)
	f.must(err)
	return found
}

func regionsPurge(t *testing.T, p *regionPlanet) {
	const erased, kept = "purged-canary", "unpurged-person"
	f := p.fabric(t, "purge", euAndUS("refuse")[0])
	f.want(200, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	f.settle()
	for _, who := range []string{erased, kept} {
		f.want(201, "fra", "POST", "/document/people?waitForSync=true", fmt.Sprintf(`{"_key":%q,"region":"eu","mail":%[1]q}`, who), "Idempotency-Key", who)
	}
	f.settle()
	backup, restored, lon := filepath.Join(t.TempDir(), "backup"), t.TempDir(), node.DataFolder(p.Node("lon"))
	f.must(p.Node("lon").Backup(within(t), backup))
	if len(f.filesWith(backup, erased)) == 0 || len(f.filesWith(lon, erased)) == 0 {
		t.Fatal("the search does not find the subject before its erasure")
	}

	name := node.RegionName{Tenant: "demo", Fabric: f.name, Region: "eu"}
	_, err := node.Restorer{Backup: backup, Data: restored, Alone: true, Erasures: map[node.RegionName][]string{name: {region.RecordKey("eu:" + erased)}}}.Run(within(t))
	f.must(err)
	if found := f.filesWith(restored, erased); len(found) > 0 || len(f.filesWith(restored, kept)) == 0 {
		t.Errorf("the restore loses the other subject, or leaves %v", found)
	}

	_, err = f.regions("fra").Update(within(t), "eu", client.RegionChange{Locations: []string{"fra"}})
	f.must(err)
	eventually(t, "no file of a former member has the region's data", func() bool { return len(f.filesWith(lon, kept)) == 0 })
}
