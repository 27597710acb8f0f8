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
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/region"
)

func erasureOfAna() map[node.RegionName][]string {
	return map[node.RegionName][]string{{Tenant: "demo", Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}
}

// awaitStatus repeats a request to the fabric shop until it gets a status.
func (s *served) awaitStatus(want int, location, method, path, body string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprintf("%d for %s %s at %s", want, method, path, location), func() bool {
		status, _ := sendRequest(s.t, s.nodes[location], "apikey "+key, method, "/_fabric/shop/_api"+path, body)
		return status == want
	})
}

// The last writes reach the backup only through its journal. The restore is then interrupted after it has erased a subject.
func TestRestoreResumesItsErasures(t *testing.T) {
	t.Parallel()
	s, store := newServed(t, 0, "fra"), &memoryObjectStore{objects: map[string][]byte{}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, cfg := newMonitored(s, nil), s.config("fra")
	useObjectStore(t, &cfg, store)
	cfg.Backup.LogInterval = time.Minute
	m.startWith(cfg)
	eventually(t, "a snapshot and a segment", func() bool { return store.has("snapshots/") && store.has("log/") })
	store.refused.Store(new("/backups/log/"))
	must(s.nodes["fra"].CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}))
	s.at("fra", "shop")
	s.shopRequest("fra", "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
	s.shopRequest("fra", "POST", "/collection", placedByKey)
	s.shopRequest("fra", "POST", "/document/people", `[{"_key":"eu:ana"},{"_key":"eu:kim"}]`)
	s.stop("fra")
	store.refused.Store(new("/backups/chunks/"))
	m.startWith(cfg)
	eventually(t, "a link to the earlier log", func() bool { return store.has("-after-") })
	s.stop("fra")
	store.refused.Store(nil)

	repository, release, err := cfg.Backup.ObjectStore.OpenRepository(within(t), cfg.Backup.To, "", node.EncryptionConfig{})
	must(err)
	defer release()
	r := node.Restorer{Data: t.TempDir(), Erasures: erasureOfAna()}
	r.Plan, err = repository.Plan(within(t), backup.Point{})
	must(err)
	cfg.Data, cfg.Backup.To = t.TempDir(), ""
	r.OnRegion = func(node.RestoredRegion) { // copies the files as a kill would leave them
		eventually(t, "a copy between compactions", func() bool {
			before, _ := filepath.Glob(filepath.Join(r.Data, "*", "*"))
			copied := os.RemoveAll(cfg.Data) == nil && os.CopyFS(cfg.Data, os.DirFS(r.Data)) == nil
			after, _ := filepath.Glob(filepath.Join(r.Data, "*", "*"))
			return copied && slices.Equal(before, after)
		})
	}
	_, err = r.Run(within(t))
	must(err)
	must(os.Mkdir(filepath.Join(cfg.Data, "unfinished-restore-newest"), 0o700))
	r.Data, r.OnRegion = cfg.Data, nil
	before := store.reads()
	if _, err := r.Run(within(t)); err != nil || store.reads() > before {
		t.Fatalf("the second attempt read %d chunks: %v", store.reads()-before, err)
	}
	m.startWith(cfg)
	s.awaitStatus(200, "fra", "GET", "/document/people/eu:kim", "")
	s.awaitStatus(410, "fra", "GET", "/document/people/eu:ana", "")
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
