package settest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// lastHost notes where the last call for a document went.
type lastHost struct {
	host atomic.Value
}

func (l *lastHost) RoundTrip(hr *http.Request) (*http.Response, error) {
	if strings.Contains(hr.URL.Path, "/document/") {
		l.host.Store("http://" + hr.URL.Host)
	}
	return http.DefaultTransport.RoundTrip(hr)
}

func TestClientSendsKeyedCallsToTheServingSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1")
		p.Call("fra/a1", "_system", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
		shard := "_system." + field(p.Call("fra/a1", "_system", `POST /document/c {"_key": "k"}`), "_key").Str()[:5]
		p.Move(shard, "fra/b")
		sent := new(lastHost)
		c, err := client.New(client.Config{URL: p.URL("fra/a1"), APIKey: key, Regional: true, DisableMultiplexing: true, Retries: -1, HTTP: &http.Client{Transport: sent}})
		p.Must(err)
		updateAt := func(machine string) error {
			_, err := c.Update(t.Context(), "c", "k", map[string]int{"n": 1}, client.WriteOptions{})
			if p.Must(err); sent.host.Load() != p.URL(machine) {
				return fmt.Errorf("the call went to %s, not to %s", sent.host.Load(), machine)
			}
			return nil
		}
		p.Eventually(func() error { return updateAt("fra/b1") })
		p.Move(shard, "fra/a")
		p.Must(updateAt("fra/b1")) // the table is stale
		p.Stop("fra/b1")
		p.Pass(time.Second) // lets the client notice: a write on a broken connection is in doubt, and needs Retries
		p.Must(updateAt("fra/a1"))
	})
}
