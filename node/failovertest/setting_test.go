package failovertest_test

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// settingShop is a planet whose locations all have the fabric shop. The first is its anchor.
type settingShop struct{ *testplanet.Planet }

func settingNewShop(t *testing.T, machines ...string) settingShop {
	p := settingShop{testplanet.NewConnected(t, machines...)}
	p.create()
	return p
}

func (p settingShop) create() {
	p.Helper()
	p.Call("fra", "_system", `POST /database {"name": "shop"}`)
	p.Await("all locations have joined", func() bool { return len(p.Fabric("fra", "shop").Status().Members.Remaining()) == len(p.Locations()) })
	p.Settle("_system", "shop")
}

func (p settingShop) set(after time.Duration) (warnings string) {
	p.Helper()
	list, err := p.Client("fra", "shop").SetFailover(p.Ctx(), after)
	p.Must(err)
	return strings.Join(list, "; ")
}

// want waits until the status at a location, with one line for each scope, has all the parts.
func (p settingShop) want(location string, parts ...string) (scopes []client.Failover) {
	p.Helper()
	c := p.Client(location, "shop")
	p.Eventually(func() (err error) {
		if scopes, err = c.Failover(p.Ctx()); err != nil {
			return err
		}
		var text string
		for _, s := range scopes {
			text += fmt.Sprintf("shop.%s %s %d (%s) absent %v blocked (%s)\n", s.Region, s.State, s.AfterMs, s.Reason, s.Absent, s.Blocked)
		}
		return settingHas(text, parts...)
	})
	return scopes
}

func settingHas(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is not in %s", part, text)
		}
	}
	return nil
}

// wantReply waits until the reply to a request has all the parts.
func (p settingShop) wantReply(location, request string, parts ...string) {
	p.Helper()
	p.Eventually(func() error { return settingHas(p.Call(location, "shop", request).String(), parts...) })
}

// wantPage is wantReply for a path outside the API.
func (p settingShop) wantPage(location, path string, parts ...string) {
	p.Helper()
	p.Eventually(func() error {
		request, err := http.NewRequestWithContext(p.Ctx(), http.MethodGet, p.URL(location)+path, nil)
		p.Must(err)
		request.Header.Set("Authorization", "apikey "+testplanet.Key)
		reply, err := http.DefaultClient.Do(request)
		p.Must(err)
		defer reply.Body.Close()
		text, err := io.ReadAll(reply.Body)
		p.Must(err)
		return settingHas(string(text), parts...)
	})
}

// administrator returns the header of a key that may do everything in shop, but is not root.
func (p settingShop) administrator() string {
	p.Helper()
	p.Call("fra", "shop", `PUT /role/deployer {"fabric": ["read", "write", "admin"]}`)
	key, _ := p.Call("fra", "shop", `POST /key {"keyid": "deployer", "roles": ["deployer"]}`).Get("key")
	return "Authorization: apikey " + key.Str()
}

func TestSettingGoesOnChangesAndGoesOff(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd", "tok")
		p.want("syd", "shop. off 0 ()")
		if _, err := p.Client("syd", "shop").SetFailover(p.Ctx(), time.Minute); err != nil { // not at the anchor
			t.Fatal(err)
		}
		s := p.want("tok", "shop. on 60000 () absent [] blocked ()")[0]
		if s.Anchor != "fra" || len(s.Members) != 3 || !slices.Equal(slices.Sorted(slices.Values(s.Members[0].Deputies)), []string{"syd", "tok"}) {
			t.Errorf("the status is %+v", s)
		}
		p.wantReply("tok", "GET /mesh", `"state":"on"`, `"afterMs":60000`)
		p.wantPage("tok", "/metrics", `selvedge_failover_armed{fabric="shop"} 1`)
		p.wantReply("fra", "GET /mesh/events", "after 1m of silence")
		p.Eventually(func() error { return settingHas(p.Call("syd", "_system", "GET /audit").String(), "setFailover") })
		p.Failover(30*time.Second, "shop")
		p.want("syd", "shop. on 30000 ()")
		p.set(0)
		p.want("tok", "shop. off 0 ()")
		p.wantReply("fra", "GET /mesh/events", "failover is off")
	})
}

func TestSettingIsNotInheritedByANewFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra")
		p.set(time.Minute)
		p.Call("fra", "_system", "DELETE /database/shop")
		p.create()
		p.want("fra", "shop. off 0 ()")
	})
}

func TestSettingCoversRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "lon", "syd", "tok")
		p.Call("fra", "shop", `POST /regions {"name": "far", "locations": ["lon", "syd", "tok"]}`)
		p.Call("fra", "shop", `POST /regions {"name": "eu", "locations": ["fra", "lon"]}`)
		p.set(time.Minute)
		p.want("fra", "shop. on 60000 ()", "shop.far on 60000 ()", "shop.eu waiting 60000 (it needs 3 locations, and has 2)")
		p.Call("fra", "shop", `POST /regions {"name": "later", "locations": ["fra", "lon", "syd"]}`)
		p.want("tok", "shop.later on 60000 ()")
		p.set(0)
		p.want("fra", "shop. off 0 ()", "shop.far off 0 ()", "shop.later off 0 ()")
	})
}

func TestSettingNeedsThreeLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd")
		p.Must(settingHas(p.set(time.Minute), "no effect"))
		p.want("syd", "shop. waiting 60000 (it needs 3 locations, and has 2)")
		p.Add("tok")
		p.Call("fra", "shop", `PUT /database/locations {"locations": ["fra", "syd", "tok"]}`)
		p.want("syd", "shop. on 60000 ()")
		p.Call("fra", "shop", `PUT /database/locations {"locations": ["fra", "syd"]}`)
		p.want("syd", "shop. waiting 60000 (it needs 3 locations, and has 2)")
		if _, members := p.Fabric("syd", "shop").Membership(); members.Failover().On() {
			t.Error("two members wait for deputies")
		}
	})
}

func TestSettingIsRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra")
		for body, text := range map[string]string{`{"afterMs": 29999}`: "from 30s to 1h", `{"afterMs": 3600001}`: "from 30s to 1h", `{"afterMs": -1}`: "afterMs", `{"after": "1m"}`: "afterMs is missing"} {
			_, err := p.Try("fra", "shop", "PUT /database/failover "+body)
			p.WantError(err, "400", text)
		}
		_, err := p.Try("fra", "_system", `PUT /database/failover {"afterMs": 60000}`)
		p.WantError(err, "400", "_system has no failover")
		administrator := p.administrator()
		_, err = p.Try("fra", "shop", `PUT /database/failover {"afterMs": 60000}`, administrator)
		p.WantError(err, "403")
		p.Call("fra", "shop", "GET /database/failover", administrator)
		p.want("fra", "shop. off 0 ()")
	})
}

func TestSettingNeedsUpgradedLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingShop{testplanet.New(t)}
		for _, name := range []string{"fra", "syd", "tok"} {
			p.Define(name)
			p.SetLevel(name, feature.Oldest)
			p.Start(name)
		}
		upgrade := func(name string) {
			p.SetLevel(name, feature.Current)
			p.Restart(name)
		}
		upgrade("fra")
		upgrade("syd")
		p.AwaitContact()
		p.create()
		_, err := p.Try("fra", "shop", `PUT /database/failover {"afterMs": 60000}`)
		p.WantError(err, "upgrade-needed")
		upgrade("tok")
		p.Failover(time.Minute, "shop")
	})
}

func TestSettingShowsWhatBlocks(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd", "tok")
		p.Failover(30*time.Second, "shop")
		p.Stop("fra")
		p.Pass(15 * time.Second)
		if fra := p.want("syd", "absent [fra] blocked (the anchor fra is away")[0].Members[0]; fra.State != "away" || fra.SilentMs < 15000 {
			t.Errorf("fra is %+v", fra)
		}
		p.wantPage("syd", "/metrics", `selvedge_failover_blocked{fabric="shop"} 1`, `selvedge_failover_members_away{fabric="shop"} 1`)
		p.Stop("tok")
		p.Pass(15 * time.Second)
		p.want("syd", "absent [fra tok] blocked (at least half")
		p.wantPage("syd", "/health/ready", "none of its deputies")
	})
}

func TestSettingShowsAMemberThatIsAwayWithItsDeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "lon", "nyc", "syd", "tok")
		p.Failover(30*time.Second, "shop")
		lon := p.want("fra")[0].Members[1]
		deputy := slices.DeleteFunc(lon.Deputies, func(name string) bool { return name == "fra" })[0]
		p.Stop("lon")
		p.Stop(deputy)
		p.Pass(15 * time.Second)
		p.want("fra", "is away together with its deputy")
	})
}

func TestSettingShowsAnAutomaticEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd", "tok")
		p.Failover(30*time.Second, "shop")
		p.Stop("tok")
		p.Pass(30 * time.Second)
		p.wantReply("syd", "GET /database/failover", `"state":"evicted"`)
		p.wantReply("fra", "GET /mesh/events", "tok was silent, and is evicted")
		p.wantPage("fra", "/metrics", `selvedge_failover_evictions_total{fabric="shop"} 1`)
		p.Failover(time.Minute, "shop") // two members are enough for a new duration
		p.want("syd", "shop. on 60000 () absent [tok] blocked ()")

		p.Start("tok")
		p.want("fra", "absent [] blocked ()")
		p.Settle("shop")
		p.Stop("tok")
		p.Pass(time.Minute)
		p.wantReply("syd", "GET /database/failover", `"rejoinAt"`)
		if tok := p.want("syd")[0].Members[2]; !tok.RejoinAt.After(time.Now()) {
			t.Errorf("after its second failure, tok is %+v", tok)
		}
	})
}

func TestSettingReachesOtherMachinesAndSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra/a1", "fra/a2", "fra/b1", "syd", "tok")
		follower := "a1"
		if p.Owner("fra/a") == "fra/a1" {
			follower = "a2"
		}
		p.Eventually(func() error {
			_, err := p.Try("fra", "_system", `POST /machines/`+follower+`/fabrics {"fabric": "shop"}`)
			return err
		})
		p.Failover(time.Minute, "shop")
		p.Move("shop", "fra/b")
		p.Await("the move has ended", func() bool { return p.SetOf("fra", "shop") == "b" })
		p.set(2 * time.Minute)
		p.want("syd", "shop. on 120000 ()")
		p.want("fra", "shop. on 120000 ()")
	})
}

func TestSettingRestsAfterARestoreAlone(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd", "tok")
		p.Call("fra", "shop", `POST /collection {"name": "seats", "invariants": {"unique": [["number"]]}}`)
		p.Failover(time.Minute, "shop")
		r := node.Restorer{Backup: filepath.Join(t.TempDir(), "backup"), Data: t.TempDir(), Alone: true, Encryption: p.Machine("fra").Config.Encryption}
		p.Must(p.Client("fra", "_system").Backup(p.Ctx(), r.Backup))
		p.Stop("")
		_, err := r.Run(p.Ctx())
		p.Must(err)
		p.Machine("fra").Config.Data = r.Data
		p.Start("fra")
		p.want("fra", "shop. waiting 60000 (it needs 3", "absent [] blocked ()")
		p.Eventually(func() error {
			_, err := p.Try("fra", "shop", `POST /document/seats {"number": 1}`)
			return err
		})
	})
}

func TestSettingInADefinition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra", "syd", "tok")
		const diff, apply = `POST /application/diff {"definition": %s}`, `POST /application/apply {"definition": %s}`
		const on = `{"failover": "60s"}`
		p.wantReply("fra", fmt.Sprintf(diff, `{"failover": "5s"}`), `"path":["failover"]`, "from 30s to 1h")
		p.wantReply("fra", fmt.Sprintf(diff, on), `"kind":"failover"`, `"name":"1m"`, `"problems":[]`)
		p.Must(settingHas(p.Call("fra", "_system", fmt.Sprintf(diff, on)).String(), `"changes":[]`, "_system has none"))
		administrator := p.administrator()
		_, err := p.Try("fra", "shop", fmt.Sprintf(apply, on), administrator)
		p.WantError(err, "403", "only the user root")
		p.want("fra", "shop. off 0 ()")

		p.Call("fra", "shop", fmt.Sprintf(apply, on))
		p.want("syd", "shop. on 60000 ()")
		p.Call("fra", "shop", fmt.Sprintf(apply, on), administrator) // no change needs no right
		p.wantReply("fra", "GET /application/definition", `"failover":"1m"`)
		p.set(2 * time.Minute)
		p.wantReply("fra", "GET /application", `"kind":"failover"`)
		p.Call("fra", "shop", fmt.Sprintf(apply, `{"collections": {"a": {}}}`))
		p.Must(settingHas(p.Call("fra", "shop", `POST /application/apply {"rollback": 1}`, administrator).String(), "does not change the failover"))
		p.want("fra", "shop. on 120000 ()")
		p.Call("fra", "shop", fmt.Sprintf(apply, `{"collections": {"a": {}}, "failover": "off"}`))
		p.want("syd", "shop. off 0 ()")
	})
}

func TestSettingInADefinitionWarnsOfTooFewLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := settingNewShop(t, "fra")
		const definition = ` {"definition": {"failover": "1m"}}`
		p.Must(settingHas(p.Call("fra", "shop", "POST /application/diff"+definition, p.administrator()).String(), `"changes":[]`, "failover is not set"))
		p.Call("fra", "shop", "POST /application/apply"+definition)
		p.wantReply("fra", "POST /application/diff"+definition, `"changes":[]`, "failover has no effect yet")
		p.want("fra", "shop. waiting 60000")
	})
}
