package node_test

import (
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// TestRestoreWholePlanet follows "Restore a whole planet" in the manual. The founder has no backup, and lon has an older one than par.
func TestRestoreWholePlanet(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra", "lon", "par")
	s.shopRequest("lon", "POST", "/regions", `{"name":"eu","locations":["lon","par"],"outside":"forward"}`)
	s.shopRequest("lon", "POST", "/collection", placedByKey)
	s.shopRequest("lon", "POST", "/collection", `{"name":"pages","placement":{"shardBy":"_key","shards":2}}`)
	s.shopRequest("lon", "POST", "/streams/sales?global=true", `{}`)
	s.shopRequest("lon", "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
	s.publishSales("lon", 1)
	s.shopRequest("lon", "POST", "/streams/visits/messages", `[{"key":"eu:ana","value":1},{"key":"eu:kim","value":2}]`)
	s.shopRequest("lon", "POST", "/document/pages", `{"_key":"home"}`)
	s.shopRequest("lon", "POST", "/document/people", `{"_key":"eu:ana"}`)
	s.awaitStatus(200, "par", "GET", "/document/people/eu:ana", "")
	s.awaitStatus(200, "par", "GET", "/document/pages/home", "")
	same(t, s.at("lon", "shop.eu"), s.at("par", "shop.eu"))
	same(t, s.at("lon", "shop"), s.at("par", "shop"))
	backups := map[string]string{"lon": s.backUp("lon")}
	s.shopRequest("par", "POST", "/document/people", `{"_key":"eu:kim"}`)
	backups["par"] = s.backUp("par")
	for _, name := range s.names {
		s.stop(name)
		err := os.RemoveAll(s.config(name).Data)
		if err == nil && backups[name] != "" {
			_, err = node.Restorer{Backup: backups[name], Data: s.config(name).Data, Erasures: erasureOfAna()}.Run(within(t))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.startWithFounderLast()
	for _, name := range s.names {
		s.at(name, "shop")
		s.awaitStatus(200, name, "GET", "/document/people/eu:kim", "")
		s.awaitStatus(410, name, "GET", "/document/people/eu:ana", "")
		s.awaitStatus(200, name, "GET", "/document/pages/home", "")
		s.awaitMessages(name, "sales", `{"sum":1}`)
	}
	s.at("lon", "shop.eu")
	s.awaitMessages("lon", "visits", "2")
	s.shopRequest("lon", "POST", "/document/people", `{"_key":"eu:new"}`)
	s.awaitStatus(200, "par", "GET", "/document/people/eu:new", "")
}

// startWithFounderLast starts lon and par, and fra once they say that they wait for it.
func (s *served) startWithFounderLast() {
	var starts sync.WaitGroup
	var mu sync.Mutex
	defer starts.Wait()
	start := func(cfg node.Config) {
		ctx := within(s.t)
		starts.Go(func() {
			n, err := node.Start(ctx, cfg)
			if err != nil {
				s.t.Errorf("starting %s: %v", cfg.Location.Name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			s.nodes[cfg.Location.Name] = n
		})
	}
	start(s.config("lon"))
	start(s.config("par"))
	eventually(s.t, "the reason of the wait", func() bool {
		reply, err := http.Get("http://" + s.config("par").HTTP.Listen + "/health/ready")
		if err != nil {
			return false
		}
		defer func() { _ = reply.Body.Close() }()
		body, _ := io.ReadAll(reply.Body)
		return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), "waits for 1 of the other locations")
	})
	founder := s.config("fra")
	founder.Mesh.Create, founder.RootKey, founder.Mesh.Join = false, "", []string{s.config("lon").Mesh.Listen, s.config("par").Mesh.Listen}
	start(founder)
	if starts.Wait(); s.t.Failed() {
		s.t.FailNow()
	}
}
