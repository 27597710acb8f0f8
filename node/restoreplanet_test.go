package node_test

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// TestRestoreWholePlanet follows "Restore a whole planet" in the manual. The founder has no backup, and lon has an older one than par.
func TestRestoreWholePlanet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon", "par")
		shopRequest(p, "lon", "POST", "/regions", `{"name":"eu","locations":["lon","par"],"outside":"forward"}`)
		shopRequest(p, "lon", "POST", "/collection", placedByKey)
		shopRequest(p, "lon", "POST", "/collection", `{"name":"pages","placement":{"shardBy":"_key","shards":2}}`)
		shopRequest(p, "lon", "POST", "/streams/sales?global=true", `{}`)
		shopRequest(p, "lon", "POST", "/streams/visits?global=true", `{"placement":{"by":"_key"}}`)
		publishSales(p, "lon", 1)
		shopRequest(p, "lon", "POST", "/streams/visits/messages", `[{"key":"eu:ana","value":1},{"key":"eu:kim","value":2}]`)
		shopRequest(p, "lon", "POST", "/document/pages", `{"_key":"home"}`)
		shopRequest(p, "lon", "POST", "/document/people", `{"_key":"eu:ana"}`)
		awaitStatus(p, 200, "par", "GET", "/document/people/eu:ana", "")
		awaitStatus(p, 200, "par", "GET", "/document/pages/home", "")
		same(t, p.Fabric("lon", "shop.eu"), p.Fabric("par", "shop.eu"))
		same(t, p.Fabric("lon", "shop"), p.Fabric("par", "shop"))
		// In its backup, lon is still the only member of uk.
		shopRequest(p, "lon", "POST", "/regions", `{"name":"uk","locations":["lon"],"outside":"forward"}`)
		awaitStatus(p, 404, "lon", "GET", "/document/people/uk:tom", "")
		shopRequest(p, "lon", "POST", "/document/people", `{"_key":"uk:eve"}`) // its restore erases her, which is the latest commit of uk
		backups := map[string]string{"lon": backUp(p, "lon")}
		shopRequest(p, "lon", "PATCH", "/regions/uk", `{"locations":["lon","par"]}`)
		shopRequest(p, "lon", "POST", "/document/people", `{"_key":"uk:tom"}`)
		same(t, p.Fabric("lon", "shop.uk"), p.Fabric("par", "shop.uk"))
		shopRequest(p, "par", "POST", "/document/people", `{"_key":"eu:kim"}`)
		backups["par"] = backUp(p, "par")
		restoreAll(p, backups)
		startInOrder(p, "waits for 1 of the other locations", "par", "lon", "fra")
		for _, name := range p.Locations() {
			p.Fabric(name, "shop")
			awaitStatus(p, 200, name, "GET", "/document/people/eu:kim", "")
			awaitStatus(p, 200, name, "GET", "/document/people/uk:tom", "")
			awaitStatus(p, 410, name, "GET", "/document/people/eu:ana", "")
			awaitStatus(p, 410, name, "GET", "/document/people/uk:eve", "")
			awaitStatus(p, 200, name, "GET", "/document/pages/home", "")
			awaitMessages(p, name, "sales", `{"sum":1}`)
		}
		p.Fabric("lon", "shop.eu")
		awaitMessages(p, "lon", "visits", "2")
		shopRequest(p, "lon", "POST", "/document/people", `{"_key":"eu:new"}`)
		awaitStatus(p, 200, "par", "GET", "/document/people/eu:new", "")
	})
}

// The founder's backup is from before any other location joined. The newest backup starts last.
func TestRestoreWaitsForConfiguredLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		p.Define("lon")
		p.Define("par")
		if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}); err != nil {
			t.Fatal(err)
		}
		backups := map[string]string{"fra": backUp(p, "fra")}
		p.Start("par")
		if err := p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "par"}, false); err != nil {
			t.Fatal(err)
		}
		p.Fabric("par", "shop")
		shopRequest(p, "par", "POST", "/collection", `{"name":"late"}`)
		backups["par"] = backUp(p, "par")
		restoreAll(p, backups)
		startInOrder(p, "waits for addresses in mesh.join", "fra", "lon", "par")
		same(t, p.Fabric("fra", "shop"), p.Fabric("par", "shop"))
		awaitStatus(p, 200, "fra", "GET", "/collection/late", "")
	})
}

// lon has continued alone, and its mesh.join still names fra.
func TestRestoreOfTheLastLocationIgnoresMeshJoin(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		p.Stop("fra")
		restoreFrom(p, backUp(p, "lon"), "lon", true)
		restoreFrom(p, backUp(p, "lon"), "lon", false)
		shopRequest(p, "lon", "POST", "/collection", `{"name":"later"}`)
	})
}

// Each location has written without hearing the other. lon has the newer backup.
func TestRestoreMergesBackups(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		for _, name := range []string{"eu", "us"} {
			shopRequest(p, "fra", "POST", "/regions", `{"name":"`+name+`","locations":["fra","lon"],"outside":"forward"}`)
		}
		shopRequest(p, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		shopRequest(p, "fra", "POST", "/streams/sales?global=true", `{}`)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"eu:ana"}`)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"us:cy","boss":"eu:ana"}`)
		for _, name := range []string{"shop", "shop.eu", "shop.us"} {
			same(t, p.Fabric("fra", name), p.Fabric("lon", name))
			for _, n := range p.Nodes() {
				n.Deafen("demo", name, true)
			}
		}
		publishSales(p, "fra", 1)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"eu:ana:1"}`)
		backups := map[string]string{}
		for _, name := range p.Locations() {
			shopRequest(p, name, "POST", "/collection", `{"name":"`+name+`"}`)
			shopRequest(p, name, "POST", "/document/"+name, `{"_key":"k"}`)
			shopRequest(p, name, "POST", "/document/people", `{"_key":"eu:`+name+`"}`)
			backups[name] = backUp(p, name)
		}
		restoreAll(p, backups)
		startInOrder(p, "waits for 1 of the other locations", "fra", "lon")
		for _, name := range p.Locations() {
			for _, id := range []string{"fra/k", "lon/k", "people/eu:fra", "people/eu:lon", "people/us:cy"} {
				awaitStatus(p, 200, name, "GET", "/document/"+id, "")
			}
			awaitStatus(p, 410, name, "GET", "/document/people/eu:ana:1", "")
			awaitMessages(p, name, "sales", `{"sum":1}`)
			_, body := sendRequest(t, p.Node(name), "apikey "+key, "GET", "/_fabric/shop/_api/document/people/us:cy", "")
			expectContains(t, body, `"boss":null`)
		}
	})
}

// fra has become the only member of uk, and only lon's restore has the list for it.
func TestRestoreAppliesTheListOfAFormerMember(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		shopRequest(p, "fra", "POST", "/regions", `{"name":"uk","locations":["fra","lon"],"outside":"forward"}`)
		shopRequest(p, "fra", "POST", "/collection", placedByKey)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"uk:eve"}`)
		uk := p.Fabric("fra", "shop.uk")
		same(t, uk, p.Fabric("lon", "shop.uk"))
		backups := map[string]string{"lon": backUp(p, "lon")}
		shopRequest(p, "fra", "PATCH", "/regions/uk", `{"locations":["fra"]}`)
		p.Await("lon has left uk", func() bool { return len(uk.Status().Members.Counted()) == 1 })
		backups["fra"] = backUp(p, "fra")
		restoreAll(p, backups)
		startInOrder(p, "waits for 1 of the other locations", "fra", "lon")
		awaitStatus(p, 410, "fra", "GET", "/document/people/uk:eve", "")
		joins := 0
		for _, m := range p.Fabric("fra", "shop.uk").Status().Members.Members() {
			if m.Name == "lon" {
				joins++
			}
		}
		if joins != 1 {
			t.Errorf("lon has joined uk %d times, although it had left", joins)
		}
	})
}

// fra was once restored alone, so lon's backup is of a history that fra has abandoned.
func TestRestoreRefusesDivergedBackups(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "lon")
		early := backUp(p, "fra")
		makeCollection(t, p.Fabric("lon", "_system"), "abandoned")
		backups := map[string]string{"lon": backUp(p, "lon")}
		restoreAll(p, nil)
		if err := node.Restore(p.Ctx(), early, p.Machine("fra").Config.Data, true, node.EncryptionConfig{}); err != nil {
			t.Fatal(err)
		}
		p.Start("fra")
		p.Start("lon")
		makeCollection(t, p.Fabric("fra", "_system"), "kept")
		backups["fra"] = backUp(p, "fra")
		restoreAll(p, backups)

		p.JoinThrough("fra", "lon")
		lon, _ := p.StartInBackground("lon")
		_, giveUp := p.StartInBackground("fra")
		awaitReason(p, "fra", "restart it with backup.discard-diverged")
		if giveUp() == nil {
			t.Fatal("fra has started")
		}
		p.Machine("fra").Config.Backup.DiscardDiverged = true
		if err := errors.Join(p.TryStart("fra"), lon()); err != nil {
			t.Fatal(err)
		}
		if _, ok := p.Fabric("lon", "_system").Collection("kept"); !ok {
			t.Error("the abandoned history has won")
		}
	})
}

// fra runs again from an older backup when lon starts from its own.
func TestRestoreSalvagesALateBackup(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		for _, name := range []string{"eu", "uk"} {
			shopRequest(p, "fra", "POST", "/regions", `{"name":"`+name+`","locations":["fra","lon"],"outside":"forward"}`)
		}
		shopRequest(p, "fra", "POST", "/collection", placedByKey)
		shopRequest(p, "fra", "POST", "/collection", `{"name":"notes"}`)
		shopRequest(p, "fra", "POST", "/document/notes", `{"text":"in-both"}`)
		for _, name := range []string{"shop", "shop.eu", "shop.uk"} {
			same(t, p.Fabric("fra", name), p.Fabric("lon", name))
		}
		backups := map[string]string{"fra": backUp(p, "fra")}
		shopRequest(p, "fra", "POST", "/document/notes", `{"text":"by-fra"}`)
		same(t, p.Fabric("fra", "shop"), p.Fabric("lon", "shop"))
		shopRequest(p, "lon", "POST", "/document/notes", `{"text":"by-lon"}`)
		for key, text := range map[string]string{"eu:kim": "in-eu", "eu:ana": "erased", "uk:tom": "in-uk"} {
			shopRequest(p, "lon", "POST", "/document/people", `{"_key":"`+key+`","text":"`+text+`"}`)
		}
		if err := p.Node("lon").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "later", Locations: []string{"lon"}}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("lon", "later"), "c")
		put(t, p.Fabric("lon", "later"), "c", "in-later", 1)
		backups["lon"] = backUp(p, "lon")
		restoreAll(p, map[string]string{"lon": backups["lon"]})
		restoreFrom(p, backups["fra"], "fra", true)
		shopRequest(p, "fra", "PATCH", "/regions/uk", `{"locations":["fra"],"force":true}`)
		p.Start("lon")

		var saved []byte
		p.Await("the salvage of the fabric that fra does not know", func() bool {
			files, _ := filepath.Glob(filepath.Join(p.Machine("lon").Config.Data, "salvage-*.jsonl"))
			saved = nil
			for _, name := range files {
				data, _ := os.ReadFile(name) // what it lacks is reported below
				saved = append(saved, data...)
			}
			return strings.Contains(string(saved), "in-later")
		})
		for text, want := range map[string]bool{"by-fra": true, "by-lon": true, "in-eu": true, "in-uk": true, "in-both": false, "erased": false} {
			if strings.Contains(string(saved), `"`+text+`"`) != want {
				t.Errorf("%s: want %t in %s", text, want, saved)
			}
		}
	})
}

// restoreAll stops all locations, and leaves each with its backup or an empty folder.
func restoreAll(p *testplanet.Planet, backups map[string]string) {
	for _, name := range p.Locations() {
		p.Stop(name)
		err := os.RemoveAll(p.Machine(name).Config.Data)
		if err == nil && backups[name] != "" {
			erasures := erasureOfAna()
			if name == "lon" {
				erasures[node.RegionName{Tenant: "demo", Fabric: "shop", Region: "uk"}] = []string{region.RecordKey("uk:eve")}
			}
			_, err = node.Restorer{Backup: backups[name], Data: p.Machine(name).Config.Data, Erasures: erasures}.Run(p.Ctx())
		}
		if err != nil {
			p.Fatal(err)
		}
	}
}

// startInOrder starts the last location once the first gives a reason for its wait. Each names all others in mesh.join.
func startInOrder(p *testplanet.Planet, reason string, names ...string) {
	var waits []func() error
	for i, name := range names {
		if i == len(names)-1 {
			awaitReason(p, names[0], reason)
		}
		p.JoinThrough(name, slices.Delete(slices.Clone(names), i, i+1)...)
		wait, _ := p.StartInBackground(name)
		waits = append(waits, wait)
	}
	var err error
	for _, wait := range waits {
		err = errors.Join(err, wait())
	}
	if err != nil {
		p.Fatal(err)
	}
}

func awaitReason(p *testplanet.Planet, name, reason string) {
	p.Await("the reason of the wait", func() bool {
		reply, err := http.Get(p.URL(name) + "/health/ready")
		if err != nil {
			return false
		}
		defer func() { _ = reply.Body.Close() }()
		body, _ := io.ReadAll(reply.Body)
		return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), reason)
	})
}
