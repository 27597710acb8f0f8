package catalog_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestConcurrentFirstDeploymentsWithoutEntriesKeepTheirTimers(t *testing.T) {
	t.Parallel()
	for _, order := range [][2]string{{fra, lon}, {lon, fra}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, placements()["placed"], feature.Oldest)
				s.concurrently(true, order[0], order[1], func(string) string { return relay("input", "") })
				s.await(fra, "GET /mesh/events", "first deployment beside version 0.4.0")
				s.deploy(fra, relay("input", "next"))
				s.wantHandled("m-fra", "m-lon", "m-fra-later", "m-lon-later")
			})
		})
	}
	t.Run("calls", func(t *testing.T) {
		testnet.Run(t, func(t *testing.T) {
			s := newShop(t, "", feature.Oldest)
			heal := s.Cut("fra", "lon")
			for _, machine := range []string{lon, fra} {
				s.deploy(machine, reminder)
				s.Call(machine, "shop", `POST /functions/f/call {"id": "m-`+machine[:3]+`"}`)
				s.Pass(time.Second)
			}
			heal()
			s.wantHandled("m-fra", "m-lon")
		})
	})
}

func TestChangeOfADroppedFunctionWithoutEntryRevivesNoTimers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		s.Call(fra, "shop", reminder)
		s.Pass(5 * time.Second)
		s.Call(fra, "shop", `POST /functions/f/call {"id": "m-dropped"}`)
		heal := s.Cut("fra", "lon")
		s.deploy(lon, relay("", "changed"))
		s.Pass(time.Second)
		s.Call(fra, "shop", "DELETE /functions/f")
		s.Call(fra, "shop", reminder)
		s.Call(fra, "shop", `POST /functions/f/call {"id": "m-kept"}`)
		heal()
		s.wantHandled("m-kept")
	})
}

// events returns the events of a location that have a text.
func (s shop) events(machine, text string) (found string) {
	for _, e := range s.Node(machine[:3]).Notable(nil, 10_000) {
		if e.Location == machine[:3] && strings.Contains(e.Text, text) {
			found += e.Text + "\n"
		}
	}
	return found
}

// wantRecoverable follows the advice of the events about a definition, until a reply has its marker.
func (s shop) wantRecoverable(machine, kind, name, marker string) {
	s.Helper()
	events := s.events(machine, fmt.Sprintf("changed the %s %q", kind, name))
	events = regexp.MustCompile(`(GET \S+=)(\w+) or (\w+)`).ReplaceAllString(events, "$1$2 $1$3")
	for _, request := range regexp.MustCompile(`GET /[\w/?=.]+`).FindAllString(events, -1) {
		if reply, _ := s.Try(machine, "shop", request); strings.Contains(reply.String(), marker) {
			return
		}
	}
	s.Errorf("the %s %s is lost at %s, where the events are %q", kind, name, machine, events)
}

// Each name has one way in which lon removes it while fra creates or replaces it.
func TestDefinitionThatARemovalTakesIsReportedAndRecoverable(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		put := func(machine, name, marker string) {
			s.Call(machine, "shop", `PUT /functions/`+name+` {"code": "export default () => '`+name+marker+`'"}`)
			s.Call(machine, "shop", strings.Replace(localPipeline(name+marker), "/f ", "/p"+name+" ", 1))
			s.Call(machine, "shop", `PUT /issuers/`+name+` {"issuer": "`+s.Node("fra").URL()+`/`+name+`", "audience": "`+name+marker+`", "roles": ["read"]}`)
			s.Pass(10 * time.Millisecond)
		}
		remove := func(machine, name string) {
			for _, path := range []string{"/functions/", "/pipelines/p", "/issuers/"} {
				s.Call(machine, "shop", "DELETE "+path+name)
			}
			s.Pass(10 * time.Millisecond)
		}
		markers := map[string]string{"unseen": "-new", "replaced": "-new", "recreated": "-new", "equal": "-old"}
		each := func(do func(name, way, order string)) {
			for way := range markers {
				do(way+"first", way, "first")
				do(way+"last", way, "last")
			}
		}
		each(func(name, way, _ string) {
			if way != "unseen" {
				put(fra, name, "-old")
			}
		})
		s.Settle("shop")
		heal := s.Cut("fra", "lon")
		removeAtLon := func(when string) {
			each(func(name, way, order string) {
				if order == when && way == "unseen" {
					put(lon, name, "-old")
				}
				if order == when {
					remove(lon, name)
				}
			})
		}
		removeAtLon("first")
		each(func(name, way, _ string) {
			if way == "recreated" || way == "equal" {
				remove(fra, name)
			}
			put(fra, name, markers[way])
		})
		removeAtLon("last")
		heal()
		s.Pass(15 * time.Second)
		each(func(name, way, _ string) {
			for kind, stored := range map[string]string{"function": name, "pipeline": "p" + name, "issuer": name} {
				for _, machine := range []string{fra, lon} {
					if reply, _ := s.Try(machine, "shop", "GET /"+kind+"s/"+stored); !strings.Contains(reply.String(), name+markers[way]) {
						s.wantRecoverable(machine, kind, stored, name+markers[way])
					}
				}
			}
		})
	})
}

func TestConflictsOfDefinitionsShowNoSecretsAndOnlyToAdministrators(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		heal := s.Cut("fra", "lon")
		for _, machine := range []string{fra, lon} {
			s.Call(machine, "shop", `PUT /secrets/k {"value": "value of `+machine+`"}`)
		}
		heal()
		s.Settle("shop")
		const request = "GET /conflicts?collection=_functioncode"
		if reply := s.Call(fra, "shop", request).String(); !strings.Contains(reply, `"result":[]`) {
			t.Error(reply)
		}
		ticket, _ := s.Call(fra, "shop", `POST /ticket {"roles": ["read"], "subject": "ana"}`).Get("ticket")
		_, err := s.Try(fra, "shop", request, "Authorization: bearer "+ticket.Str())
		s.WantError(err, "404")
		s.Call(fra, "shop", `PUT /role/blind {"fabric": ["admin"], "operations": {"deny": ["getDeployment"]}}`)
		ticket, _ = s.Call(fra, "shop", `POST /ticket {"roles": ["blind"]}`).Get("ticket")
		_, err = s.Try(fra, "shop", request, "Authorization: bearer "+ticket.Str())
		s.WantError(err, "404")
	})
}

func TestChangesOfDefinitionsBesideTheOlderReleaseWarn(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		s.Add("nyc/a1")
		s.Eventually(func() error {
			_, err := s.Try(fra, "_system", `PUT /database/locations/shop {"locations": ["fra", "lon", "nyc"]}`)
			return err
		})
		s.Await("the event of the copy", func() bool { return s.events("nyc/a1", `"shop": this location has copied`) != "" })
		if found := s.events(lon, "has copied"); found != "" { // the fabric had no definitions then
			t.Error(found)
		}
		issuer := `{"issuer": "` + s.Node("fra").URL() + `", "audience": "a", "roles": ["read"]}`
		for _, request := range []string{"DELETE /functions/earlier", localPipeline(""), "DELETE /pipelines/f", "PUT /issuers/login " + issuer, "DELETE /issuers/login",
			`POST /application/apply {"definition": {"issuers": {"login": ` + issuer + `}}}`,
			`POST /application/apply {"allowDestructive": true, "definition": {"functions": {"g": {"code": "export default () => 1"}}}}`,
			`POST /application/apply {"allowDestructive": true, "definition": {"functions": {}}}`} {
			if reply := s.Call(fra, "shop", request).String(); !strings.Contains(reply, "a location runs 0.4.0, so a concurrent") {
				t.Errorf("%s: %s", request, reply)
			}
		}
	})
}

func TestTimersOfAFunctionThatARemovalTakesAreRevived(t *testing.T) {
	t.Parallel()
	for name, level := range map[string]uint32{"beside 0.4.0": feature.Oldest, "after the upgrade": feature.Current} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, "", feature.Oldest)
				heal := s.Cut("fra", "lon")
				s.await(fra, reminder, "a location runs 0.4.0")
				s.Call(fra, "shop", `POST /functions/f/call {"id": "m-lost"}`)
				s.Pass(time.Second)
				s.deploy(lon, reminder)
				s.Call(lon, "shop", "DELETE /functions/f")
				heal()
				s.wantHandled()
				timersOf := regexp.MustCompile(`"timersOf": \[[\d,]+\]`).FindString(s.events(fra, `the function "f"`))
				for _, location := range []string{"fra", "lon"} {
					if level == feature.Current {
						s.Stop(location)
						s.Fixture.SetFeatureLevel(&s.Find(location)[0].Config, level)
						s.Start(location)
						s.Pass(10 * time.Second)
					}
				}
				version, _ := s.Call(fra, "shop", reminder).At([]string{"result", "version"})
				s.Call(fra, "shop", `POST /functions/f/call {"id": "m-new"}`)
				s.wantHandled("m-new")
				s.Call(fra, "shop", `POST /functions/f/rollback {"version": `+version.String()+`, `+timersOf+`}`)
				s.wantHandled("m-lost", "m-new")
			})
		})
	}
}

// No write conflicts with these changes.
func TestTriggerThatIsAddedAgainBesideTheOlderReleaseIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		s.Call(fra, "shop", echo("input"))
		for _, removal := range []string{echo(""), "DELETE /functions/f"} {
			s.Pass(10 * time.Second)
			before := s.events(lon, "handled twice")
			heal := s.Cut("fra", "lon")
			s.deploy(fra, removal)
			s.deploy(fra, echo("input"))
			heal()
			s.Await("the event", func() bool { return s.events(lon, "handled twice") != before })
		}
	})
}
