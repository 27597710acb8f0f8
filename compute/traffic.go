package compute

import (
	"cmp"
	"slices"
	"sync"
)

// Use is what a worker (a function or pipeline) does with an Endpoint.
type Use string

// The values of Use.
const (
	Input  Use = "input"  // it handles the messages or changes
	Lookup Use = "lookup" // it reads documents
	Output Use = "output"
)

// The kinds of endpoints within a fabric. Other endpoints have the type of their source or sink as their kind.
const (
	KindStream     = "stream"
	KindCollection = "collection"
)

// Endpoint is a stream, collection, source or sink, as one function or pipeline uses it.
type Endpoint struct {
	Use        Use
	Kind, Name string
}

// Connection is an Endpoint with its metrics.
type Connection struct {
	Endpoint
	Count   uint64 // messages or documents at this location since it has started
	Backlog int64  // unprocessed messages of an input
}

// HideCounts clears the metrics of the streams and collections that are not visible.
func HideCounts(connections []Connection, isVisible func(name string) bool) {
	for i, c := range connections {
		if (c.Kind == KindStream || c.Kind == KindCollection) && !isVisible(c.Name) {
			connections[i] = Connection{Endpoint: c.Endpoint}
		}
	}
}

// Bounds of a Traffic.
const (
	maxTrafficWorkers   = 2000 // at this size most entries belong to dropped workers, so all counts are reset
	maxTrafficEndpoints = 256  // per worker
)

// Traffic counts in memory what functions or pipelines read and write. The zero value is empty. It is safe for concurrent use.
type Traffic struct {
	mu      sync.Mutex
	workers map[string]workerTraffic
}

type workerTraffic struct {
	version string
	counts  map[Endpoint]uint64
}

// Add counts n messages or documents. It discards the counts of any other version of the worker.
func (t *Traffic) Add(worker, version string, e Endpoint, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w, known := t.workers[worker]
	if !known && (t.workers == nil || len(t.workers) >= maxTrafficWorkers) {
		t.workers = map[string]workerTraffic{}
	}
	if !known || w.version != version {
		w = workerTraffic{version, map[Endpoint]uint64{}}
		t.workers[worker] = w
	}
	if count, counted := w.counts[e]; counted || len(w.counts) < maxTrafficEndpoints {
		w.counts[e] = count + uint64(n)
	}
}

// Connections returns the counts of one version of a worker, sorted by name.
func (t *Traffic) Connections(worker, version string) (out []Connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.workers[worker]; w.version == version {
		for e, n := range w.counts {
			out = append(out, Connection{Endpoint: e, Count: n})
		}
	}
	slices.SortFunc(out, func(a, b Connection) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Use, b.Use)) })
	return out
}
