package apptest

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestEveryMachineIsKilled records sales at three locations of three machines each. A function and a pipeline count the sales.
// The first round kills the owners (leaders) of all three locations at once, so the locations must find each other at new
// addresses. Later rounds move the fabric to a machine before killing it.
func TestEveryMachineIsKilled(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newMachinePlanet(t, crashTestEnv, "fra", "syd", "tok")
	p.useFabric("shop")
	openShop(t, p)
	feed := p.client(1).Changes(client.FeedConfig{Collection: "orders"})
	must(t, feed.Open(t.Context()))
	defer feed.Close()
	var sales [3]atomic.Int64
	selling, stop := context.WithCancel(t.Context())
	var sellers sync.WaitGroup
	t.Cleanup(sellers.Wait)
	defer stop()
	for location := range sales {
		c := p.client(3*location + location)
		sellers.Go(func() {
			for ; selling.Err() == nil; wait(100 * time.Millisecond) {
				number := fmt.Sprint(location, "-", sales[location].Load())
				if _, err := c.Atomic(t.Context(), []client.Operation{
					{Op: "insert", Collection: "orders", Key: number, Document: object{"invoice": number}},
					{Op: "publish", Stream: "sales", Value: object{"shop": "a", "pieces": 1}},
				}, client.WriteOptions{}); err != nil {
					t.Errorf("sale %s: %v", number, err)
					return
				}
				sales[location].Add(1)
			}
		})
	}
	sellMore := func() {
		for location := range sales {
			before := sales[location].Load()
			until(t, "sales at "+p.locations[location], func() string { return describeMismatch(sales[location].Load() > before+2 || t.Failed(), true, nil) })
		}
	}
	spared := p.all()
	for round := range 3 {
		sellMore()
		var victims []int
		for location := range sales {
			at := slices.Index(spared, p.owner(location))
			if at < 0 {
				at = slices.IndexFunc(spared, func(i int) bool { return i/3 == location })
			}
			if round > 0 {
				p.moveFabric(spared[at])
			}
			victims = append(victims, spared[at])
			spared = slices.Delete(spared, at, at+1)
		}
		sellMore()
		p.kill(victims...)
		sellMore()
		p.launch(victims...)
	}
	stop()
	sellers.Wait()
	want := int(sales[0].Load() + sales[1].Load() + sales[2].Load())
	for _, i := range p.all() {
		c := p.client(i)
		until(t, fmt.Sprintf("orders, receipts and totals through machine %d", i), func() string {
			var counts []int
			err := c.QueryAll(t.Context(), client.Query{Text: "FOR n IN [LENGTH(orders), LENGTH(receipts), SUM(FOR w IN totals RETURN w.n)] RETURN n"}, &counts)
			return describeMismatch(counts, []int{want, want, want}, err)
		})
	}
	reading, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for seen := map[string]bool{}; len(seen) < want; {
		m, err := feed.Next(reading)
		must(t, err)
		for _, change := range m.Changes {
			if seen[change.Key] {
				t.Fatalf("the feed repeats order %s", change.Key)
			}
			seen[change.Key] = true
		}
	}
	if _, err := p.client(8).Insert(t.Context(), "orders", object{"invoice": "0-0"}, client.WriteOptions{}); !strings.Contains(fmt.Sprint(err), "unique-violated") {
		t.Errorf("an invoice number that is taken: %v", err)
	}
}

// describeMismatch returns "" if err is nil and got prints like want, and otherwise a message for until.
func describeMismatch(got, want any, err error) string {
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Sprintf("%v, want %v (%v)", got, want, err)
	}
	return ""
}

func openShop(t *testing.T, p *machinePlanet) {
	c := p.client(1)
	for _, spec := range []client.CollectionSpec{{Name: "orders", Invariants: &client.Invariants{Unique: [][]string{{"invoice"}}}}, {Name: "receipts"}, {Name: "totals"}} {
		_, err := c.CreateCollection(t.Context(), spec)
		must(t, err)
	}
	_, err := c.DeployPipeline(t.Context(), "totals", `CREATE STREAM sales (shop STRING, pieces LONG); CREATE TABLE totals (shop STRING, n LONG);
INSERT INTO totals SELECT shop, sum(pieces) AS n FROM sales WINDOW TUMBLING_TIME(500 ms) GROUP BY shop;`)
	must(t, err)
	_, err = c.DeployFunction(t.Context(), client.Deployment{Name: "receipt", Stream: "sales", Code: `export default function (event, db) { db.insert('receipts', {}) }`})
	must(t, err)
	for location, name := range p.locations {
		there := p.client(3 * location)
		until(t, "the function is at "+name, func() string {
			d, err := there.Deployment(t.Context(), "receipt")
			return describeMismatch(d.Stream, "sales", err)
		})
	}
}

// registerModel models one linearizable (strong) document. An operation with an input writes that number, and one without reads.
var registerModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		if input != nil {
			return true, input
		}
		return output == state, state
	},
}

// TestStrongOperationsAcrossTakeovers checks that reads and writes of one strong document through all three machines of a
// location stay linearizable. It pauses the machine that runs the fabric, pauses and then kills the leader (owner), and finally
// kills all machines. Before that, it passes one MQTT message between two machines.
func TestStrongOperationsAcrossTakeovers(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := newMachinePlanet(t, crashTestEnv, "fra")
	p.useFabric("shop")
	delegate := (p.owner(0) + 1) % 3
	p.moveFabric(delegate)
	_, err := p.client(1).CreateCollection(t.Context(), client.CollectionSpec{Name: "c", Strong: client.HomeDocument})
	must(t, err)
	_, err = p.client(2).Insert(t.Context(), "c", object{"_key": "k", "n": 0}, client.WriteOptions{})
	must(t, err)
	must(t, p.client(0).Stream("news").Create(t.Context(), client.StreamInfo{}))
	inShop := func(_ *paho.ClientConfig, c *paho.Connect) { c.Username, c.UsernameFlag = "shop:", true }
	device := connectPaho(t, p.port+1, "reader", inShop).subscribe("news/#", 1)
	connectPaho(t, p.port+2, "writer", inShop).publish("news/today", "1", 1)
	device.expect("news/today", "1")

	running, stop := context.WithCancel(t.Context())
	var users sync.WaitGroup
	defer users.Wait()
	defer stop()
	var histories [6][]porcupine.Operation
	var answers [6]atomic.Int64
	var clock atomic.Int64
	for i := range histories {
		c, err := client.New(client.Config{URL: url(p.port + i%3), APIKey: apiKey, Fabric: p.fabric, Sessionless: true, Retries: 30})
		must(t, err)
		users.Go(func() {
			defer c.CloseIdle()
			for ; running.Err() == nil; wait(50 * time.Millisecond) {
				var doc struct{ N int }
				op := porcupine.Operation{ClientId: i, Call: clock.Add(1), Return: math.MaxInt64}
				if i < 3 {
					op.Input = int(op.Call)
					_, err = c.Replace(running, "c", "k", object{"n": op.Input}, client.WriteOptions{})
				} else if _, err = c.Get(running, "c", "k", &doc); err != nil {
					continue
				}
				if err == nil {
					op.Output, op.Return = doc.N, clock.Add(1)
					answers[i].Add(1)
				}
				histories[i] = append(histories[i], op)
			}
		})
	}
	awaitProgressExcept := func(machine int) {
		for i := range answers {
			before := answers[i].Load()
			until(t, fmt.Sprint("answers for user ", i), func() string { return describeMismatch(i%3 == machine || answers[i].Load() > before+1, true, nil) })
		}
	}
	pause := func(machine int) {
		awaitProgressExcept(-1)
		must(t, p.processes[machine].cmd.Process.Signal(syscall.SIGSTOP))
		awaitProgressExcept(machine)
		must(t, p.processes[machine].cmd.Process.Signal(syscall.SIGCONT))
		awaitProgressExcept(-1)
	}
	pause(delegate)
	pause(p.owner(0))
	owner := p.owner(0)
	p.moveFabric((owner + 1) % 3)
	awaitProgressExcept(-1)
	p.kill(owner)
	awaitProgressExcept(owner)
	p.kill(p.all()...)
	p.launch(p.all()...)
	awaitProgressExcept(-1)
	stop()
	users.Wait()
	if history := slices.Concat(histories[:]...); !porcupine.CheckOperations(registerModel, history) {
		t.Errorf("not linearizable: %v", history)
	}
}
