package node_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestErasureEndsMQTTFilters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		sendAtFra(s.regionFabric, "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
		sendAtFra(s.regionFabric, "POST", "/streams/news", `{}`)
		s.awaitReplication()
		member, outsider := s.connectDevice("fra", s.name+".eu", true), s.connectDevice("nyc", s.name, true)
		for _, prefix := range []string{"+", "chat", "$share/g/+", "$share/g/chat"} {
			member.subscribe(prefix+"/eu:ana/canary", true)
			outsider.subscribe(prefix+"/eu:ana/canary", true)
		}
		outsider.subscribe("+/eu:bob/#", true)
		outsider.subscribe("news/eu:ana/#", true)
		s.awaitReplication()
		if len(s.filesWith(s.planet.Folder, "f:eu:nyc")) == 0 {
			t.Error("the format of the registration has changed")
		}

		eraseAna(s.regionFabric, s.planet.Folder, "canary")

		outsider = s.connectSession("nyc", s.name, true, "\xc0")
		s.connectDevice("fra", s.name+".eu", true).publishRetained("chat/eu:bob/x", 1, true)
		expectContains(t, outsider.read(), "chat/eu:bob/x")
		s.expect(`fra POST /streams/news/messages [{"key":"eu:ana/x","value":1}]`, 202, "")
		expectContains(t, outsider.read(), "news/eu:ana/x")
		_, err := s.planet.Node("fra").Service().Regions.CallAt(testplanet.Ctx(t), "nyc", s.ref(""), "purge-filters.1", []byte(`{"region":"eu","subjects":["00"]}`))
		s.must(err)
	})
}

func TestRestoredOutsiderEndsTheFiltersOfErasedSubjects(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, f := newShop(t, "fra", "lon"), regionFabric{t: t}
		shopRequest(p, "fra", "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		shopRequest(p, "fra", "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
		awaitStatus(p, 200, "lon", "GET", "/regions/eu", "")
		same(t, p.Fabric("fra", "shop"), p.Fabric("lon", "shop"))
		outsider := f.connectTo(p.Node("lon").URL(), "shop", true, "\xc2")
		for _, filter := range []string{"+/eu:ana/erased-canary", "$share/g/+/eu:ana/erased-canary", "+/eu:bob/kept-canary"} {
			outsider.subscribe(filter, true)
		}
		backup := backUp(p, "lon")
		shopRequest(p, "fra", "POST", "/regions/eu/erasures", `{"subject":"eu:ana"}`)
		restoreFrom(p, backup, "lon", false)
		p.Await("the filters are in no file", func() bool { return len(f.filesWith(p.Machine("lon").Config.Data, "erased-canary")) == 0 })
		if len(f.filesWith(p.Machine("lon").Config.Data, "kept-canary")) == 0 {
			t.Error("the filter of a living subject is gone")
		}
	})
}

func TestRestoredOutsiderEndsTheFiltersOfAnEndedRegion(t *testing.T) {
	t.Parallel()
	t.Run("current backup", func(t *testing.T) { restoreWithEndedRegions(t, false) })
	t.Run("backup of 0.4.0", func(t *testing.T) { restoreWithEndedRegions(t, true) })
}

func restoreWithEndedRegions(t *testing.T, isOlderBackup bool) {
	testnet.Run(t, func(t *testing.T) {
		p, f := newShop(t, "fra", "lon"), regionFabric{t: t}
		create := func(name string) {
			shopRequest(p, "fra", "POST", "/regions", `{"name":"`+name+`","locations":["fra"],"outside":"forward"}`)
			awaitStatus(p, 200, "lon", "GET", "/regions/"+name, "")
		}
		outsider := f.connectTo(p.Node("lon").URL(), "shop", true, "\xc2")
		for name, topic := range map[string]string{"eu": "ended-canary", "ch": "ended-canary", "us": "kept-canary"} {
			create(name)
			outsider.subscribe("+/"+name+":ana/"+topic, true)
		}
		p.Await("lon has noted the regions", func() bool {
			return len(f.filesWith(p.Machine("lon").Config.Data, `{"regions":{"ch":{"creations":["`)) > 0
		})
		p.Await("lon has checked all three", func() bool { return p.Node("lon").FinishedFilterChecks("shop") == 3 })
		if isOlderBackup {
			f.must(p.Node("lon").ForgetFilterChecks(p.Ctx(), "shop"))
		}
		backup := backUp(p, "lon")
		shopRequest(p, "fra", "DELETE", "/regions/eu", "")
		shopRequest(p, "fra", "DELETE", "/regions/ch", "")
		create("ch")
		restoreFrom(p, backup, "lon", false)
		p.Await("the filters are in no file", func() bool { return len(f.filesWith(p.Machine("lon").Config.Data, "ended-canary")) == 0 })
		if len(f.filesWith(p.Machine("lon").Config.Data, "kept-canary")) == 0 {
			t.Error("the filter of a living subject is gone")
		}
	})
}

func (f regionFabric) cutOff(location string) {
	for _, other := range []string{"fra", "lon"} {
		f.planet.Cut(location, other)
	}
}

func TestOutsiderEndsTheFiltersThatItStoredDuringACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		s.awaitReplication()
		s.cutOff("nyc")
		outsider := s.connectDevice("nyc", s.name, true)
		outsider.subscribe("+/eu:ana/erased-canary", true)
		outsider.subscribe("+/eu:bob/kept-canary", true)
		_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(testplanet.Ctx(t), "eu:ana", true)
		s.must(err)
		s.planet.Network.HealAll()
		testplanet.Await(t, "the filter is in no file", func() bool { return len(s.filesWith(s.planet.Folder, "erased-canary")) == 0 })
		if len(s.filesWith(s.planet.Folder, "kept-canary")) == 0 {
			t.Error("the filter of a living subject is gone")
		}
	})
}

// The check cannot finish while nyc is away, so it is repeated after the region was created again.
func TestFiltersOfARecreatedRegionOutlastAnUnfinishedCheck(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		const region = `{"name":"eu","locations":["fra"],"outside":"forward"}`
		sendAtFra(s.regionFabric, "POST", "/regions", region)
		s.awaitReplication()
		first := s.listed("lon")[0].Creations
		s.cutOff("nyc")
		outsider := s.connectDevice("lon", s.name, true)
		outsider.subscribe("+/eu:ana/ended-canary", true)
		testplanet.Await(t, "lon has noted the region", func() bool { return len(s.filesWith(s.planet.Folder, `{"regions":{"eu":{"creations":["`)) > 0 })
		sendAtFra(s.regionFabric, "DELETE", "/regions/eu", "")
		sendAtFra(s.regionFabric, "POST", "/regions", region)
		testplanet.Await(t, "lon lists the new region", func() bool {
			return slices.ContainsFunc(s.listed("lon"), func(r regional.Info) bool { return !slices.Equal(r.Creations, first) })
		})
		testplanet.Await(t, "the old filter is in no file", func() bool { return len(s.filesWith(s.planet.Folder, "ended-canary")) == 0 })
		s.connectDevice("lon", s.name, true).subscribe("+/eu:bob/kept-canary", true)
		s.planet.Network.HealAll()
		testplanet.Await(t, "the check has finished", func() bool { return len(s.filesWith(s.planet.Folder, `"],"by":`)) > 0 })
		if len(s.filesWith(s.planet.Folder, "kept-canary")) == 0 {
			t.Error("the filter of a living subject is gone")
		}
	})
}

func TestReceiptNamesAnEvictedOutsiderWithFilters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "filtered", client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
		sendAtFra(f, "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
		f.awaitReplication()
		f.connectDevice("nyc", f.name, true).subscribe("+/eu:ana/#", true)
		f.awaitReplication()
		cutFabric{routedFabric{f}}.isolate("nyc") // it could otherwise join again before it sees the new list, and purge its filters itself
		f.must(p.Node("fra").Evict(p.Ctx(), "demo", f.name, "nyc"))
		receipt, err := client.Subjects{Client: f.client("fra")}.AwaitErasure(p.Ctx(), "eu:ana", true)
		if err != nil || !slices.Equal(receipt.Regions[0].Evicted, []string{"nyc"}) {
			t.Errorf("%v: %+v", err, receipt)
		}
	})
}
