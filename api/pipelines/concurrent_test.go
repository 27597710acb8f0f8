package pipelines_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

func TestMain(m *testing.M) { testnet.Main(m) }

const (
	fra, lon = "fra/a1", "lon/a1"
	placed   = `"placement": {"by": "_key"}`
	drop     = "DELETE /pipelines/p"
	resume   = `PUT /pipelines/p {"active": true}`
)

// shop is a fabric at two locations, with the streams "input" and "out".
type shop struct{ *testplanet.Planet }

func newShop(t *testing.T, placement string, level uint32) shop {
	s := shop{testplanet.New(t)}
	s.Configure = func(c *node.Config) {
		s.Fixture.SetFeatureLevel(c, level)
		c.Functions.Networks = []string{"127.0.0.0/8"}
	}
	s.Add(fra, lon)
	s.Call(fra, "_system", `POST /database {"name": "shop"}`)
	s.await(lon, "GET /collection")
	if placement != "" {
		s.await(fra, `POST /regions {"name": "eu", "locations": ["fra", "lon"], "outside": "forward"}`)
	}
	s.await(fra, `POST /streams/input?global=true {`+placement+`}`)
	s.await(fra, `POST /streams/out?global=true {`+placement+`}`)
	s.Pass(15 * time.Second)
	return s
}

func (s shop) await(machine, request string) {
	s.Helper()
	s.Eventually(func() error { return s.try(machine, request) })
}

func (s shop) try(machine, request string) error {
	_, err := s.Try(machine, "shop", request)
	return err
}

func (s shop) publish(machine, id string) {
	s.Helper()
	if err := s.try(machine, fmt.Sprintf(`POST /streams/input/messages [{"key": "eu:%s", "value": {"id": %[1]q}}]`, id)); err != nil {
		s.Error(err)
	}
}

// wantOnce checks that the stream "out" gets each id exactly once.
func (s shop) wantOnce(ids ...string) {
	s.Helper()
	s.Pass(time.Minute)
	reply := s.Call(fra, "shop", "GET /streams/out/messages?after=earliest").String()
	for _, id := range ids {
		if n := strings.Count(reply, `"id":"`+id+`"`); n != 1 {
			s.Errorf("%s was handled %d times", id, n)
		}
	}
}

func (s shop) isReported(machine string) bool {
	s.Helper()
	return strings.Contains(s.Call(machine, "shop", "GET /pipelines/p").String(), "skipped or handled twice")
}

func deployment(program string) string { return fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, program) }

func copyProgram(placement string) string {
	return deployment("@App:placement('" + placement + "') CREATE STREAM input (id STRING); INSERT INTO out SELECT id FROM input;")
}

func localProgram(placement string) string {
	return deployment("@App:placement('" + placement + "') CREATE STREAM input (id STRING); CREATE TABLE LOCAL seen (id STRING); INSERT INTO seen SELECT id FROM input;")
}

// race sends two deployments over a slow link, the second before the first can have arrived. The first location publishes a message
// as soon as it has answered, and again when both have.
func (s shop) race(first, second, firstRequest, secondRequest string) (refusals []error) {
	defer s.Delay("fra", "lon", time.Second)()
	var both sync.WaitGroup
	errs := make([]error, 2)
	both.Go(func() {
		if errs[0] = s.try(first, firstRequest); errs[0] == nil {
			s.publish(first, "early")
		}
	})
	s.Pass(300 * time.Millisecond)
	errs[1] = s.try(second, secondRequest)
	both.Wait()
	s.publish(first, "late")
	s.Pass(10 * time.Second)
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

func TestSecondOfTwoFirstDeploymentsCannotChangeThePlacement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ placement, first, second string }{
		"everywhere first":  {"", localProgram("everywhere"), localProgram("one")},
		"everywhere second": {"", localProgram("one"), localProgram("everywhere")},
		"in regions":        {placed, copyProgram("key"), copyProgram("one")},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, c.placement, feature.Current)
				if refusals := s.race(fra, lon, c.first, c.second); len(refusals) != 1 || !strings.Contains(refusals[0].Error(), "cannot change to") {
					t.Errorf("the refusals are %v", refusals)
				}
				if c.placement != "" {
					s.wantOnce("early", "late")
				} else if got := s.Query(fra, "shop", "FOR s IN seen SORT s.id RETURN s.id"); got != `["early","late"]` {
					t.Errorf("fra has %s", got)
				}
			})
		})
	}
}

// fra creates the subscriptions of the region.
func TestConcurrentFirstDeploymentsInRegionsHandleEachMessageOnce(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{feature.Current, feature.Oldest} {
		for _, at := range [][2]string{{fra, lon}, {lon, fra}} {
			t.Run(fmt.Sprint(level, at), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					s := newShop(t, placed, level)
					if refusals := s.race(at[0], at[1], copyProgram("origin"), copyProgram("origin")); len(refusals) > 0 {
						t.Error(refusals)
					}
					if s.wantOnce("early", "late"); s.isReported(fra) {
						t.Error("the status reports a collision")
					}
				})
			})
		}
	}
}

func TestSecondOfTwoFirstDeploymentsKeepsTheStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		s.Call(fra, "shop", strings.Replace(copyProgram("one"), "/p ", "/earlier ", 1)) // the first pipeline of a fabric waits for all locations
		defer s.Delay("fra", "lon", time.Second)()
		s.Call(fra, "shop", localProgram("everywhere"))
		s.Pass(10 * time.Millisecond)
		s.publish(lon, "between")
		s.Call(lon, "shop", localProgram("everywhere"))
		s.Pass(10 * time.Second)
		for _, machine := range []string{fra, lon} {
			if got := s.Query(machine, "shop", "FOR s IN seen RETURN s.id"); got != `["between"]` {
				t.Errorf("%s has %s", machine, got)
			}
		}
		turn, _, err := s.Fabric("fra", "shop").Get(s.Ctx(), "_slices", "p:p")
		if err != nil || !strings.HasPrefix(string(turn.Text), `{"turn":"`) {
			t.Errorf("the stored turn is %s: %v", turn.Text, err)
		}
	})
}

func TestFirstDeploymentsInAPartitionAreReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		placement, atFra, atLon string
		level                   uint32
	}{
		"everywhere":   {"", localProgram("one"), localProgram("everywhere"), feature.Current},
		"in regions":   {placed, copyProgram("origin"), copyProgram("origin"), feature.Current},
		"beside 0.4.0": {placed, copyProgram("origin"), copyProgram("origin"), feature.Oldest},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, c.placement, c.level)
				heal := s.Cut("fra", "lon")
				s.Call(fra, "shop", c.atFra)
				s.Pass(time.Second)
				s.Call(lon, "shop", c.atLon)
				heal()
				s.Pass(15 * time.Second)
				for _, location := range []string{"fra", "lon"} {
					if events := fmt.Sprint(s.Node(location).Notable(nil, 1000)); !strings.Contains(events, "skipped or handled twice") || !s.isReported(location) {
						t.Errorf("the status at %s reports it: %t; the events are %s", location, s.isReported(location), events)
					}
				}
				if s.Call(lon, "shop", c.atLon); s.isReported(lon) {
					t.Error("a deployment has not cleared the warning")
				}
			})
		})
	}
}

// twoInputs reads the stream "second" as well.
func twoInputs() string {
	return deployment("CREATE STREAM input (id STRING); CREATE STREAM second (id STRING); INSERT INTO out SELECT id FROM input; INSERT INTO out SELECT id FROM second;")
}

func TestInputThatBothSidesOfAPartitionAddIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		s.Call(fra, "shop", "POST /streams/second?global=true {}")
		s.Call(fra, "shop", deployment("CREATE STREAM input (id STRING); INSERT INTO out SELECT id FROM input;"))
		deployInCut := func() {
			s.Pass(10 * time.Second)
			heal := s.Cut("fra", "lon")
			s.Call(lon, "shop", twoInputs())
			s.Call(fra, "shop", `POST /streams/second/messages [{"value": {"id": "between"}}]`)
			s.Call(fra, "shop", twoInputs())
			heal()
			s.Pass(15 * time.Second)
		}
		if deployInCut(); !s.isReported(fra) || !s.isReported(lon) {
			t.Error("the status does not report the two starts")
		}
		s.Call(fra, "shop", twoInputs())
		if deployInCut(); s.isReported(fra) {
			t.Error("the status reports deployments that have kept the start")
		}
	})
}

// The drop of the pipeline arrives while the deployment waits for the last positions.
func TestDeploymentWithoutATurnDoesNotBecomeAFirstOne(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		s.Call(fra, "shop", "POST /streams/second?global=true {}")
		s.Call(fra, "shop", twoInputs())
		s.Call(fra, "shop", `PUT /pipelines/p {"active": false}`)
		s.Pass(10 * time.Second)
		defer s.Delay("fra", "lon", time.Second)()
		s.Call(fra, "shop", "DELETE /streams/input")
		var late sync.WaitGroup
		defer late.Wait()
		late.Go(func() { _ = s.try(lon, drop) }) // its subscription may be gone
		s.WantError(s.try(fra, twoInputs()), "has just changed or dropped")
		s.await(fra, twoInputs())
	})
}

func TestDropOfAnUnseenFirstDeploymentIsReported(t *testing.T) {
	t.Parallel()
	for _, order := range [][2]string{{fra, lon}, {lon, fra}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, "", feature.Current)
				heal := s.Cut("fra", "lon")
				for _, machine := range order {
					if s.Call(machine, "shop", localProgram("everywhere")); machine == fra {
						s.Call(fra, "shop", drop)
					}
					s.Pass(time.Second)
				}
				heal()
				s.Pass(10 * time.Second)
				if events := fmt.Sprint(s.Node("lon").Notable(nil, 1000)); !strings.Contains(events, "deploy it again") {
					t.Errorf("the events are %s", events)
				}
			})
		})
	}
}

// The drop at lon gets the home of the subscription only after fra has replaced that.
func TestLateDropSparesTheSubscriptionOfTheSuccessor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		s.Call(fra, "shop", copyProgram("origin"))
		s.Pass(10 * time.Second)
		defer s.Delay("fra", "lon", time.Second)()
		var late sync.WaitGroup
		late.Go(func() {
			if err := s.try(lon, drop); err != nil {
				t.Error(err)
			}
		})
		s.Call(fra, "shop", drop)
		s.Call(fra, "shop", copyProgram("origin"))
		late.Wait()
		s.Pass(5 * time.Second)
		s.publish(fra, "next")
		s.wantOnce("next")
	})
}

// The removal of the subscription stands for the late drop of a location with 0.4.0.
func TestPipelineWithoutItsSubscriptionSaysHowToGoOn(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		want := func(request, text string) {
			t.Helper()
			if reply := s.Call(fra, "shop", request).String(); !strings.Contains(reply, text) {
				t.Errorf("want %q in %s", text, reply)
			}
		}
		want(copyProgram("origin"), "a location runs 0.4.0")
		s.Pass(5 * time.Second)
		c := &api.Call{Tenant: testplanet.Tenant, FabricName: "shop", Fabric: s.Fabric("lon", "shop")}
		subscription, err := partition.Lookup(stream.NewLog(c.Fabric, "input", ""), "pipeline-p")
		s.Must(err)
		s.Must(api.StreamsOf(s.Node("lon").Service()).RemoveGlobal(s.Ctx(), c, subscription))
		s.publish(fra, "waiting")
		s.Pass(10 * time.Second)
		want("GET /pipelines/p", "resume or deploy the pipeline")
		want(resume, "publish them again")
		want("GET /streams/input/messages?after=earliest", "waiting")
	})
}

// fra cannot remove the subscription, and lon does so where fra cannot see it.
func TestSuccessorDoesNotTakeOverASubscriptionThatIsBeingRemoved(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		s.Call(lon, "shop", copyProgram("origin"))
		s.await(fra, "GET /pipelines/p")
		heal := s.Cut("fra", "lon")
		s.Call(lon, "shop", drop)
		s.WantError(s.try(fra, drop), "lon")
		s.WantError(s.try(fra, copyProgram("origin")), "another location is deploying or dropping")
		heal()
		s.await(fra, copyProgram("origin"))
		s.publish(fra, "next")
		s.wantOnce("next")
	})
}

func TestResumeAfterDropOfInputWaitsForThePositionsOfAllLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"),
			kfake.ListenFn(func(_, _ string) (net.Listener, error) { return testnet.Listen(t), nil }))
		if err != nil {
			t.Fatal(err)
		}
		defer broker.Close()
		s := newShop(t, "", feature.Current)
		s.Call(fra, "shop", `PUT /database/edition {"edition": 2}`)
		s.Settle("shop")
		producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.Dialer(testnet.Dial), kgo.DisableClientMetrics())
		s.Must(err)
		defer producer.Close()
		produce := func(id string) {
			s.Must(producer.ProduceSync(s.Ctx(), &kgo.Record{Topic: "in", Value: fmt.Appendf(nil, `{"id":%q}`, id)}).FirstErr())
			s.Pass(5 * time.Second)
		}
		program := fmt.Sprintf(`PUT /pipelines/p {"locations": ["lon"], "text": %q}`, "@App:name('p') @App:placement('one') CREATE STREAM input (id STRING); "+
			"CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '"+broker.ListenAddrs()[0]+"', topic.list = 'in') (id STRING); "+
			"INSERT INTO out SELECT id FROM input; INSERT INTO out SELECT id FROM k;")
		s.Call(lon, "shop", program)
		s.Pass(5 * time.Second)
		produce("before")
		heal := s.Cut("fra", "lon")
		produce("during")
		s.Call(fra, "shop", "DELETE /streams/input")
		for _, request := range []string{resume, program} {
			if err := s.try(fra, request); err == nil || !strings.Contains(err.Error(), "no answer from lon") {
				t.Errorf("%s: %v", request, err)
			}
		}
		heal()
		s.await(fra, resume)
		produce("after")
		s.wantOnce("before", "during", "after")
		s.Call(lon, "shop", drop)
	})
}
