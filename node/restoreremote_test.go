package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
)

// memoryObjectStore serves the bucket "backups", and counts the downloads of chunks.
type memoryObjectStore struct {
	mu         sync.Mutex
	objects    map[string][]byte
	chunkReads int
	refused    atomic.Pointer[string] // a prefix of paths
}

func (m *memoryObjectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	m.mu.Lock()
	defer m.mu.Unlock()
	refused := m.refused.Load()
	switch name := strings.TrimPrefix(r.URL.Path, "/backups/"); {
	case err != nil, r.URL.Query().Has("versioning"), refused != nil && strings.HasPrefix(r.URL.Path, *refused):
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodPut:
		m.objects[name] = body
	case name == "":
		fmt.Fprint(w, "<ListBucketResult>")
		for name, data := range m.objects {
			if strings.HasPrefix(name, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(data))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	default:
		if strings.HasPrefix(name, "chunks/") {
			m.chunkReads++
		}
		w.Header().Set("Last-Modified", "Sat, 01 Jan 2000 00:00:00 GMT")
		_, _ = w.Write(m.objects[name])
	}
}

func (m *memoryObjectStore) reads() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.chunkReads
}

func TestInterruptedDownloadIsResumed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, store := newShop(t, "fra"), &memoryObjectStore{objects: map[string][]byte{}}
		fillShop(p, 3)
		p.Stop("fra")
		cfg := &p.Machine("fra").Config
		useObjectStore(t, cfg, store)
		p.Start("fra")
		newMonitor(p, nil).await("a snapshot", allPositive("selvedge_last_backup_timestamp_seconds"))
		p.Stop("fra")
		repository, release, err := cfg.Backup.ObjectStore.OpenRepository(p.Ctx(), cfg.Backup.To, "", node.EncryptionConfig{})
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		plan, err := repository.Plan(p.Ctx(), backup.Point{})
		if err != nil {
			t.Fatal(err)
		}
		for _, addedKey := range []string{"", node.NewEncryptionKey()} { // with a key, the download in plain text is discarded
			ctx, cancel := context.WithCancel(p.Ctx())
			r := node.Restorer{Plan: plan, Data: t.TempDir(), Alone: true, Progress: func(done, total int64) {
				if done == total {
					cancel()
				}
			}}
			_, err := r.Run(ctx)
			if cancel(); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "resume") {
				t.Fatalf("the cancelled restore: %v", err)
			}
			r.Encryption.Key = addedKey
			cfg.Data, cfg.Encryption, cfg.Backup.To = r.Data, r.Encryption, ""
			if err := p.TryStart("fra"); err == nil || !strings.Contains(err.Error(), "unfinished restore") {
				t.Fatalf("a start on the unfinished restore: %v", err)
			}
			before := store.reads()
			if _, err := r.Run(p.Ctx()); err != nil || (store.reads() > before) != (addedKey != "") {
				t.Fatalf("the second attempt read %d chunks: %v", store.reads()-before, err)
			}
			p.Start("fra")
			p.Fabric("fra", "shop")
			shopRequest(p, "fra", "GET", "/document/c/k0002", "")
			p.Stop("fra")
		}
	})
}
