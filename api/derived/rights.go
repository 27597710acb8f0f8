// Package derived restricts the rights of a caller to the data that the database derives from other data.
//
// A derived stream holds copies that the database makes of other data: dead letters, failures, queued requests, logs. Its sources are options of the
// stream (stream.Sources), and a caller may read it only if the caller sees all of each source. The rule is part of the caller's rights, so it holds on
// every read path.
package derived

import (
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/retained"
)

// limit withdraws from one call the right to read derived streams whose sources it cannot see in full.
type limit struct {
	fabric *fabric.Fabric
	roles  *policy.Rights // without the limit

	mu       sync.Mutex
	readable map[string]bool // streams that the call was allowed to read
}

// Restrict applies the rules that depend on what is in the fabric. Its administrators keep all rights.
func Restrict(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil || rights.Fabric().Has(policy.Admin) {
		return rights
	}
	rights = rights.WithStreamLookup(func(name string) bool {
		coll, ok := find(f, name)
		return ok && coll.Stream != nil
	})
	l := &limit{fabric: f, roles: rights}
	return rights.WithLimit(&policy.Limit{Withdrawn: l.withdrawnRights, Tightened: l.hasTightened, Copies: l.fieldCopies})
}

// find looks a collection up in a fabric. If the fabric is a region (a geo-partition of another one), it falls back to the
// parent, whose collections the region's calls can read.
func find(f *fabric.Fabric, name string) (*fabric.Collection, bool) {
	coll, ok := f.Collection(name)
	if !ok && f.Scope.Region != "" {
		if parent := f.Scope.Parent(); parent != nil {
			return parent.Collection(name)
		}
	}
	return coll, ok
}

// fieldCopies maps each derived field of a collection to the fields whose values it contains.
func (l *limit) fieldCopies(name string) map[string][]string {
	coll, _ := find(l.fabric, name)
	return retained.DerivedFields(coll)
}

func (l *limit) withdrawnRights(name string) policy.Right {
	if name == queryworker.Collection { // a direct write would bypass the check of saved queries that pipelines use as sinks
		if _, pipelines := find(l.fabric, reserved.Pipelines); pipelines {
			return policy.Write | policy.Admin
		}
	}
	coll, ok := find(l.fabric, name)
	if ok && !l.seesSources(coll, nil) {
		return policy.Read
	}
	if ok && coll.Stream != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.readable == nil {
			l.readable = map[string]bool{}
		}
		l.readable[name] = true
	}
	return 0
}

// hasTightened reports whether a stream that the call may be reading has gained a source that the caller cannot see.
func (l *limit) hasTightened() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range l.readable {
		if coll, ok := find(l.fabric, name); ok && !l.seesSources(coll, nil) {
			return true
		}
	}
	return false
}

// seesSources reports whether the caller can read all sources of a collection, recursively. visited breaks cycles, and is nil at first.
func (l *limit) seesSources(coll *fabric.Collection, visited map[string]bool) bool {
	sources := stream.Sources(coll)
	if len(sources) > 0 && visited == nil {
		visited = map[string]bool{}
	}
	return !slices.ContainsFunc(sources, func(source string) bool { return !l.seesSource(source, visited) })
}

// seesSource reports whether the caller can read all of one source. A source is a collection, a stream, the code of a function
// or pipeline (a worker), or a wildcard.
func (l *limit) seesSource(source string, visited map[string]bool) bool {
	switch worker, isWorker := strings.CutPrefix(source, stream.WorkerSource); {
	case source == stream.AllData:
		return l.roles.SeesEverything()
	case source == stream.AllWorkers:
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
		source = publisher // a change stream stands for its collection
	}
	if coll, ok := find(l.fabric, source); ok {
		return l.seesSources(coll, visited)
	}
	return l.roles.WithStreamLookup(func(string) bool { return true }).Collection(source).SeesAll() // the dropped source may have been a stream
}

// WithTopics returns the rights of an MQTT client, in which topic patterns apply. The rights must come from Restrict. No pattern reaches
// the changes of a collection, and none lets a client publish to a derived stream.
func WithTopics(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil {
		return rights
	}
	return rights.WithTopics(stream.TopicsStream, func(name string) policy.Right {
		coll, ok := f.Collection(name)
		switch _, events := rows.PublisherOf(name); {
		case !ok || coll.Stream == nil || events:
			return 0
		case len(stream.Sources(coll)) > 0:
			return policy.Read
		}
		return policy.Read | policy.Write
	})
}
