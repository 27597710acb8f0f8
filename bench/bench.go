// Package bench takes the figures that docs/benchmarks.md shows: workloads as library code, shared by the command
// `selvedge bench` and by the comparisons with other databases in bench/peers.
//
// Guarantees: writes counted are acknowledged as durable, on the file system of the folder given (never one in
// memory); every request goes through the api verbs with authorisation, or over HTTP where the name says so; a
// warm-up comes before what is counted; open loops start each request at its planned time and count waiting for a
// slow answer as part of the next one's latency.
//
// Not guaranteed: figures on a machine that does something else meanwhile.
//
// Shapes: a workload returns a Result, which is one line of JSON; rates are per second, latencies in milliseconds,
// sizes in bytes unless the name says otherwise. Percentiles are exact: every sample is kept.
package bench

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/hrtimer"
)

// Options are what all workloads share.
type Options struct {
	Dir       string        // data folder; a temporary one below the current folder when empty
	Duration  time.Duration // measured
	Warmup    time.Duration // before it
	Writers   int
	Documents int    // to be written beforehand
	Rate      int    // requests per second of open loops; the first rate tried by the replication workload
	Keys      int    // of the keyed pipeline
	Placement string // likewise
	Locations int
	WAN       string   // real, none or a round trip in milliseconds
	Flights   string   // folder with airports.dat and routes.dat
	Program   string   // the binary, for figures of whole processes
	Functions []string // command of the process in which functions run, see node.Config
	Port      int      // of the first location
	Kill      bool     // end by SIGKILL after the result, so that a restart shows what was durable
	Say       func(Result)
}

// Result is what one workload found.
type Result struct {
	Name    string             `json:"name"`
	Figures map[string]float64 `json:"figures"`
	Notes   map[string]string  `json:"notes,omitempty"`
}

func (r *Result) set(name string, v float64) {
	if r.Figures == nil {
		r.Figures = map[string]float64{}
	}
	if math.IsNaN(v) || math.IsInf(v, 0) {
		v = 0
	}
	r.Figures[name], _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 6, 64), 64)
}

func (r *Result) note(name, text string) {
	if r.Notes == nil {
		r.Notes = map[string]string{}
	}
	r.Notes[name] = text
}

// Workload is one workload by name.
type Workload struct {
	Name, Short string
	Flags       string // of an example
	Run         func(Options) (Result, error)
}

// Workloads lists all of them.
func Workloads() []Workload {
	return append([]Workload{
		{"insert", "durable inserts of 600-byte documents with one index, in process", "--duration 30s --writers 64", insertInProcess},
		{"kv-set", "durable key-value sets of 100-byte values, in process", "--duration 30s --writers 64", setInProcess},
		{"apply", "processor time of applying the inserts of another location, against that of committing them", "--duration 30s --writers 64", applyRemote},
		{"read", "point reads of hot documents, in process", "--documents 100000 --writers 16", readInProcess},
		{"queries", "queries over documents, and over flights", "--documents 1000000 --flights openflights", queries},
		{"points", "durable batches of 1,000 points of time series, in process", "--duration 30s", pointsIn},
		{"rollups", "hours of 10,000,000 points, kept and computed", "", rollups},
		{"query-documents", "documents of the query workloads, written to a file for other databases", "--documents 1000000 --data documents.jsonl", queryDocuments},
		{"query-list", "queries of standard input, a line of JSON with query and bindVars each, in process", "--data ./bench-data --writers 1 < queries.jsonl", atLocation(queryList)},
		{"search", "build of a text index over synthetic words, and searches from the Go client", "--documents 100000", atLocation(searchTexts)},
		{"read-http", "latency of point reads over HTTP, open loop", "--rate 2000", readOverHTTP},
		{"publish", "durable batches of 100 messages of 128 bytes, over HTTP", "--duration 30s --writers 16", publishBatches},
		{"publish-single", "durable messages of 128 bytes, each in a transaction of its own, over WebSockets", "--duration 30s --writers 64", publishSingly},
		{"publish-ahead", "durable messages of 128 bytes over 16 WebSockets that do not wait for each answer", "--duration 30s --writers 1024", publishAhead},
		{"replay", "messages read in order from the beginning of a stream, over HTTP", "--documents 1000000", replay},
		{"subscribe", "time from publishing to a reader at the same location and at others, open loop", "--locations 2 --wan real --rate 20000", subscribe},
		{"subscribers", "memory of 10,000 WebSockets that read one stream", "", subscribers},
		{"streams", "memory of streams that nobody uses", "--documents 100000", idleStreams},
		{"live-queries", "processor time that 10,000 live queries add to a write that touches one of them", "--writers 16", liveQueries},
		{"live-grouped", "processor time of a write that changes a grouped live query", "--documents 100000", atLocation(liveGrouped)},
		{"materialized-join", "processor time of a write that changes a materialized join", "--documents 100000", atLocation(materializedJoin)},
		{"functions", "calls of small functions, warm and cold, and the memory of 100 of them", "--duration 10s", measureFunctions},
		{"functions-beside", "latency of short functions beside one that never ends, computes in one long operation or takes all memory", "--duration 10s --rate 200", besideOthers},
		{"pipelines", "time from events to the committed results of a pipeline, of single events and at half of the highest rate", "--duration 10s", atLocation(measurePipelines)},
		{"nexmark", "queries of Nexmark as pipelines: events for each second of the processor", "--duration 3s", nexmarkQueries},
		{"nexmark-server", "queries of Nexmark from their streams to their committed results", "--documents 3000000", atLocation(nexmarkThroughServer)},
		{"keyed", "pipeline that counts and sums by key, over a backlog and for single events", "--documents 3000000 --keys 1000000", atLocation(keyedState)},
		{"sliding", "cost of a sliding window of 5,000 rows and of one of 10", "--documents 300000", atLocation(slidingWindows)},
		{"sinks", "cost of a row for a saved query and for an HTTP server, in a backlog and in a tenth of it", "--documents 20000", atLocation(sinks, allowLoopback)},
		{"event-files", "events of the keyed and Nexmark workloads, written to files for other systems", "--documents 3000000 --data events", eventFiles},
		{"parked", "rate of deliveries behind delayed messages", "--documents 1000000", atLocation(subscriptionWorkload{"parked", behindParked}.run)},
		{"backlog", "cost of a key-shared delivery and of the backlog figure, with a short backlog and a long one", "--documents 1000000", atLocation(subscriptionWorkload{"backlog", withBacklogs}.run)},
		{"tenants", "latency of short requests beside another tenant at full load", "--duration 30s --writers 32 --rate 200", tenants},
		{"replicate", "highest commit rate at which other locations see commits within 20 ms", "--locations 3 --rate 4000", replicate},
		{"visibility", "time until other locations see a commit, at one rate", "--wan real --rate 1000", visibility},
		{"catch-up", "latency of local commits while a backlog of another location is applied", "--documents 1000000 --rate 1000", atTwoLocations((*planet).catchUp)},
		{"many-locations", "start, rest and memory of a planet in one process, and the time until its writes are everywhere", "--locations 200 --rate 110 --duration 60s", manyLocations},
		{"trees", "bytes, copies and delays of replication in a simulated planet with many locations", "--locations 300 --duration 1s", trees},
		{"simulator", "speed of simulations with all faults and without, against real time", "--locations 200 --duration 60s", simulator},
		{"wire", "bytes that one replicated insert, or update of one field, takes on the wire", "--locations 3", wire},
		{"footprint", "memory, processor and start of locations without data", "--duration 10s", footprint},
		{"bootstrap", "speed at which a new location copies a fabric while others write", "--documents 1000000 --rate 500", bootstrap},
		{"born", "time from the start of a new location to its first read and write of a fabric", "--documents 1790000", born},
		{"count", "documents found in a data folder after a restart", "--data ./bench-data", countDocuments},
	}, regionWorkloads()...)
}

// cpu is the processor time that this process took, in seconds.
func cpu() float64 { return env.ProcessorTime().Seconds() }

// latencies holds samples in nanoseconds.
type latencies struct {
	mu   sync.Mutex
	list []int64
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	l.list = append(l.list, int64(d))
	l.mu.Unlock()
}

func (l *latencies) merge(more []int64) {
	l.mu.Lock()
	l.list = append(l.list, more...)
	l.mu.Unlock()
}

func (l *latencies) clear() {
	l.mu.Lock()
	l.list = nil
	l.mu.Unlock()
}

// at is the share-th percentile in milliseconds.
func (l *latencies) at(share float64) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.list) == 0 {
		return math.NaN()
	}
	slices.Sort(l.list)
	i := min(int(share*float64(len(l.list))), len(l.list)-1)
	return float64(l.list[i]) / 1e6
}

func (l *latencies) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.list)
}

// phases of a closed loop.
const (
	warming = iota
	measuring
	ending
)

// closedLoop runs work on many goroutines until the time is over: each starts its next call when the last one
// answered. i is a number of the call, different for each.
func closedLoop(o Options, r *Result, work func(i int64) error) (acknowledged int64, err error) {
	var phase atomic.Int32
	var next, all atomic.Int64
	var took latencies
	var failed atomic.Pointer[error]
	var counted atomic.Int64
	var group sync.WaitGroup
	for range o.Writers {
		group.Go(func() {
			var own []int64
			defer func() { took.merge(own) }()
			for phase.Load() != ending && failed.Load() == nil {
				began := time.Now()
				if err := work(next.Add(1)); err != nil {
					failed.CompareAndSwap(nil, &err)
					return
				}
				all.Add(1)
				if phase.Load() == measuring {
					counted.Add(1)
					own = append(own, int64(time.Since(began)))
				}
			}
		})
	}
	time.Sleep(o.Warmup)
	phase.Store(measuring)
	began, used, before := time.Now(), cpu(), counted.Load()
	time.Sleep(o.Duration)
	n, span, burnt := counted.Load()-before, time.Since(began).Seconds(), cpu()-used
	phase.Store(ending)
	group.Wait()
	if e := failed.Load(); e != nil {
		return 0, fmt.Errorf("call failed: %w", *e)
	}
	r.set("per_second", float64(n)/span)
	r.set("p50_ms", took.at(0.50))
	r.set("p99_ms", took.at(0.99))
	r.set("cpu_us_per_call", burnt*1e6/float64(n))
	r.set("cpu_seconds", burnt)
	return all.Load(), nil
}

// planned is how many calls openLoop starts.
func planned(rate int, duration time.Duration) int64 {
	gap := time.Duration(float64(time.Second) / float64(rate))
	return int64((duration + gap - 1) / gap)
}

// openLoop starts calls at a rate, whether or not earlier ones have answered, and tells each its planned time.
func openLoop(rate int, duration time.Duration, work func(i int64, planned time.Time)) {
	const slots = 4096 // calls under way at once; beyond it the loop itself waits, which the planned times show
	calls, workers := make(chan func()), 0
	var group sync.WaitGroup
	var waker hrtimer.Waker // a late start would count as latency
	defer waker.Close()
	timer := time.NewTimer(duration)
	defer timer.Stop()
	began, gap := time.Now(), time.Duration(float64(time.Second)/float64(rate))
	for i := range planned(rate, duration) {
		planned := began.Add(time.Duration(i) * gap)
		if ahead := time.Until(planned); ahead > 0 {
			timer.Reset(ahead)
			waker.After(ahead)
			<-timer.C
		}
		call := func() { work(i, planned) }
		select {
		case calls <- call: // workers are reused like connections, because a new goroutine first has to grow its stack
		default:
			if workers == slots {
				calls <- call
				continue
			}
			workers++
			group.Go(func() {
				for ; call != nil; call = <-calls {
					call()
				}
			})
		}
	}
	close(calls)
	group.Wait()
}
