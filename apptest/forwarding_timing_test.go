package apptest

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/region"
)

var (
	forwardingBaseline  = flag.String("forwarding.baseline", "", "the binary with which BenchmarkForwarding alternates, if any")
	forwardingRounds    = flag.Int("forwarding.rounds", 3, "the rounds of BenchmarkForwarding")
	forwardingRound     = flag.Duration("forwarding.round", 30*time.Second, "how long its lookups and inserts last in a round, after a third as much of warm-up")
	forwardingDocuments = flag.Int("forwarding.documents", 1_000_000, "the documents that it looks up, in whole thousands")
)

// cachedDocuments is how many documents the cached lookups ask for.
const cachedDocuments = 1000

// BenchmarkForwarding measures the processor time of servers for requests that they serve or pass on. docs/internals/measurements.md defines the figures.
func BenchmarkForwarding(b *testing.B) {
	b.Run("local", func(b *testing.B) { alternateVersions(b, localRound) })
	b.Run("machines", func(b *testing.B) { alternateVersions(b, machinesForwardingRound) })
	b.Run("locations", func(b *testing.B) { alternateVersions(b, locationsRound) })
}

// A costRound measures one kind of request once, and returns microseconds by the name of the figure.
type costRound func(kind string) map[string]float64

// alternateVersions prints each round as a line of results for bench.Report.
func alternateVersions(b *testing.B, setUp func(b *testing.B, binary string) costRound) {
	versions := map[string]costRound{"current": setUp(b, built)}
	if *forwardingBaseline != "" {
		versions["baseline"] = setUp(b, *forwardingBaseline)
	}
	for _, kind := range []string{"lookup", "cached", "insert"} {
		for range *forwardingRounds {
			for _, version := range slices.Sorted(maps.Keys(versions)) {
				fmt.Println(jsonText(object{"name": version + "-" + kind, "figures": versions[version](kind)}))
			}
		}
	}
}

// localRound measures one machine, and for inserts also four machines with a shard each.
func localRound(b *testing.B, binary string) costRound {
	const shards = 4
	alone := startMeasured(b, binary, "fra")
	alone.post("/collection", object{"name": "inserted"})
	alone.fill(object{"name": "stored"})
	four := startMeasured(b, binary, slices.Repeat([]string{"fra"}, shards)...)
	four.post("/collection", object{"name": "inserted", "placement": object{"shardBy": "id", "shards": shards}})
	machines := client.Machines{Client: four.client()}
	for i := range shards {
		until(b, "a shard moves", func() string {
			return describeMismatch(nil, nil, machines.Move(b.Context(), client.FabricMove{Fabric: "shop." + region.ShardName(i+1, shards)}, fmt.Sprint("m", i)))
		})
	}
	return func(kind string) map[string]float64 {
		figures := map[string]float64{"local": alone.measure(kind, 0)[0]}
		if kind == "insert" {
			each := four.measure(kind, 0, 1, 2, 3)
			figures["shards-most"], figures["shards-least"] = slices.Max(each), slices.Min(each)
		}
		return figures
	}
}

func machinesForwardingRound(b *testing.B, binary string) costRound {
	const owner, follower = 0, 1
	s := startMeasured(b, binary, "fra", "fra", "fra")
	s.post("/collection", object{"name": "inserted"})
	s.fill(object{"name": "stored", "allowAsync": true}) // a follower would answer lookups in an ordinary collection itself
	return func(kind string) map[string]float64 {
		direct, passed := s.measure(kind, owner), s.measure(kind, follower)
		figures := map[string]float64{"machines-serving": direct[owner], "machines-passing": passed[follower], "machines-receiving": passed[owner]}
		if kind == "insert" { // a follower stores every insert, whichever machine gets the request
			figures["machines-passing-and-storing"] = passed[follower]
			figures["machines-passing"] -= direct[follower]
		}
		return figures
	}
}

func locationsRound(b *testing.B, binary string) costRound {
	const member, outsider = 0, 1
	s := startMeasured(b, binary, "fra", "syd")
	until(b, "the region is created", func() string {
		_, err := s.client().Regions().Create(b.Context(), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
		return describeMismatch(nil, nil, err)
	})
	s.keyPrefix = "eu:"
	s.post("/collection", object{"name": "inserted", "placement": object{"by": "region"}})
	s.fill(object{"name": "stored", "placement": object{"by": "region"}})
	return func(kind string) map[string]float64 {
		direct, passed := s.measure(kind, member), s.measure(kind, outsider)
		return map[string]float64{"locations-serving": direct[member], "locations-passing": passed[outsider], "locations-receiving": passed[member]}
	}
}

// measuredServers are processes with the fabric "shop". Lookups go to its collection "stored", and inserts to "inserted".
type measuredServers struct {
	b         *testing.B
	binary    string
	folder    string
	port      int // of the first process; the others follow
	processes []*process
	keyPrefix string
	inserted  int64 // acknowledged
}

// startMeasured starts a process for each name: machines of one location if the names are equal, otherwise locations.
func startMeasured(b *testing.B, binary string, locations ...string) *measuredServers {
	n := len(locations)
	s := &measuredServers{b: b, binary: binary, folder: b.TempDir(), port: testport.Take(b, 3*n), processes: make([]*process, n)}
	address := func(i, kind int) string { return fmt.Sprint("127.0.0.1:", s.port+kind*n+i) }
	for i, name := range locations {
		mesh := object{"listen": address(i, 1), "key": "a-key-for-all-of-them"}
		machine := object{"name": fmt.Sprint("m", i), "listen": address(i, 2), "balance": false, "timeout": "3s"}
		config := object{"location": object{"name": name}, "data": fmt.Sprint("data", i), "http": object{"listen": address(i, 0)}, "mesh": mesh}
		if name == locations[0] {
			mesh["create"], config["root-key"] = true, apiKey
		} else {
			mesh["join"] = []string{address(0, 1)}
		}
		if i > 0 {
			machine["join"] = []string{address(0, 2)}
		}
		if n > 1 && locations[0] == locations[1] {
			config["machine"] = machine
		}
		must(b, os.WriteFile(filepath.Join(s.folder, fmt.Sprint(i, ".yaml")), []byte(jsonText(config)), 0o600))
	}
	s.launch()
	must(b, s.client().InFabric("_system").CreateFabric(b.Context(), "shop"))
	b.Cleanup(s.checkAfterKill)
	return s
}

func (s *measuredServers) launch() {
	for i := range s.processes {
		s.processes[i] = startBinary(s.b, s.binary, s.folder, nil, "serve", "--config", fmt.Sprint(i, ".yaml"))
	}
	for _, p := range s.processes {
		p.waitReady()
	}
}

// checkAfterKill fails the benchmark if the owner has changed, or if a kill loses an acknowledged insert.
func (s *measuredServers) checkAfterKill() {
	for i, p := range s.processes {
		p.kill()
		if i > 0 && takeoverLogLine.MatchString(p.text()) {
			s.b.Errorf("machine %d has taken over, so the figures are not those of a follower", i)
		}
	}
	if s.b.Failed() {
		return
	}
	s.launch()
	until(s.b, "all inserts are there after a kill", func() string {
		var reply struct{ Count int64 }
		s.rest(0).send("GET", "/collection/inserted/count", nil).decode(&reply)
		return describeMismatch(reply.Count, s.inserted, nil)
	})
}

func (s *measuredServers) client() *client.Client {
	c, err := client.New(client.Config{URL: url(s.port), APIKey: apiKey, Fabric: "shop"})
	must(s.b, err)
	s.b.Cleanup(c.CloseIdle)
	return c
}

func (s *measuredServers) rest(i int) restClient {
	return restClient{port: s.port + i, prefix: "/_fabric/shop"}.with("Selvedge-Deadline", "1m")
}

func (s *measuredServers) post(path string, body any) {
	if r := s.rest(0).send("POST", path, body); !r.ok() {
		s.b.Fatalf("%s: %s", path, r)
	}
}

// appendMeasuredDocument appends a document of 600 bytes whose field has the value n.
func appendMeasuredDocument(to []byte, field string, n int) []byte {
	end := len(to) + 600 - len(`"}`)
	to = fmt.Appendf(to, `{%q:"%d","region":"eu","city":"city-%03d","tags":["alpha","beta","gamma"],"visits":%d,"text":"`, field, n, n%1000, n%10_000)
	for len(to) < end {
		to = append(to, "the selvedge is the self finished edge of a woven fabric "...)
	}
	return append(to[:end], `"}`...)
}

// fill creates the collection for lookups, and waits until every process answers them.
func (s *measuredServers) fill(collection object) {
	s.post("/collection", collection)
	batch := make([]string, 1000)
	for first := 0; first < *forwardingDocuments; first += len(batch) {
		for i := range batch {
			batch[i] = string(appendMeasuredDocument(nil, "_key", first+i))
		}
		s.post("/document/stored?silent=true", "["+strings.Join(batch, ",")+"]")
	}
	for i := range s.processes {
		until(s.b, "a lookup succeeds", func() string {
			return describeMismatch(s.rest(i).send("GET", "/document/stored/"+s.keyPrefix+"0", nil).status, 200, nil)
		})
	}
}

const measuredPath, measuredHead = " /_fabric/shop/_api/document/", " HTTP/1.1\r\nHost: localhost\r\nAuthorization: apikey " + apiKey + "\r\n"

// requests returns a function that appends a random request of a kind.
func (s *measuredServers) requests(kind string) func([]byte) []byte {
	if kind == "insert" {
		return func(to []byte) []byte {
			return appendMeasuredDocument(append(to, "POST"+measuredPath+"inserted"+measuredHead+"Content-Length: 600\r\n\r\n"...), "id", rand.IntN(1_000_000))
		}
	}
	start, keys := "GET"+measuredPath+"stored/"+s.keyPrefix, int64(*forwardingDocuments)
	if kind == "cached" {
		keys = cachedDocuments
	}
	return func(to []byte) []byte {
		return append(strconv.AppendInt(append(to, start...), rand.Int64N(keys), 10), measuredHead+"\r\n"...)
	}
}

// measure sends requests to the processes with these numbers, and returns the microseconds that each of all processes took for a request.
func (s *measuredServers) measure(kind string, to ...int) []float64 {
	round := *forwardingRound
	if kind == "cached" { // it waits for no cache to fill, and causes no compaction
		round /= 6
	}
	s.load(kind, to, round/3)
	before := s.timesAtRest()
	replies := s.load(kind, to, round)
	var micros []float64
	for i, after := range s.timesAtRest() {
		micros = append(micros, float64((after-before[i])/time.Duration(replies))/1000)
	}
	return micros
}

func (s *measuredServers) load(kind string, to []int, duration time.Duration) int64 {
	var replies atomic.Int64
	var floods sync.WaitGroup
	for _, i := range to {
		floods.Go(func() { replies.Add(floodWith(s.b, s.port+i, floodConnections/len(to), s.requests(kind), duration)) })
	}
	floods.Wait()
	if s.b.Failed() {
		s.b.FailNow()
	}
	if kind == "insert" {
		s.inserted += replies.Load()
	}
	return replies.Load()
}

// timesAtRest returns the processor times once no process is busy, so that flushes and compactions count for the load that caused them.
func (s *measuredServers) timesAtRest() []time.Duration {
	const interval = 50 * time.Millisecond
	times := make([]time.Duration, len(s.processes))
	for end := time.Now().Add(patience); time.Now().Before(end); wait(interval) {
		busy := false
		for i, p := range s.processes {
			now, ok := env.ProcessorTimeOf(p.cmd.Process.Pid)
			if !ok {
				s.b.Fatal("the processor time of a server cannot be read; this needs Linux")
			}
			busy = busy || now-times[i] > interval/10
			times[i] = now
		}
		if !busy {
			return times
		}
	}
	s.b.Fatal("the servers stay busy without load")
	return nil
}
