// Package derived keeps a caller from reading forbidden data through copies that the database makes of it.
//
// Suppose that a caller may not read the stream orders. Its dead-letter stream holds copies of orders, and must be hidden too. Such a
// stream is called derived, as are those of failures, queued requests and logs. It records where its data comes from (stream.Sources),
// and a caller may read it only if the caller sees all of each source. The rule is part of the caller's permissions (policy.Rights),
// so it holds on every read path. In the code, a stream is a collection whose field Stream is set.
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

// Restrict returns the rights for one API call: those that the caller's roles grant, less those that this package withdraws.
// Administrators of the fabric keep all rights.
func Restrict(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil || rights.Fabric().Has(policy.Admin) {
		return rights
	}
	rights = rights.WithStreamLookup(func(name string) bool {
		coll, ok := find(f, name)
		return ok && coll.Stream != nil
	})
	l := &limit{fabric: f, roles: rights}
	return rights.WithLimit(&policy.Limit{Withdrawn: l.withdrawnRights, Tightened: l.hasTightened, FieldSources: l.fieldCopies, Compacted: l.isCompacted, Sharded: l.sharded})
}

func (l *limit) isCompacted(name string) bool {
	coll, ok := find(l.fabric, name)
	return ok && coll.Stream != nil && coll.Stream.Compact != 0
}

// find looks a collection up in a fabric. Rows that only certain locations may store are kept in a separate fabric, a region. A call
// in a region can also read the main fabric (the parent), so find falls back to that.
func find(f *fabric.Fabric, name string) (*fabric.Collection, bool) {
	coll, ok := f.Collection(name)
	if !ok && f.Scope.Region != "" {
		if parent := f.Scope.Parent(); parent != nil {
			return parent.Collection(name)
		}
	}
	return coll, ok
}

// fieldCopies maps each field that repeats other fields of its document to those fields. For example, the payload of a retained
// message encodes its value, and would reveal it.
func (l *limit) fieldCopies(name string) map[string][]string {
	coll, _ := find(l.fabric, name)
	return retained.DerivedFields(coll)
}

// withdrawnRights returns the rights that the caller loses on a collection. It remembers the streams that it allows, for hasTightened.
func (l *limit) withdrawnRights(name string) policy.Right {
	// This collection stores the saved queries. Pipelines (streaming SQL jobs) can send their output to one, and a direct write would
	// bypass the check of queries that are used in this way.
	if name == queryworker.Collection {
		if _, pipelines := find(l.fabric, reserved.Pipelines); pipelines {
			return policy.Write | policy.Admin
		}
	}
	coll, ok := find(l.fabric, name)
	var withdrawn policy.Right
	// Subscribers receive the documents of retained messages, so writing one is publishing.
	if ok && coll.Extra[fabric.RetainsOption] != "" && !l.roles.Collection(strings.TrimSuffix(name, stream.RetainedSuffix)).WritesAll() {
		withdrawn = policy.Write | policy.Admin
	}
	if ok && !l.seesSources(coll, nil) {
		return withdrawn | policy.Read
	}
	if ok && coll.Stream != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.readable == nil {
			l.readable = map[string]bool{}
		}
		l.readable[name] = true
	}
	return withdrawn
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
	if publisher, isChangeStream := rows.PublisherOf(source); isChangeStream {
		source = publisher // a change stream stands for its collection
	}
	if coll, ok := find(l.fabric, source); ok {
		return l.seesSources(coll, visited)
	}
	return l.roles.WithStreamLookup(func(string) bool { return true }).Collection(source).SeesAll() // the dropped source may have been a stream
}

// WithTopics returns the rights of an MQTT client, whose roles can also grant access by topic filter. The rights must come from
// Restrict. No filter grants access to a collection's change stream, and none lets a client publish to a derived stream.
func WithTopics(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil {
		return rights
	}
	return rights.WithTopics(stream.TopicsStream, func(name string) policy.Right {
		coll, ok := f.Collection(name)
		switch _, isChangeStream := rows.PublisherOf(name); {
		case !ok || coll.Stream == nil || isChangeStream:
			return 0
		case len(stream.Sources(coll)) > 0:
			return policy.Read
		}
		return policy.Read | policy.Write
	})
}
