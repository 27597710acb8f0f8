package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

// useObjectStore configures a continuous backup to a server on loopback.
func useObjectStore(t testing.TB, cfg *node.Config, handler http.Handler) {
	server := testnet.NewServer(t, handler)
	t.Cleanup(server.Close)
	cfg.Backup.To = "s3://backups"
	cfg.Backup.ObjectStore = node.ObjectStoreConfig{Keys: node.EncryptionConfig{Key: node.NewEncryptionKey()},
		S3: s3.Config{Endpoint: server.URL, Region: "here", AccessKey: "id", SecretKey: "secret"}}
	cfg.Fixture.Connect(&cfg.Backup.ObjectStore, testnet.Env(t, testnet.Client).Net)
}

// After a planned change of the leading machine, the continuous backup has no gap. The new leader begins a new sequence of log
// segments, called a generation, and links it to the previous one by uploading an object with "-after-" in its name.
func TestBackupHasNoGapAfterLeaderHandover(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var links atomic.Int64
		var shipping node.Config
		useObjectStore(t, &shipping, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _ = io.Copy(io.Discard, r.Body); strings.HasPrefix(r.URL.Query().Get("prefix"), "log/") {
				fmt.Fprint(w, "<ListBucketResult/>")
			} else if r.Method != http.MethodPut {
				w.WriteHeader(http.StatusForbidden)
			} else if strings.Contains(r.URL.Path, "-after-") {
				links.Add(1)
			}
		}))
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) {
			c.Backup.To, c.Backup.ObjectStore = shipping.Backup.To, shipping.Backup.ObjectStore
		}
		p.Add("fra/a1", "fra/a2", "fra/a3")
		p.Await("a handover without a gap", func() bool { // a busy machine may miss the last upload
			p.MakeOwner(p.Peers(p.Owner("fra"))[0])
			return links.Load() > 0
		})
	})
}

// BenchmarkShipping compares the CPU time of HTTP inserts with and without log shipping. The runs alternate, so that other load
// on the machine affects both alike. The times include the clients, and a server that discards the uploads.
func BenchmarkShipping(b *testing.B) {
	for _, perRequest := range []int{1, 100} {
		b.Run(fmt.Sprint(perRequest, "-per-request"), func(b *testing.B) {
			var shipped atomic.Int64
			discardUploads := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodPut {
					w.WriteHeader(http.StatusForbidden) // no snapshot is made
				}
				n, _ := io.Copy(io.Discard, r.Body)
				shipped.Add(n)
			})
			var plain, shipping, inserts float64
			for b.Loop() {
				plain += insertCost(b, nil, perRequest)
				shipping += insertCost(b, discardUploads, perRequest) + insertCost(b, discardUploads, perRequest)
				plain += insertCost(b, nil, perRequest)
				inserts += float64(2 * insertWriters * requestsPerWriter * perRequest)
			}
			b.ReportMetric(plain/inserts, "plain-cpu-ns/insert")
			b.ReportMetric(shipping/inserts, "shipping-cpu-ns/insert")
			b.ReportMetric(100*(shipping/plain-1), "%-more")
			b.ReportMetric(float64(shipped.Load())/inserts, "shipped-B/insert")
		})
	}
}

const insertWriters, requestsPerWriter = 32, 200

// insertCost returns the processor time, in nanoseconds, of filling a new location and stopping it. It runs in real time, on real sockets and
// a disk that syncs, which are part of the cost.
func insertCost(b *testing.B, objectStore http.Handler, perRequest int) float64 {
	cfg := node.DefaultConfig()
	cfg.Location.Name, cfg.Data, cfg.RootKey, cfg.Fixture, cfg.HTTP.Listen = "fra", b.TempDir(), key, testplanet.Fixture(b), "127.0.0.1:0"
	cfg.Mesh = node.MeshConfig{Listen: "127.0.0.1:0", Key: "a-key-for-all-of-them", Create: true}
	if objectStore != nil {
		useObjectStore(b, &cfg, objectStore)
	}
	n, err := node.Start(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	transport := &http.Transport{MaxIdleConnsPerHost: insertWriters}
	post := func(path, body string) {
		request, _ := http.NewRequest(http.MethodPost, n.URL()+"/_api/"+path, strings.NewReader(body))
		request.Header.Set("Authorization", "apikey "+key)
		response, err := transport.RoundTrip(request)
		if err != nil || response.StatusCode >= 300 {
			b.Error(response, err)
			return
		}
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
	}
	post("collection", `{"name":"c"}`)
	runtime.GC() // so that no run pays for the garbage of the one before
	began := env.ProcessorTime()
	var writers sync.WaitGroup
	for seed := range uint64(insertWriters) {
		writers.Go(func() {
			random, documents := env.Seeded(seed), make([]string, perRequest)
			for range requestsPerWriter {
				for i := range documents {
					documents[i] = fmt.Sprintf(`{"customer":"%x","email":"%x@example.org","sum":%d,"state":"open","address":{"city":"Frankfurt","country":"DE"}}`,
						random.Uint64(), random.Uint64(), env.Below(random, 100_000))
				}
				post("document/c", "["+strings.Join(documents, ",")+"]")
			}
		})
	}
	writers.Wait()
	transport.CloseIdleConnections()
	if err := n.Close(context.Background()); err != nil {
		b.Fatal(err)
	}
	return float64(env.ProcessorTime() - began)
}
