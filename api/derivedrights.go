package api

import (
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// A derived stream holds copies that the database makes of other data: dead letters, faults, queued requests, logs. Its sources are options of the
// stream (derivedsources.go), and a caller may read it only if the caller sees all of each source. The rule is part of Call.Rights, so it holds on
// every read path.

// A source is the name of a collection or stream, or one of these. No collection has such a name.
const (
	allData      = "*"       // every collection
	workerSource = "worker/" // before the name of a function or pipeline: its text
	allWorkers   = workerSource + "*"
)

// extraSource stands before a source in CollectionSpec.Extra. Each source is an option of its own, so concurrent additions merge.
const extraSource = "source:"

// sourcesOf lists the direct sources of a collection or stream.
func sourcesOf(in *fabric.Collection) (sources []string) {
	if stream, named := strings.CutSuffix(in.Name, RetainedEnd); named && retains(in) {
		return []string{stream}
	}
	if in.Stream == nil {
		return nil
	}
	if in.Name == logStream || in.Name == metricStream {
		sources = append(sources, allWorkers)
	}
	for option := range in.Extra {
		if source, is := strings.CutPrefix(option, extraSource); is {
			sources = append(sources, source)
		}
	}
	return sources
}

// derivedLimit applies the rule to the rights of one call.
type derivedLimit struct {
	fabric *fabric.Fabric
	roles  *policy.Rights // without the limit

	mu       sync.Mutex
	readable map[string]bool // streams that the call was allowed to read
}

// limitRights applies the rules that depend on what is in the fabric. Its administrators keep all rights.
func limitRights(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil || rights.Fabric().Has(policy.Admin) {
		return rights
	}
	rights = rights.KnowingStreams(func(name string) bool {
		in, ok := f.Collection(name)
		return ok && in.Stream != nil
	})
	l := &derivedLimit{fabric: f, roles: rights}
	return rights.Limited(&policy.Limit{Withdrawn: l.withdrawn, Tightened: l.tightened})
}

func (l *derivedLimit) withdrawn(name string) policy.Right {
	if name == queryworker.Collection { // a direct write would bypass mayEditQuery
		if _, pipelines := l.fabric.Collection(PipelinesCollection); pipelines {
			return policy.Write | policy.Admin
		}
	}
	in, ok := l.fabric.Collection(name)
	if ok && !l.seesSources(in, nil) {
		return policy.Read
	}
	if ok && in.Stream != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.readable == nil {
			l.readable = map[string]bool{}
		}
		l.readable[name] = true
	}
	return 0
}

// tightened tells whether a stream that the call may be reading has got a source that the caller does not see.
func (l *derivedLimit) tightened() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range l.readable {
		if in, ok := l.fabric.Collection(name); ok && !l.seesSources(in, nil) {
			return true
		}
	}
	return false
}

// seesSources follows sources that are derived themselves. visited ends circles, and is nil at first.
func (l *derivedLimit) seesSources(in *fabric.Collection, visited map[string]bool) bool {
	sources := sourcesOf(in)
	if len(sources) > 0 && visited == nil {
		visited = map[string]bool{}
	}
	return !slices.ContainsFunc(sources, func(source string) bool { return !l.sees(source, visited) })
}

func (l *derivedLimit) sees(source string, visited map[string]bool) bool {
	switch worker, isWorker := strings.CutPrefix(source, workerSource); {
	case source == allData:
		return l.roles.SeesEverything()
	case source == allWorkers:
		return l.roles.ReadsAllWorkers()
	case isWorker:
		return l.roles.Worker(worker).Has(policy.Read)
	case visited[source]:
		return true
	}
	visited[source] = true
	if !l.roles.Collection(source).SeesAll() {
		return false
	}
	if publisher, events := rows.PublisherOf(source); events {
		source = publisher
	}
	if in, ok := l.fabric.Collection(source); ok {
		return l.seesSources(in, visited)
	}
	return l.roles.KnowingStreams(func(string) bool { return true }).Collection(source).SeesAll() // the dropped source may have been a stream
}
