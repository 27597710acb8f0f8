package bench

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/node"
)

const (
	warmFunctions = 100
	smallFunction = `export default event => ({sum: event.items.reduce((sum, item) => sum + item.price * item.count, 0), id: event.id})`
	smallEvent    = `{"id":"o-1872","customer":{"name":"Ada Lovelace","city":"London"},"items":[{"sku":"a-1","count":2,"price":10},{"sku":"b-2","count":1,"price":3},{"sku":"c-3","count":3,"price":10}],"paid":true,"created":"2026-01-31T12:00:00Z"}`
)

// misbehavingFunctions lists functions that use as much time or memory as they can.
var misbehavingFunctions = []struct{ name, code string }{
	{"loop", `export default () => { while (true) {} }`},
	{"native", `export default () => { const text = 'ab'.repeat(1 << 20); let n = 0; for (let i = 0; i < 1e6; i++) n += text.lastIndexOf('b' + 'b'); return n }`},
	{"bomb", `export default () => { const all = []; while (true) all.push(new Uint8Array(1 << 18).fill(7)) }`},
}

// startFunctions starts a location whose functions run in a process of their own.
func startFunctions(o Options) (*location, error) {
	return startWith(o, func(cfg *node.Config) { cfg.FunctionCommand = o.Functions })
}

func (l *location) deploy(name, code string) error {
	c, err := begin(l.service)
	if err == nil {
		_, err = functions.Of(l.service).Deploy(context.Background(), c, functions.DeployRequest{Name: name, Source: code})
	}
	return err
}

// callFunction calls a function as the HTTP gateway does, without the network.
func (l *location) callFunction(name string) error {
	c, err := begin(l.service)
	if err == nil {
		_, err = functions.Of(l.service).Call(context.Background(), c, name, []byte(smallEvent))
	}
	return err
}

func smallFunctionName(i int64) string { return "small-" + strconv.FormatInt(i%warmFunctions, 10) }

// measureFunctions measures calls of small functions, warm and cold, and the memory of 100 that are warm.
func measureFunctions(o Options) (r Result, err error) {
	r.Name = "functions"
	l, err := startFunctions(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	for i := range int64(warmFunctions) {
		if err := l.deploy(smallFunctionName(i), smallFunction); err != nil {
			return r, err
		}
	}
	if err := l.measureColdStarts(&r); err != nil {
		return r, err
	}
	child, err := childOf(os.Getpid())
	if err != nil {
		return r, err
	}
	before, err := processSeconds(child)
	if err != nil {
		return r, err
	}
	o.Writers = 1
	calls, err := closedLoop(o, &r, func(i int64) error { return l.callFunction(smallFunctionName(i)) })
	if err != nil {
		return r, err
	}
	after, err := processSeconds(child)
	r.set("child_cpu_us_per_call", (after-before)*1e6/float64(calls))
	return r, err
}

// measureColdStarts kills the function process, as the operating system may, and calls each
// function again. The first call starts the process, and each later one loads
// one function.
func (l *location) measureColdStarts(r *Result) error {
	child, err := childOf(os.Getpid())
	if err != nil {
		return err
	}
	process, err := os.FindProcess(child)
	if err == nil {
		err = process.Kill()
	}
	for err == nil && child != 0 { // until the location has reaped the child
		if child, err = childOf(os.Getpid()); errors.Is(err, errNoChild) {
			child, err = 0, nil
		}
	}
	if err != nil {
		return err
	}
	var cold latencies
	baselineMiB := 0.0
	for i := range int64(warmFunctions) {
		began := time.Now()
		if err := l.callFunction(smallFunctionName(i)); err != nil {
			return err
		}
		took := time.Since(began)
		if i > 0 {
			cold.add(took)
			continue
		}
		r.set("process_start_ms", took.Seconds()*1000)
		if child, err = childOf(os.Getpid()); err == nil {
			baselineMiB, _, err = memory(child)
		}
		if err != nil {
			return err
		}
	}
	totalMiB, _, err := memory(child)
	r.set("cold_p50_ms", cold.at(0.5))
	r.set("cold_p99_ms", cold.at(0.99))
	r.set("warm_functions", warmFunctions)
	r.set("warm_mib", totalMiB-baselineMiB)
	r.set("process_mib", totalMiB)
	return err
}

var errNoChild = errors.New("the function sandbox process is not running")

// childOf returns the pid of a child of the process parent, or errNoChild.
func childOf(parent int) (int, error) {
	all, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return 0, err
	}
	for _, name := range all {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // the process has exited
		}
		_, rest, _ := strings.Cut(string(text), ") ")
		if fields := strings.Fields(rest); len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			return strconv.Atoi(filepath.Base(filepath.Dir(name)))
		}
	}
	return 0, errNoChild
}

// besideOthers is the noisy-neighbour workload: it measures short calls while another function saturates the processor.
func besideOthers(o Options) (r Result, err error) {
	r.Name = "functions-beside"
	l, err := startFunctions(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	const functionCount = 10
	for i := range int64(functionCount) {
		if err := l.deploy(smallFunctionName(i), smallFunction); err != nil {
			return r, err
		}
	}
	r.set("rate", float64(o.Rate))
	l.measureShortCalls(o, &r, functionCount, "alone")
	for _, f := range misbehavingFunctions {
		if err := l.deploy(f.name, f.code); err != nil {
			return r, err
		}
		var stop atomic.Bool
		var timeToAbort latencies
		var group sync.WaitGroup
		group.Go(func() {
			for !stop.Load() {
				began := time.Now()
				if err := l.callFunction(f.name); err != nil {
					timeToAbort.add(time.Since(began))
				}
			}
		})
		l.measureShortCalls(o, &r, functionCount, f.name)
		stop.Store(true)
		group.Wait()
		r.set("stopped_after_ms_"+f.name, timeToAbort.at(0.5))
		r.set("ratio_"+f.name, r.Figures["p99_ms_"+f.name]/r.Figures["p99_ms_alone"])
	}
	return r, nil
}

// measureShortCalls measures calls of small functions at a steady rate.
func (l *location) measureShortCalls(o Options, r *Result, functions int64, phase string) {
	var latency latencies
	var failed atomic.Int64
	var lastErr atomic.Pointer[error]
	call := func(i int64, planned time.Time) {
		if err := l.callFunction(smallFunctionName(i % functions)); err != nil {
			lastErr.Store(&err)
			failed.Add(1)
		}
		latency.add(time.Since(planned))
	}
	openLoop(o.Rate, o.Warmup, call)
	latency.clear()
	failed.Store(0)
	openLoop(o.Rate, o.Duration, call)
	r.set("p50_ms_"+phase, latency.at(0.5))
	r.set("p99_ms_"+phase, latency.at(0.99))
	r.set("failed_"+phase, float64(failed.Load()))
	if err := lastErr.Load(); err != nil {
		r.note("failed_"+phase, (*err).Error())
	}
}
