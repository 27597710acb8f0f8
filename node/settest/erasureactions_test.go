package settest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// actionShop is a shop whose actions can call a receiver. That holds each request for /pause/NAME until the test resumes it.
type actionShop struct {
	erasureShop
	receiver *httptest.Server
	paths    *sync.Map // those that it has got
	pauses   *sync.Map // the channel of each paused path
}

// newActionShop starts some machines. members is the JSON list of the locations of the region eu.
func newActionShop(t *testing.T, members string, machines ...string) actionShop {
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
	for _, name := range machines {
		p.Add(name)
	}
	s := actionShop{erasureShop: erasureShop{p}, paths: new(sync.Map), pauses: new(sync.Map)}
	s.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
	s.await(`POST /regions {"name": "eu", "outside": "forward", "locations": ` + members + `}`)
	s.await(`POST /collection {"name": "people", "placement": {"by": "region"}}`)
	s.receiver = testnet.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.paths.Store(r.URL.Path, nil)
		if name, pauses := strings.CutPrefix(r.URL.Path, "/pause/"); pauses {
			select {
			case <-s.pause(name):
			case <-t.Context().Done():
			}
		}
	}))
	t.Cleanup(s.receiver.Close)
	return s
}

func (s actionShop) pause(name string) chan struct{} {
	resumed, _ := s.pauses.LoadOrStore(name, make(chan struct{}))
	return resumed.(chan struct{})
}

func (s actionShop) awaitPath(path string) {
	s.Helper()
	s.Eventually(func() error {
		if _, found := s.paths.Load(path); !found {
			return fmt.Errorf("the receiver has not got %s", path)
		}
		return nil
	})
}

// deploy deploys an action, in whose code url is the address of the receiver.
func (s actionShop) deploy(name, options, code string) {
	s.Helper()
	s.await(fmt.Sprintf(`PUT /functions/%s {"action": true, "hosts": [%q], %s "code": %q}`, name, s.receiver.Listener.Addr(), options,
		"const url = '"+s.receiver.URL+"'; export default async (a, db) => { "+code+" }"))
}

// lateRequest reads a person, pauses, and then queues a request with what it has read. No search of its text finds that.
const lateRequest = `const {mail} = await db.get('people', a.key); if (!a.pause) return; await fetch(url + '/pause/' + a.pause); ` +
	`await db['req' + 'uest'](url + '/' + mail)`

// startCall calls the action slow for the person eu:NAME, and returns when it has paused. finish lets it end.
func (s actionShop) startCall(machine, name string, headers ...string) (finish func()) {
	s.Helper()
	call := `POST /functions/slow/call {"key": "eu:` + name + `"`
	s.Eventually(func() error { _, err := s.Try(machine, "shop", call+"}", headers...); return err })
	ended := make(chan error, 1)
	go func() {
		_, err := s.Try(machine, "shop", call+`, "pause": "`+name+`"}`, headers...)
		ended <- err
	}()
	s.awaitPath("/pause/" + name)
	return func() {
		s.Helper()
		close(s.pause(name))
		s.Must(<-ended)
	}
}

const waitsForSlow = "function slow: a call of this action"

func TestReceiptCoversTheLateRequestOfAnAction(t *testing.T) {
	t.Parallel()
	for name, members := range map[string]string{"outsider": `["fra"]`, "member": `["fra", "syd"]`} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newActionShop(t, members, "fra/a1", "syd/a1")
				s.insert("in-action")
				s.insert("bystander")
				s.deploy("slow", "", lateRequest)
				finish := s.startCall("syd/a1", "in-action")
				s.await(erasureOf("eu:in-action"), `"complete":false`, waitsForSlow+" at syd")
				if name == "outsider" { // the only member has noted the running calls, so a later one holds nothing up
					s.startCall("fra/a1", "bystander")
				}
				finish()
				s.awaitPath("/in-action@example.org")
				s.erase("in-action")
			})
		})
	}
}

func TestReceiptWaitsForAnActionInAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1", "fra/b1")
		s.Move("shop.eu", "fra/b")
		s.insert("in-action")
		s.deploy("slow", "", lateRequest)
		finish := s.startCall("fra/a1", "in-action", "Selvedge-Region: eu")
		s.await(erasureOf("eu:in-action"), `"complete":false`, waitsForSlow)
		finish()
		s.await(erasureOf("eu:in-action"), `"complete":true`)
	})
}

// Another shard can show a subject's messages after its home has asked for the running calls, so it has to ask too.
func TestPurgeOfAnAliasWaitsForAnAction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1")
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "team", "shards": 2}}`)
		s.await(`POST /streams/chat?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
		s.insert("in-action")
		s.deploy("slow", "", lateRequest)
		finish := s.startCall("fra/a1", "in-action")
		s.Eventually(func() error {
			var receipt struct{ Result subject.Receipt }
			reply := s.await(erasureInShard("s1of2:ana")).String()
			s.Must(json.Unmarshal([]byte(reply), &receipt))
			if parts := receipt.Result.Regions; len(parts) != 2 || !strings.Contains(parts[1].Problem, waitsForSlow) {
				return fmt.Errorf("the receipt is %s", reply)
			}
			return nil
		})
		finish()
		s.await(erasureInShard("s1of2:ana"), `"complete":true`)
	})
}

func TestReceiptWaitsForTheCallOfADroppedAction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1")
		s.insert("in-action")
		s.deploy("slow", "", `await db.get('people', a.key); if (a.pause) await fetch(url + '/pause/' + a.pause)`)
		finish := s.startCall("fra/a1", "in-action")
		s.await("DELETE /functions/slow")
		s.await(erasureOf("eu:in-action"), `"complete":false`, waitsForSlow)
		finish()
		s.erase("in-action")
	})
}

func TestReceiptDoesNotWaitForAnActionThatIsNotRunning(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1")
		s.insert("not-in-action")
		s.deploy("slow", "", `await db.request(url)`)
		s.erase("not-in-action")
	})
}

func TestReceiptOfAFabricWithActionsNamesALocationThatIsDown(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1", "syd/a1")
		s.deploy("slow", "", lateRequest)
		s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /functions", "slow") })
		s.Stop("syd")
		s.await(erasureOf("eu:ana"), `"complete":false`, "bring syd back, or evict it")
		s.Eventually(func() error {
			_, err := s.Client("fra/a1", "_system").EvictFromPlanet(s.Context(), client.Eviction{Locations: []string{"syd"}})
			return err
		})
		s.await(erasureOf("eu:ana"), `"complete":true`, `"evicted":["syd"]`)
	})
}

func TestTriggeredActionGetsNoMessageThatWasErasedWhileItWaited(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1")
		s.await(`POST /streams/chat?global=true {"placement": {"by": "_key"}}`)
		s.deploy("slow", `"stream": "chat",`, `await fetch(url + a.value)`)
		s.await(`POST /streams/chat/messages [{"key": "eu:bob", "value": "/first"}, {"key": "eu:bob", "value": "/pause/bob"}, ` +
			`{"key": "eu:ana", "value": "/erased"}, {"key": "eu:bob", "value": "/last"}]`)
		s.awaitPath("/pause/bob")
		s.await(erasureOf("eu:ana"), `"complete":false`, waitsForSlow)
		close(s.pause("bob"))
		s.awaitPath("/last")
		if _, found := s.paths.Load("/erased"); found {
			t.Error("a call has begun with the erased message")
		}
	})
}

func TestReceiptWaitsForTheUpgradeOfAFabricWithActions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s, upgrade := newOlderShop(t)
		s.Eventually(func() error {
			f, err := s.Fixture.Owner("fra").Fabric(tenant, "shop")
			if err == nil && f.FeatureLevel() == 0 {
				err = errors.New("the feature level is not known yet")
			}
			return err
		})
		s.insert("in-older")
		s.await(`PUT /functions/relay {"action": true, "hosts": ["127.0.0.1:1"], "code": "export default () => 1"}`)
		s.await(erasureOf("eu:in-older"), `"complete":false`, "finish the upgrade")
		upgrade()
		s.erase("in-older")
	})
}

// Nothing records which outsiders have read a scope, or still have its rows in a live query.
func TestReceiptNamesAnEvictedOutsider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		ana := field(s.await(`POST /document/users {"_key": "ana"}`), "_key").Str()
		s.insert("read-at-syd")
		s.Add("syd/a1") // after the shards, so that it gets none
		s.Eventually(func() error {
			return s.Fixture.Owner("fra").SetFabricLocations(s.Ctx(), tenant, "shop", []string{"fra", "syd"}, false)
		})
		s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /document/users/"+ana, "ana") })
		s.Must(replyHas(s.Planet, "syd/a1", "shop", "GET /document/people/eu:read-at-syd", "example.org"))
		if receipt := s.await(erasureInShard(keyInShard(ana[:5], "first")), `"complete":true`).String(); strings.Contains(receipt, "syd") {
			t.Errorf("syd is an outsider and has not left, but the receipt is %s", receipt)
		}
		s.Stop("syd")
		s.Eventually(func() error {
			_, err := s.Client("fra/a1", "_system").EvictFromPlanet(s.Context(), client.Eviction{Locations: []string{"syd"}})
			return err
		})
		s.await(erasureInShard(ana), `"complete":true`, `"evicted":["syd"]`)
		s.await(erasureOf("eu:read-at-syd"), `"complete":true`, `"evicted":["syd"]`)
	})
}
