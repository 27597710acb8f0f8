package apptest

import (
	"bufio"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testport"
)

var machinesRound = flag.Duration("machines.round", 30*time.Second, "how long each round of BenchmarkMachines inserts")

// BenchmarkMachines compares a location of three machines with one of a single machine, and times failovers of the owner (the leading machine).
func BenchmarkMachines(b *testing.B) {
	p, port, folder := newMachinePlanet(b, nil, "fra"), testport.Take(b, 2), b.TempDir()
	config := fmt.Sprintf("location: {name: syd}\ndata: data\nroot-key: %s\nhttp: {listen: '127.0.0.1:%d'}\nmesh: {listen: '127.0.0.1:%d', key: a-key-for-one-alone, create: true}", apiKey, port, port+1)
	must(b, os.WriteFile(filepath.Join(folder, "alone.yaml"), []byte(config), 0o600))
	start(b, folder, nil, "serve", "--config", "alone.yaml").waitReady()
	alone, err := client.New(client.Config{URL: url(port), APIKey: apiKey})
	must(b, err)
	must(b, alone.CreateFabric(b.Context(), "shop"))
	p.useFabric("shop")
	for _, c := range []*client.Client{alone.InFabric("shop"), p.client(0)} {
		_, err = c.CreateCollection(b.Context(), client.CollectionSpec{Name: "c"})
		must(b, err)
		_, err = c.Insert(b.Context(), "c", object{"_key": "k", "text": strings.Repeat("x", 589)}, client.WriteOptions{})
		must(b, err)
	}
	path, head := " /_fabric/shop/_api/document/c", " HTTP/1.1\r\nHost: localhost\r\nAuthorization: apikey "+apiKey+"\r\n"
	insert, read := "POST"+path+head+"Content-Length: 600\r\n\r\n"+`{"text":"`+strings.Repeat("x", 589)+`"}`, "GET"+path+"/k"+head+"\r\n"
	samples, acknowledged := map[string][]float64{}, int64(1)
	record := func(unit string, sample float64) { samples[unit] = append(samples[unit], sample) }
	cpuMicros := func(i int) float64 {
		spent, _ := env.ProcessorTimeOf(p.processes[i].cmd.Process.Pid)
		return float64(spent.Microseconds())
	}
	// measure records the throughput of a request at machine i, and the processor time per request on that machine and on the owner.
	measure := func(name string, i int, request string, duration time.Duration) int64 {
		warmUp, owner := flood(b, p.port+i, request, duration/6), p.owner(0)
		before, ownerBefore := cpuMicros(i), cpuMicros(owner)
		replies := flood(b, p.port+i, request, duration)
		record(name+"/s", float64(replies)/duration.Seconds())
		record(name+"-µs", (cpuMicros(i)-before)/float64(replies))
		if i != owner {
			record(name+"-owner-µs", (cpuMicros(owner)-ownerBefore)/float64(replies))
		}
		return warmUp + replies
	}
	for range 5 { // before the inserts, whose compactions would count
		measure("owner-reads", p.owner(0), read, *machinesRound/5)
		measure("follower-reads", (p.owner(0)+1)%3, read, *machinesRound/5)
	}
	for range 3 {
		flood(b, port, insert, *machinesRound/6)
		record("alone-inserts/s", float64(flood(b, port, insert, *machinesRound))/machinesRound.Seconds())
		owner, follower := p.owner(0), (p.owner(0)+1)%3
		move := func(to int) {
			record("move-ms", float64(slowestWrite(b, p.client(owner), func() { p.moveFabric(to) }).Milliseconds()))
		}
		acknowledged += measure("owner-inserts", owner, insert, *machinesRound) + measure("follower-inserts", follower, insert, *machinesRound)
		move(follower)
		acknowledged += measure("delegate-inserts", follower, insert, *machinesRound) // the follower now runs the fabric itself, as the owner's delegate
		move(owner)
	}
	for range 5 {
		for unit, end := range map[string]func(*process){"takeover-ms": (*process).kill, "handover-ms": (*process).stop} {
			owner := p.owner(0)
			record(unit, float64(slowestWrite(b, p.client((owner+1)%3), func() { end(p.processes[owner]) }).Milliseconds()))
			p.launch(owner)
		}
	}
	if stored, err := p.client(0).Count(b.Context(), "c"); stored != acknowledged {
		b.Fatalf("%d documents, but %d were acknowledged: %v", stored, acknowledged, err)
	}
	for unit, values := range samples {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
		b.Logf("%s: %.1f", unit, values)
	}
}

const floodConnections = 64

// flood repeats a request on floodConnections connections, and counts the replies.
func flood(b *testing.B, port int, request string, duration time.Duration) int64 {
	return floodWith(b, port, floodConnections, func(to []byte) []byte { return append(to, request...) }, duration)
}

// floodWith is flood for requests that vary.
func floodWith(b *testing.B, port, connections int, appendRequest func([]byte) []byte, duration time.Duration) int64 {
	var replies atomic.Int64
	var callers sync.WaitGroup
	end := time.Now().Add(duration)
	for range connections {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		must(b, err)
		callers.Go(func() {
			defer conn.Close()
			var request []byte
			for in := bufio.NewReader(conn); time.Now().Before(end); replies.Add(1) {
				request = appendRequest(request[:0])
				_, _ = conn.Write(request) // the read fails too
				reply, err := http.ReadResponse(in, nil)
				if err != nil || reply.StatusCode >= 300 || reply.Body.Close() != nil {
					b.Error(reply, err)
					return
				}
			}
		})
	}
	callers.Wait()
	return replies.Load()
}

// slowestWrite writes continuously before, during and after an event, and returns the highest latency, including the client's retries.
func slowestWrite(b *testing.B, c *client.Client, event func()) (slowest time.Duration) {
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; !stopped.Load(); n++ {
			began := time.Now()
			if _, err := c.Update(b.Context(), "c", "k", object{"n": n}, client.WriteOptions{}); err != nil {
				b.Error(err)
			}
			slowest = max(slowest, time.Since(began))
		}
	})
	wait(500 * time.Millisecond)
	event()
	wait(100 * time.Millisecond)
	stopped.Store(true)
	writer.Wait()
	return slowest
}
