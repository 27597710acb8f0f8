package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// echo publishes the id of each message of a stream.
func echo(stream string) string {
	return `PUT /functions/f {"stream": "` + stream + `", "dropBacklog": true, "code": "export default (e, db) => void db.publish('out', e.value, {key: 'eu:' + e.value.id})"}`
}

// wantSubscriptions checks that the obsolete subscriptions of f are gone.
func (s shop) wantSubscriptions(location, fabricName string, want int) {
	s.Helper()
	s.Eventually(func() error {
		all, err := compute.Env{Fabric: s.Fabric(location, fabricName)}.StoredSubscriptions(trigger.Subscription("f", ""))
		if err == nil && len(all) != want {
			err = fmt.Errorf("%s has the subscriptions %v, want %d", location, all, want)
		}
		return err
	})
}

func TestDropSparesAFunctionThatItHasNotSeen(t *testing.T) {
	t.Parallel()
	dropped := strings.Replace(reminder, "db.publish('out', e.value)", "db.publish('out', {id: 'm-dropped-code'})", 1)
	for name, again := range map[string]bool{"drop": false, "drop and deployment": true} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, "", feature.Current)
				heal := s.Cut("fra", "lon")
				s.deploy(fra, reminder)
				s.Call(fra, "shop", `POST /functions/f/call {"id": "m-fra"}`)
				s.Pass(time.Millisecond)
				s.deploy(lon, dropped)
				s.Call(lon, "shop", `POST /functions/f/call {"id": "m-dropped"}`)
				s.Call(lon, "shop", "DELETE /functions/f")
				want := []string{"m-fra"}
				if again {
					s.deploy(lon, reminder)
					s.Call(lon, "shop", `POST /functions/f/call {"id": "m-lon"}`)
					want = append(want, "m-lon")
				}
				heal()
				s.wantHandled(want...)
				s.Call(lon, "shop", "DELETE /functions/f")
				if s.Pass(5 * time.Second); s.keys("_functions") != ":f" {
					t.Errorf("a drop that has seen all leaves %s", s.keys("_functions"))
				}
			})
		})
	}
}

func TestConcurrentFirstDeploymentsShareTimersAndVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		heal, ids := s.Cut("fra", "lon"), map[string]string{}
		for _, machine := range []string{fra, lon} {
			s.deploy(machine, strings.NewReplacer("timers.after(20000, e)", "e.cancel ? timers.cancel(e.cancel) : e.id ? timers.after(40000, e) : 'code of "+machine+"'").Replace(reminder))
			ids[machine] = s.Call(machine, "shop", `POST /functions/f/call {"id": "m-cancelled"}`).String()
			s.Pass(time.Millisecond)
		}
		heal()
		s.await(fra, "POST /functions/f/call {}", "code of lon")
		for _, id := range ids {
			s.await(fra, `POST /functions/f/call {"cancel": `+id+`}`, "true")
		}
		s.await(fra, "GET /mesh/events", `changed the function \"f\"`)
		s.Call(fra, "shop", "POST /functions/f/rollback {}")
		s.await(lon, "POST /functions/f/call {}", "code of fra")
		s.wantHandled()
	})
}

func TestTriggerThatIsAddedAgainInACutHandlesEverythingOnce(t *testing.T) {
	t.Parallel()
	kinds := placements()
	kinds["local"], kinds["dropped"] = "", ""
	delete(kinds, "sharded")
	for name, placement := range kinds {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, placement, feature.Current)
				input, removal := "input", echo("")
				if name == "local" {
					input = "near"
					s.await(fra, "POST /streams/near {}", "")
					s.await(lon, "GET /streams/near", "")
				} else if name == "dropped" {
					removal = "DELETE /functions/f"
				}
				publish := func(machine, id string) {
					s.Call(machine, "shop", fmt.Sprintf(`POST /streams/%s/messages [{"key": "eu:%s", "value": {"id": %[2]q}}]`, input, id))
					s.Pass(2 * time.Second)
				}
				s.Call(fra, "shop", echo(input))
				s.Pass(10 * time.Second)
				publish(lon, "m-before")
				heal := s.Cut("fra", "lon")
				s.deploy(fra, removal)
				s.deploy(fra, echo(input))
				publish(fra, "m-fra")
				publish(lon, "m-lon")
				heal()
				publish(lon, "m-after")
				s.wantHandled("m-before", "m-fra", "m-lon", "m-after")
				if name == "placed" {
					s.Pass(time.Minute)
					s.wantSubscriptions("lon", "shop.eu", 1)
				} else {
					s.wantSubscriptions("lon", "shop", 1)
				}
			})
		})
	}
}

// The location that can create the subscription deploys last.
func TestTriggerHandlesTheMessagesBetweenTwoFirstDeployments(t *testing.T) {
	t.Parallel()
	for name, placement := range placements() {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, placement, feature.Current)
				s.publish(fra, "m-too-early")
				s.Pass(2 * time.Second)
				heal := s.Cut("fra", "lon")
				s.deploy(lon, echo("input"))
				s.Pass(time.Second)
				s.publish(fra, "m-between")
				s.Pass(time.Second)
				s.deploy(fra, echo("input"))
				s.publish(fra, "m-fra")
				if s.Pass(5 * time.Second); name == "sharded" { // the subscription of a dropped function starts too late as well
					s.Call(fra, "shop", "DELETE /functions/f")
				}
				heal()
				s.wantHandled("m-between", "m-fra")
			})
		})
	}
}

// The action finishes in the region at once, but its message waits for a second copy of the write until the locations meet.
func TestActionIsNotRepeatedUnderAnotherIncarnation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, placements()["placed"], feature.Current)
		s.await(fra, "POST /streams/near {}", "")
		s.await(lon, "GET /streams/near", "")
		action := strings.Replace(echo("near"), `"dropBacklog"`, `"action": true, "dropBacklog"`, 1)
		heal := s.Cut("fra", "lon")
		s.deploy(fra, action)
		s.Call(fra, "shop", `POST /streams/near/messages [{"value": {"id": "m-fra"}}]`)
		s.Pass(5 * time.Second)
		s.deploy(lon, action)
		s.deploy(lon, "DELETE /functions/f")
		s.deploy(lon, action)
		heal()
		s.wantHandled("m-fra")
	})
}
