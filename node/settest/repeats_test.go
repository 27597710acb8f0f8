package settest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// refuseRepeat waits for a 503 with a text. No attempt may succeed.
func refuseRepeat(p *testplanet.Planet, machine, fabric, request, key, text string) {
	p.Helper()
	ms := 0
	p.Eventually(func() error {
		ms += 400
		reply, err := p.Try(machine, fabric, request, "Idempotency-Key: "+key, fmt.Sprintf("Selvedge-Deadline: %dms", ms))
		if err == nil {
			p.Fatalf("%s at %s has run: %s", request, machine, reply)
		}
		if strings.Contains(err.Error(), " 503 ") && strings.Contains(err.Error(), text) {
			return nil
		}
		return err
	})
}

// joinSeams changes how fra answers other locations.
type joinSeams struct {
	losesRequests, refusesJoins atomic.Bool
	scopeBytes                  atomic.Int64
}

func (*joinSeams) DropsFrame(_, _, _ string) bool                        { return false }
func (*joinSeams) WrapNet(_ string, network env.Net) env.Net             { return network }
func (*joinSeams) WrapTransport(t dispatch.Transport) dispatch.Transport { return t }

func (s *joinSeams) WrapCalls(location string, handler mesh.CallHandler) mesh.CallHandler {
	return func(ctx context.Context, from, method string, body []byte) ([]byte, error) {
		isRequest := method == "region" || method == locationroute.Method
		if location == "fra" && (isRequest && s.losesRequests.Load() || method == cluster.MethodJoin && s.refusesJoins.Load()) {
			return nil, errors.New("the call is lost")
		}
		reply, err := handler(ctx, from, method, body)
		var sizes map[string]int64
		if method != "scope-sizes" || json.Unmarshal(reply, &sizes) != nil {
			return reply, err
		}
		for id := range sizes {
			sizes[id] = s.scopeBytes.Load()
		}
		return json.Marshal(sizes)
	}
}

func TestJoinsKeepKeysAndFitTheirSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, seams := newOperated(t, nil), new(joinSeams)
		p.Fixture.Seams = seams
		p.Add("fra/a1", "syd/a1", "syd/b1")
		p.Call("fra/a1", "_system", `POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`)
		p.Call("fra/a1", "_system", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
		p.Call("fra/a1", "_system", `PUT /functions/add {"strict": true, "code": "export default (_, db) => db.insert('people', {region: 'eu'})._key"}`)
		p.awaitReply("syd/a1", "POST /functions/add/call {}")
		sizes, err := p.Fixture.Transport("syd").Call(p.Ctx(), p.Find("fra/a1")[0].Config.Mesh.Listen, "scope-sizes", []byte(`{"IDs": ["demo:_system.eu:g1"], "System": []}`))
		if string(sizes) != "{}" {
			t.Errorf("an outsider gets the sizes %s, %v", sizes, err)
		}

		requests := []string{`POST /document/people {"region": "eu"}`, `POST /document/people [{"region": "eu"}]`, "POST /functions/add/call {}"}
		wantDoubt := func() {
			seams.losesRequests.Store(true)
			defer seams.losesRequests.Store(false)
			for i, request := range requests {
				for _, machine := range []string{"syd/a1", "syd/b1"} {
					reply, _ := p.Try(machine, "_system", request, fmt.Sprint("Idempotency-Key: ", i))
					if !strings.Contains(reply.String(), `"inDoubt":true`) {
						t.Errorf("%s at %s: %s", request, machine, reply)
					}
				}
			}
		}
		wantDoubt()
		p.setFree("a", 50<<30)
		p.awaitReply("syd/a1", "GET /sets", fmt.Sprint(int64(50<<30)), fmt.Sprint(int64(90<<30))) // a join avoids a set that has not reported its disk
		p.Call("fra/a1", "_system", `PATCH /regions/eu {"locations": ["fra", "syd"]}`)
		p.Eventually(func() error {
			_, err := p.Fixture.Owner("syd.b").Fabric(tenant, "_system.eu")
			return err
		})
		wantDoubt()
		for i, request := range slices.Concat(requests, requests) {
			p.Call([]string{"syd/a1", "syd/b1"}[i%2], "_system", request, fmt.Sprint("Idempotency-Key: ", i%len(requests)))
		}
		p.awaitReply("syd/a1", `POST /cursor {"query": "RETURN LENGTH(people)"}`, "[4]")

		joinBySize(p, seams)
		p.Stop("syd/b1")
		refuseRepeat(p.Planet, "syd/a1", "_system", requests[2], "taken by fra", "earlier call")
	})
}

// joinBySize has room for two large fabrics in set b, and none in set a.
func joinBySize(p *operated, seams *joinSeams) {
	p.setFree("a", 30<<30)
	seams.scopeBytes.Store(40 << 30)
	seams.refusesJoins.Store(true)
	for _, name := range []string{"one", "two", "three"} {
		p.Call("fra/a1", "_system", `POST /database {"name": "`+name+`"}`)
		p.Eventually(func() error {
			if name != "three" && p.SetOf("syd", name) != "b" {
				return errors.New(name + " is not assigned to set b")
			}
			return nil
		})
	}
	p.awaitReply("syd/a1", "GET /mesh/events", `three\" waits for a set with room`)
	seams.refusesJoins.Store(false) // the copies take no room after all
	p.Eventually(func() error {
		_, err := p.Fixture.Owner("syd.b").Fabric(tenant, "three")
		return err
	})
}

func TestRequestsOutlastMovesAndCuts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, nil, "fra/a1", "fra/b1")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
		p.Call("fra/a1", "shop", `POST /collection {"name": "orders", "placement": {"shardBy": "user", "shards": 2}}`)
		for _, step := range []func(*operated){repeatBulkRemoval, countUsageThroughCut, dropWhileMoveWaits, keepReserveForDirectory} {
			step(p)
		}
	})
}

func repeatBulkRemoval(p *operated) {
	var keys []string
	for i := range 8 {
		p.Call("fra/a1", "shop", fmt.Sprintf(`POST /document/orders {"_key": "o%d", "user": "u%[1]d"}`, i))
		keys = append(keys, fmt.Sprintf(`"o%d"`, i))
	}
	for _, set := range []string{"fra/a", "fra/b"} {
		p.Move("shop", set)
		if reply := p.Call("fra/a1", "shop", "DELETE /document/orders ["+strings.Join(keys, ",")+"]", "Idempotency-Key: bulk").String(); strings.Count(reply, `"_rev"`) != 8 {
			p.Errorf("in %s: %s", set, reply)
		}
	}
	var sample api.Carryover
	if p.Must(json.Unmarshal([]byte(`{"Found": [{}, {"s1of2": "`+strings.Repeat("A", 43)+`="}]}`), &sample)); len(sample.Found[1]["s1of2"]) != 32 {
		p.Error(sample.Found)
	}
}

// countUsageThroughCut also calls a function whose results all have pointers, and which therefore needs no other set.
func countUsageThroughCut(p *operated) {
	p.Move("shop.s1of2", "fra/a")
	p.Call("fra/b1", "shop", `PUT /functions/ping {"code": "export default () => 1"}`)
	first, _ := p.Fixture.Owner("fra").Service().Accounting()
	further, _ := p.Fixture.Owner("fra.b").Service().Accounting()
	var used, counted uint64
	heal := p.Cut("fra/a", "fra/b")
	p.Eventually(func() error {
		var w metering.Work
		p.Must(further.Begin(p.Context(), &w, "metered", metering.Reads))
		further.End(&w)
		if used++; !strings.Contains(fmt.Sprint(p.Fixture.Owner("fra").Health().Reasons), "set b does not answer") {
			return errors.New("set b seems up")
		}
		return nil
	})
	p.Call("fra/b1", "shop", "POST /functions/ping/call {}", "Idempotency-Key: ping")
	heal()
	p.Eventually(func() error {
		first.Each(func(t *metering.Tenant) {
			if t.Name == "metered" {
				counted = t.Used().Requests[metering.Reads]
			}
		})
		if counted != used {
			return fmt.Errorf("%d of %d requests are counted", counted, used)
		}
		return nil
	})
	p.awaitReply("fra/a1", "GET /sets", `!"down"`)
}

func dropWhileMoveWaits(p *operated) {
	for _, step := range []string{"copying", "applied"} {
		p.Call("fra/a1", "_system", `POST /database {"name": "`+step+`"}`)
		p.Move(step, "fra/a")
		var reached atomic.Bool
		held, resume := context.WithCancel(p.Ctx())
		defer resume()
		polled, onPoll := context.WithCancel(p.Ctx())
		defer onPoll()
		hook := func(_, at string) bool {
			if <-polled.Done(); at == step {
				reached.Store(true)
				<-held.Done()
			}
			return false
		}
		p.MoveHook.Store(&hook)
		ends, ctx, sets := make(chan error, 2), p.Ctx(), p.sets("fra/b1")
		go func() { ends <- p.Fixture.Owner("fra").MoveToSet(ctx, tenant, step, "b", true) }()
		go func() {
			ends <- sets.Move(ctx, client.FabricMove{Fabric: step}, "b", func(client.SetScope) { onPoll() })
		}()
		p.Eventually(func() error {
			if !reached.Load() {
				return errors.New("the move has not reached the step " + step)
			}
			return nil
		})
		var dropping sync.WaitGroup
		dropping.Go(func() { p.Call("fra/a1", "_system", "DELETE /database/"+step) })
		p.awaitReply("fra/a1", "GET /database", "!"+step)
		resume()
		dropping.Wait()
		for range 2 {
			if err := <-ends; ctx.Err() != nil {
				p.Fatalf("at the step %s: %v", step, err)
			}
		}
	}
}

func keepReserveForDirectory(p *operated) {
	p.Call("fra/a1", "_system", `POST /collection {"name": "c"}`)
	system, err := p.Fixture.Owner("fra").Fabric(tenant, "_system")
	p.Must(err)
	if doc, _, err := system.Get(p.Ctx(), "_locations", "fra:second-set"); !strings.HasPrefix(string(doc.Text), `{"ms":`) {
		p.Errorf("the record of the second set: %s, %v", doc.Text, err)
	}
	system.RefuseWrites(fabric.DiskGate, "kept in reserve")
	write := fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "c", "k", value.Object())}}
	var slipped atomic.Bool
	system.Observers().Add(func(*changelog.Record) { slipped.CompareAndSwap(false, system.WritesRefused() == nil) })
	p.Move("shop", "fra/a")
	if _, err = system.Commit(p.Ctx(), write); err == nil || slipped.Load() {
		p.Error("the move has lifted the refusal")
	}
	system.RefuseWrites("test", "another reason")
	write.UseReserve = true
	_, err = system.Commit(p.Ctx(), write)
	p.WantError(err, "kept in reserve")
}

func TestIncrementsCountExactlyThroughTakeoversInAMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, nil, "fra/a1")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
		p.Call("fra/a1", "shop", `POST /collection {"name": "c"}`)
		p.Call("fra/a1", "shop", `POST /document/c {"_key": "k", "n": 0}`)
		p.Add("fra/b1", "fra/b2", "fra/b3")
		awaitOwner := func(voters int, except string) (owner string) {
			sets := p.sets("fra/a1")
			p.Eventually(func() error {
				list, err := sets.List(p.Context())
				if err != nil {
					return err
				}
				up := slices.DeleteFunc(list[1].Machines, func(m client.MachinePlacement) bool { return !m.Voter || m.State == client.MachineDown })
				for _, m := range up {
					if owner = "fra/" + m.Name; m.State == client.MachineOwner && owner != except && len(up) >= voters {
						return nil
					}
				}
				return fmt.Errorf("set b has the voters %+v", up)
			})
			return owner
		}
		awaitOwner(3, "")
		writers := increment(p.Planet, "shop", "c", "k", "fra/a1", "fra/b2")
		for _, move := range []struct{ to, step string }{{"fra/b", "applied"}, {"fra/a", "handed-over"}} {
			owner := awaitOwner(3, "")
			cut := sync.OnceValue(func() func() { return p.Cut(owner, "fra/") })
			hook := func(_, step string) bool {
				if step == move.step {
					cut()
				}
				return false
			}
			p.MoveHook.Store(&hook)
			p.Move("shop", move.to)
			awaitOwner(2, owner)
			cut()()
		}
		if want, got := writers.Stop(), p.Query("fra/a1", "shop", "FOR d IN c RETURN d.n"); got != want || want == "[0]" {
			t.Errorf("%s, want %s", got, want)
		}
	})
}
