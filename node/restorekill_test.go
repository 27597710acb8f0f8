package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/region"
)

func erasureOfAna() map[node.RegionName][]string {
	return map[node.RegionName][]string{{Tenant: "demo", Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}
}

// awaitStatus repeats a request to the fabric shop until it gets a status.
func awaitStatus(p *testplanet.Planet, want int, location, method, path, body string) {
	p.Helper()
	p.Await(fmt.Sprintf("%d for %s %s at %s", want, method, path, location), func() bool {
		status, _ := sendRequest(p.T, p.Node(location), "apikey "+key, method, "/_fabric/shop/_api"+path, body)
		return status == want
	})
}

// The last writes reach the backup only through its journal. The restore is then interrupted after it has erased a subject.
func TestRestoreResumesItsErasures(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra")
		cfg, store := &p.Machine("fra").Config, &memoryObjectStore{objects: map[string][]byte{}}
		useObjectStore(t, cfg, store)
		cfg.Backup.LogInterval = time.Minute
		p.Start("fra")
		p.Await("a snapshot and a segment", func() bool { return store.has("snapshots/") && store.has("log/") })
		store.refused.Store(new("/backups/log/"))
		p.Must(p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
		p.Fabric("fra", "shop")
		shopRequest(p, "fra", "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		shopRequest(p, "fra", "POST", "/collection", placedByKey)
		shopRequest(p, "fra", "POST", "/document/people", `[{"_key":"eu:ana"},{"_key":"eu:kim"}]`)
		p.Stop("fra")
		store.refused.Store(new("/backups/chunks/"))
		p.Start("fra")
		p.Await("a link to the earlier log", func() bool { return store.has("-after-") })
		p.Stop("fra")
		store.refused.Store(nil)

		repository, release, err := cfg.Backup.ObjectStore.OpenRepository(p.Ctx(), cfg.Backup.To, "", node.EncryptionConfig{})
		p.Must(err)
		defer release()
		r := node.Restorer{Data: t.TempDir(), Erasures: erasureOfAna()}
		r.Plan, err = repository.Plan(p.Ctx(), backup.Point{})
		p.Must(err)
		cfg.Data, cfg.Backup.To = t.TempDir(), ""
		r.OnRegion = func(node.RestoredRegion) { // copies the files as a kill would leave them
			p.Await("a copy between compactions", func() bool {
				before, _ := filepath.Glob(filepath.Join(r.Data, "*", "*"))
				copied := os.RemoveAll(cfg.Data) == nil && os.CopyFS(cfg.Data, os.DirFS(r.Data)) == nil
				after, _ := filepath.Glob(filepath.Join(r.Data, "*", "*"))
				return copied && slices.Equal(before, after)
			})
		}
		_, err = r.Run(p.Ctx())
		p.Must(err)
		p.Must(os.Mkdir(filepath.Join(cfg.Data, "unfinished-restore-newest"), 0o700))
		r.Data, r.OnRegion = cfg.Data, nil
		before := store.reads()
		if _, err := r.Run(p.Ctx()); err != nil || store.reads() > before {
			t.Fatalf("the second attempt read %d chunks: %v", store.reads()-before, err)
		}
		p.Start("fra")
		awaitStatus(p, 200, "fra", "GET", "/document/people/eu:kim", "")
		awaitStatus(p, 410, "fra", "GET", "/document/people/eu:ana", "")
	})
}

func (m *memoryObjectStore) has(part string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.objects {
		if strings.Contains(name, part) {
			return true
		}
	}
	return false
}
