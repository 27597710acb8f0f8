package settest

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

// lastHost notes where the last call for a document went.
type lastHost struct {
	http.Transport
	host atomic.Value
}

func (l *lastHost) RoundTrip(hr *http.Request) (*http.Response, error) {
	if strings.Contains(hr.URL.Path, "/document/") {
		l.host.Store("http://" + hr.URL.Host)
	}
	return l.Transport.RoundTrip(hr)
}

func TestClientSendsKeyedCallsToTheServingSet(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra/a1", "fra/b1")
	p.call("fra/a1", "_system", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`)
	shard := "_system." + field(p.call("fra/a1", "_system", `POST /document/c {"_key": "k"}`), "_key").Str()[:5]
	p.move(shard, "fra/b")
	sent := new(lastHost)
	defer sent.CloseIdleConnections()
	c, err := client.New(client.Config{URL: p.url("fra/a1"), APIKey: key, Regional: true, DisableMultiplexing: true, Retries: -1, HTTP: &http.Client{Transport: sent}})
	p.must(err)
	updateAt := func(machine string) error {
		_, err := c.Update(t.Context(), "c", "k", map[string]int{"n": 1}, client.WriteOptions{})
		if p.must(err); sent.host.Load() != p.url(machine) {
			return fmt.Errorf("the call went to %s, not to %s", sent.host.Load(), machine)
		}
		return nil
	}
	p.eventually(func() error { return updateAt("fra/b1") })
	p.move(shard, "fra/a")
	p.must(updateAt("fra/b1")) // the table is stale
	p.stop("fra/b1")
	sent.CloseIdleConnections() // a write on a broken connection is in doubt, and needs Retries
	p.must(updateAt("fra/a1"))
}
