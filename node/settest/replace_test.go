package settest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// replacePlanet has syd, and fra, which loses a set.
type replacePlanet struct{ *testplanet.Planet }

func (p replacePlanet) await(machine, fabric, request string, texts ...string) {
	p.Helper()
	p.Eventually(func() error { return replyHas(p.Planet, machine, fabric, request, texts...) })
}

// create makes a fabric with the document c/old, and the same in the local collection own.
func (p replacePlanet) create(fabric, locations, set string) {
	p.Helper()
	p.Call("fra/a1", "_system", fmt.Sprintf(`POST /database {"name": %q, "options": {"dcList": %q}}`, fabric, locations))
	p.Move(fabric, "fra/"+set)
	for _, request := range []string{`POST /collection {"name": "c"}`, `POST /collection {"name": "own", "isLocal": true}`,
		`POST /document/own {"_key": "old"}`, `POST /document/c {"_key": "old"}`} {
		p.Call("fra/a1", fabric, request)
	}
	if locations == "*" {
		p.await("syd/a1", fabric, "GET /document/c/old")
	}
}

func (p replacePlanet) addRegion(fabric, region, set string) {
	p.Helper()
	p.await("fra/a1", fabric, `POST /regions {"name": "`+region+`", "locations": ["fra"]}`)
	p.Move(fabric+"."+region, "fra/"+set)
}

// syncDirectory waits until syd has what fra has written to the system fabric.
func (p replacePlanet) syncDirectory(marker string) {
	p.Helper()
	p.Call("fra/a1", "_system", `POST /collection {"name": "`+marker+`"}`)
	p.await("syd/a1", "_system", "GET /collection/"+marker)
}

// lose gives one set data of which only another set has a copy, and stops it during a handover from there.
func (p replacePlanet) lose(set, other string) {
	p.create("shop", "*", set)
	p.addRegion("shop", "us", other)
	p.addRegion("shop", "eu", set)
	p.Call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.Call("fra/a1", "shop", "POST /streams/events?global=true")
	p.Call("fra/a1", "shop", `PUT /streams/events/subscriptions/mine {"scope": "local"}`)
	p.await("fra/a1", "shop", erasureOf("eu:closed"))
	p.await("fra/a1", "shop", "DELETE /regions/eu?force=true")
	p.create("moving", "*", other)
	erasureShop(p).awaitFiles("fra/"+other, "shop\x00eu\x00m", true)
	p.await("syd/a1", "shop", "GET /streams", "events")
	p.syncDirectory("before")
	defer p.Network.HealAll()
	p.Cut("fra/"+set, "syd")
	p.Call("fra/a1", "shop", `POST /document/c {"_key": "unreplicated"}`)
	erasureShop(p).awaitFiles("fra/"+other, "unreplicated", true)

	ctx, applied := context.WithCancel(p.Ctx())
	defer applied()
	hook := func(_, step string) bool {
		if step == "applied" {
			p.Cut("fra/"+set, "fra")
			applied()
		}
		return false
	}
	p.MoveHook.Store(&hook)
	defer p.MoveHook.Store(nil)
	_ = p.Fixture.Owner("fra").MoveToSet(ctx, tenant, "moving", set, true)
	<-ctx.Done()
	p.Stop("fra/" + set)
}

func (p replacePlanet) wantNothingLost(machine string) {
	for _, fabric := range []string{"shop", "moving"} {
		p.await(machine, fabric, "GET /document/own/old")
		p.await(machine, fabric, `POST /document/c?overwrite=true {"_key": "new"}`)
		p.await("syd/a1", fabric, "GET /document/c/new")
	}
	p.await("syd/a1", "shop", "GET /document/c/unreplicated")
	p.await(machine, "shop", "GET /streams/events/subscriptions", "mine")
	p.await(machine, "shop", `POST /document/people {"region": "us"}`)
	p.await(machine, "shop", `POST /regions {"name": "eu", "locations": ["fra"], "keepErasures": true}`)
	failsWith(p.Planet, "fra/a1", "shop", "GET /document/people/eu:closed", " 410 ")
}

// awaitedWarning is a log that calls seen for each line with the text.
type awaitedWarning struct {
	io.Writer
	text string
	seen func()
}

func (w awaitedWarning) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.seen()
	}
	return w.Writer.Write(line)
}

func (p replacePlanet) onWarning(machine, text string, seen func()) {
	log := awaitedWarning{p.Output(), text, sync.OnceFunc(seen)}
	p.Find(machine)[0].Config.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func TestReplacementOfAFurtherSetKeepsWhatOthersHave(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1", "fra/c1")}
		p.create("solo", "fra", "b")
		p.Pass(30 * time.Second) // set a deletes the copy that the move has left
		p.lose("b", "c")
		p.Stop("fra/c")
		if plan := replaceInFra(p.Planet, "b", false); len(plan) != 2 || !strings.Contains(plan["solo"].Warning, "does not answer (c)") {
			t.Fatal(plan)
		}
		p.Start("fra/c")
		p.wantNothingLost("fra/c1")
		p.syncDirectory("after")

		// The old set reaches nothing until it waits, and then only syd.
		p.Cut("fra/b", "fra")
		heal := p.Cut("fra/b", "syd")
		p.onWarning("fra/b1", "machine.start-alone", func() {
			defer heal()
			reply, err := http.DefaultClient.Get(p.URL("fra/b1") + "/health/ready")
			if err != nil {
				t.Error(err)
				return
			}
			defer reply.Body.Close()
			if body, _ := io.ReadAll(reply.Body); !strings.Contains(string(body), "machine.start-alone") {
				t.Errorf("the health page does not say why the set waits: %s", body)
			}
		})
		p.WantError(p.TryStart("fra/b1"), "was replaced")
		awaitSalvage(p.Planet, "fra/b1", "demo-solo", `"collection":"c","key":"old"`)
	})
}

// awaitSalvage waits for a salvage file of a fabric that has all texts.
func awaitSalvage(p *testplanet.Planet, machine, fabric string, texts ...string) {
	p.Helper()
	p.Eventually(func() error {
		files, err := filepath.Glob(filepath.Join(p.Find(machine)[0].Config.Data, "salvage-"+fabric+"-*.jsonl"))
		var data []byte
		for _, file := range files {
			data, err = os.ReadFile(file)
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(data), text) }) {
				return nil
			}
		}
		return fmt.Errorf("no salvage file of %s has %q: %v, %.2000s", fabric, texts, err, data)
	})
}

func TestReplacedSetLosesNoAcknowledgedWrite(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1")}
		p.create("shop", "*", "b")
		p.create("solo", "fra", "b")
		heal := p.Cut("fra/b", "")
		if plan := replaceInFra(p.Planet, "b", true); !strings.Contains(plan["shop"].Warning, "goes on acknowledging writes") {
			t.Errorf("the dry run does not say what is at stake: %v", plan)
		}
		replaceInFra(p.Planet, "b", false)
		p.await("fra/a1", "_system", "GET /mesh/events?since=0&limit=1000", "goes on acknowledging writes")
		for _, fabric := range []string{"shop", "solo"} {
			p.Call("fra/b1", fabric, `POST /document/c {"_key": "cut-off", "text": "acknowledged alone"}`)
		}
		heal()
		p.Fixture.SimulatePause("fra.b")
		if _, err := p.Try("fra/b1", "shop", `POST /document/c {"_key": "awake"}`, "Selvedge-Deadline: 2s"); err == nil {
			p.await("syd/a1", "shop", "GET /document/c/awake") // it has passed the request on
		}
		awaitEnd(p.Planet, "fra/b", "salvage files")
		for _, fabric := range []string{"demo-shop", "demo-solo"} {
			awaitSalvage(p.Planet, "fra/b1", fabric, `"key":"cut-off"`, `"collection":"own","key":"old"`, `"acknowledged alone"`)
		}
	})
}

func TestHandoverDoesNotGoToASuccessorOfItsTarget(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1", "fra/c1")}
		p.lose("b", "c")
		p.Stop("fra/c")
		replaceInFra(p.Planet, "b", false)
		p.Must(os.RemoveAll(p.Find("fra/b1")[0].Config.Data))
		p.Start("fra/b")
		p.Start("fra/c")
		p.wantNothingLost("fra/c1")
		if set := p.SetOf("fra", "moving"); set != "c" {
			t.Errorf("set %s continues under the replica id that the lost set may have used", set)
		}
	})
}

func TestReplacementOfTheFirstSetKeepsWhatOthersHave(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1")}
		p.create("solo", "fra", "a")
		p.addRegion("solo", "eu", "b")
		for _, request := range []string{`POST /collection {"name": "own", "isLocal": true}`, `POST /document/own {"_key": "old", "n": 1}`,
			`POST /index/persistent?collection=own {"fields": ["n"], "name": "by-n"}`} {
			p.Call("fra/a1", "_system", request)
		}
		p.lose("a", "b")
		if plan := replaceInFra(p.Planet, "a", false); len(plan) != 4 || plan["solo"].Outcome != "kept" || plan["moving"].Outcome != "kept" {
			t.Fatal(plan)
		}
		p.onWarning("fra/a1", "machine.start-alone", p.Cut("fra/a", ""))
		wantReplaced(p.Planet, "fra/a1")
		p.Must(os.RemoveAll(p.Find("fra/a1")[0].Config.Data))
		p.Start("fra/a1")
		p.await("fra/a1", "solo", "GET /document/c/old")
		p.wantNothingLost("fra/a1")
		p.await("fra/a1", "_system", "GET /document/own/old", `"n":1`)
		p.await("fra/a1", "_system", "GET /index/own/by-n")
		p.await("fra/a1", "_system", "GET /collection/own", `"isLocal":true`)
	})
}

func TestReplacementOfTheFirstSetKeepsOrNamesLocalDataOfSystemFabrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const subscription = "/streams/events/subscriptions/mine"
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1")}
		for _, name := range []string{"acme", "bare"} {
			p.Call("fra/a1", "_system", fmt.Sprintf(`POST /tenant {"name": %q, "email": "root@%[1]s.example", "passwd": "hay stack"}`, name))
		}
		p.await("fra/a1", "acme/_system", `POST /collection {"name": "sharded", "placement": {"shardBy": "_key", "shards": 2}}`)
		p.Eventually(func() error { return p.Fixture.Owner("fra").MoveToSet(p.Ctx(), "acme", "_system.s1of2", "b", true) })
		for _, fabric := range []string{"_system", "acme/_system"} {
			for _, request := range []string{`POST /collection {"name": "own", "isLocal": true}`, `POST /document/own {"_key": "old"}`,
				"POST /streams/events?global=true", "PUT " + subscription + ` {"type": "shared", "scope": "local"}`,
				`POST /streams/events/messages [{"value": "handled"}, {"value": "parked", "due": 4102444800000}]`} {
				p.Call("fra/a1", fabric, request)
			}
			pulled := p.Call("fra/a1", fabric, "POST "+subscription+"/pull?limit=10")
			p.Call("fra/a1", fabric, fmt.Sprintf(`POST %s/ack {"lease": %s, "ids": [%s]}`, subscription, field(pulled, "lease"), field(field(pulled, "result").Items()[0], "id")))
			p.Call("fra/a1", fabric, `POST /streams/events/messages [{"value": "waiting"}]`)
			p.await("fra/a1", fabric, "GET /streams/events/backlog", `"backlog":2`)
			p.Call("fra/a1", fabric, `POST /collection {"name": "replicated"}`)
			p.await("syd/a1", fabric, "GET /collection/replicated")
		}
		p.await("syd/a1", "bare/_system", "GET /collection")
		p.syncDirectory("before")
		p.Stop("fra/a")

		p.Eventually(func() error {
			plan, err := p.Client("syd/a1", "_system").EvictFromPlanet(p.Context(), client.Eviction{Locations: []string{"fra"}, Set: "a", Replace: true, DryRun: true})
			warnings := map[string]string{}
			for _, f := range plan {
				warnings[f.Tenant+"/"+f.Fabric] = f.Warning
			}
			for fabric, want := range map[string]string{"demo": "back from another set", "acme": "back from another set", "bare": "Only the lost set knows"} {
				if got := warnings[fabric+"/_system"]; err == nil && (!strings.Contains(got, want) || !strings.Contains(got, "from a backup")) {
					t.Errorf("the warning about %s is %q", fabric, got)
				}
			}
			return err
		})
		replaceInFra(p.Planet, "a", false)
		p.await("syd/a1", "_system", "GET /mesh/events?since=0&limit=1000", `bare\" at fra loses its local collections`)
		p.Must(os.RemoveAll(p.Find("fra/a1")[0].Config.Data))
		p.Start("fra/a1")
		for _, fabric := range []string{"_system", "acme/_system"} {
			p.await("fra/a1", fabric, "GET /document/own/old")
			p.await("fra/a1", fabric, "GET /streams/events/backlog", `"backlog":2`, `"shared"`)
			if got := p.Call("fra/a1", fabric, "POST "+subscription+"/pull?limit=10").String(); !strings.Contains(got, "waiting") || strings.Contains(got, "handled") {
				t.Errorf("%s delivers %s", fabric, got)
			}
		}
	})
}

func TestLateSetReturnsNoCollectionThatWasDroppedSince(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/b1", "fra/c1")}
		p.Call("fra/a1", "_system", `POST /collection {"name": "own", "isLocal": true}`)
		p.Call("fra/a1", "_system", `POST /document/own {"_key": "before-the-loss"}`)
		p.syncDirectory("before")
		for _, set := range []string{"fra/b", "fra/c"} {
			erasureShop(p).awaitFiles(set, "before-the-loss", true)
		}
		p.Stop("fra/c")
		p.Stop("fra/a")
		replaceInFra(p.Planet, "a", false)
		p.Must(os.RemoveAll(p.Find("fra/a1")[0].Config.Data))
		p.Start("fra/a1")
		p.await("fra/a1", "_system", "GET /document/own/before-the-loss")
		p.Call("fra/a1", "_system", "DELETE /collection/own")
		p.Call("fra/a1", "_system", `POST /document/before {"_key": "after-the-drop"}`)
		p.Start("fra/c1")
		erasureShop(p).awaitFiles("fra/c", "after-the-drop", true) // the new copy follows the return of the old one's data
		_, err := p.Try("fra/a1", "_system", "GET /collection/own")
		p.WantError(err, "404")
	})
}

func TestEvictedLocationWaitsForItsLateSet(t *testing.T) {
	t.Parallel()
	t.Run("known", func(t *testing.T) { testnet.Run(t, func(t *testing.T) { evictWithLateSet(t, "b") }) })
	t.Run("added during the cut", func(t *testing.T) { testnet.Run(t, func(t *testing.T) { evictWithLateSet(t, "c") }) })
}

// evictWithLateSet evicts a location whose set b returns late. The other locations have only heard of the sets a and known.
func evictWithLateSet(t *testing.T, known string) {
	p := replacePlanet{testplanet.New(t, "syd/a1", "fra/a1", "fra/"+known+"1")}
	p.create("shop", "*", "a")
	p.syncDirectory("before")
	heal := p.Cut("fra", "syd")
	if known != "b" {
		p.Add("fra/b1")
	}
	p.Move("shop", "fra/b")
	p.Call("fra/a1", "shop", `POST /document/c {"_key": "unreplicated"}`)
	(&operated{Planet: p.Planet}).awaitScopes(0, "shop", 0)
	p.Stop("fra/b")
	replaceInFra(p.Planet, "", false)
	heal()
	awaitEnd(p.Planet, "fra/a", "evicted")
	p.Stop("fra")
	waits, seen := context.WithCancel(p.Ctx())
	p.onWarning("fra/a1", "set b may have its unreplicated writes", seen)
	p.Start("fra/a")
	if <-waits.Done(); waits.Err() != context.Canceled {
		t.Fatal("the first set has not waited")
	}
	p.Start("fra")
	p.await("syd/a1", "shop", "GET /document/c/unreplicated")

	// A set that has returned holds up no later join.
	p.Stop("fra/b")
	p.Call("syd/a1", "_system", `POST /database {"name": "later", "options": {"dcList": "*"}}`)
	p.await("fra/a1", "later", "GET /collection")
}
