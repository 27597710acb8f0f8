package node_test

import (
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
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
	// In its backup, lon is still the only member of uk.
	s.shopRequest("lon", "POST", "/regions", `{"name":"uk","locations":["lon"],"outside":"forward"}`)
	s.awaitStatus(404, "lon", "GET", "/document/people/uk:tom", "")
	backups := map[string]string{"lon": s.backUp("lon")}
	s.shopRequest("lon", "PATCH", "/regions/uk", `{"locations":["lon","par"]}`)
	s.shopRequest("lon", "POST", "/document/people", `{"_key":"uk:tom"}`)
	same(t, s.at("lon", "shop.uk"), s.at("par", "shop.uk"))
	s.shopRequest("par", "POST", "/document/people", `{"_key":"eu:kim"}`)
	backups["par"] = s.backUp("par")
	s.restoreAll(backups)
	s.startInOrder("waits for 1 of the other locations", "par", "lon", "fra")
	for _, name := range s.names {
		s.at(name, "shop")
		s.awaitStatus(200, name, "GET", "/document/people/eu:kim", "")
		s.awaitStatus(200, name, "GET", "/document/people/uk:tom", "")
		s.awaitStatus(410, name, "GET", "/document/people/eu:ana", "")
		s.awaitStatus(200, name, "GET", "/document/pages/home", "")
		s.awaitMessages(name, "sales", `{"sum":1}`)
	}
	s.at("lon", "shop.eu")
	s.awaitMessages("lon", "visits", "2")
	s.shopRequest("lon", "POST", "/document/people", `{"_key":"eu:new"}`)
	s.awaitStatus(200, "par", "GET", "/document/people/eu:new", "")
}

// The newest backup is at a location that the only other backup does not know, and that starts last.
func TestRestoreWaitsForConfiguredLocations(t *testing.T) {
	t.Parallel()
	s := newServed(t, 2, "fra", "lon", "par")
	backups := map[string]string{"fra": s.backUp("fra")}
	if err := s.start("par").CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop", Locations: []string{"par"}}); err != nil {
		t.Fatal(err)
	}
	s.shopRequest("par", "POST", "/collection", `{"name":"late"}`)
	backups["par"] = s.backUp("par")
	s.restoreAll(backups)
	s.startInOrder("waits for addresses in mesh.join", "fra", "lon", "par")
	s.awaitStatus(200, "par", "GET", "/collection/late", "")
}

// restoreAll stops all locations, and leaves each with its backup or an empty folder.
func (s *served) restoreAll(backups map[string]string) {
	for _, name := range s.names {
		s.stop(name)
		err := os.RemoveAll(s.config(name).Data)
		if err == nil && backups[name] != "" {
			_, err = node.Restorer{Backup: backups[name], Data: s.config(name).Data, Erasures: erasureOfAna()}.Run(within(s.t))
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// startInOrder starts two locations, and the last once the first gives a reason for its wait.
func (s *served) startInOrder(reason, first, second, last string) {
	var starts sync.WaitGroup
	var mu sync.Mutex
	defer starts.Wait()
	start := func(name string) {
		ctx, cfg := within(s.t), s.config(name)
		if cfg.Mesh.Create {
			cfg.Mesh.Create, cfg.RootKey, cfg.Mesh.Join = false, "", []string{s.config("lon").Mesh.Listen, s.config("par").Mesh.Listen}
		}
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
	start(first)
	start(second)
	eventually(s.t, "the reason of the wait", func() bool {
		reply, err := http.Get("http://" + s.config(first).HTTP.Listen + "/health/ready")
		if err != nil {
			return false
		}
		defer func() { _ = reply.Body.Close() }()
		body, _ := io.ReadAll(reply.Body)
		return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), reason)
	})
	start(last)
	if starts.Wait(); s.t.Failed() {
		s.t.FailNow()
	}
}
