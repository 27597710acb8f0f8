// Package derived keeps a caller from reading forbidden data through copies that the database makes of it.
//
// Suppose that a caller may not read the stream orders. Its dead-letter stream holds copies of orders, and must be hidden too. Such a
// stream is called derived, as are those of failures, queued requests and logs. It records where its data comes from (stream.Sources),
// and a caller may read it only if the caller sees all of each source. The rule is part of the caller's permissions (policy.Rights),
// so it holds on every read path. In the code, a stream is a collection whose field Stream is set.
package derived

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/retained"
)

// Streams tells what only the layer above knows of a stream.
type Streams interface {
	TakesEitherPrefix(f *fabric.Fabric, name string) bool // see policy.ImpliedStream
}

// limit withdraws from one call the right to read derived streams whose sources it cannot see in full.
type limit struct {
	fabric *fabric.Fabric
	roles  *policy.Rights // without the limit
	// onlyStreams says that a name means the stream, even if a collection has it too.
	onlyStreams bool
	streams     Streams
	implied     sync.Map // the answers of streams, which reads all pipelines for each

	mu       sync.Mutex
	readable map[string]bool // streams that the call was allowed to read
}

// Restrict returns the rights for one API call: those that the caller's roles grant, less those that this package withdraws.
// Administrators of the fabric keep all rights. onlyStreams is for protocols that know no collections.
func Restrict(f *fabric.Fabric, rights *policy.Rights, onlyStreams bool, streams Streams) *policy.Rights {
	if f == nil || rights.Fabric().Has(policy.Admin) {
		return rights
	}
	l := &limit{fabric: f, onlyStreams: onlyStreams, streams: streams}
	l.roles = rights.WithStreamLookup(l.lookupStream)
	return l.roles.WithLimit(&policy.Limit{Withdrawn: l.withdrawnRights, Tightened: l.hasTightened, FieldSources: l.fieldCopies, Compacted: l.isCompacted, Sharded: l.sharded})
}

func (l *limit) lookupStream(name string) policy.Stream {
	coll, _ := l.find(name)
	return l.describe(coll)
}

func (l *limit) describe(coll *fabric.Collection) policy.Stream {
	s := Describe(l.fabric, coll)
	if s.Name == "" || !l.roles.DependsOnImplied(s.Kind) {
		return s
	}
	implied, known := l.implied.Load(s.Name)
	if !known {
		implied = l.streams.TakesEitherPrefix(l.fabric, s.Name)
		l.implied.Store(s.Name, implied)
	}
	if implied == true {
		s.Kind |= policy.ImpliedStream
	}
	return s
}

// Describe returns what rights need to know of a stream, except for policy.ImpliedStream. It is zero if coll is nil or no stream.
func Describe(f *fabric.Fabric, coll *fabric.Collection) (s policy.Stream) {
	if coll == nil || coll.Stream == nil {
		return s
	}
	if s.Name = coll.Name; coll.Local {
		s.Kind |= policy.LocalStream
	}
	if own, _ := f.Schema().Identified(coll.Identity()); own == nil && f.Scope.Region != "" && f.Scope.Parent() != nil {
		f = f.Scope.Parent()
	}
	if f.Schema().HasBothKinds(coll.StoredName()) {
		s.Kind |= policy.PairedStream
	}
	if f.Schema().SharesName(coll) {
		s.Kind |= policy.SharedName
	}
	return s
}

// find looks up what the call means by a name.
func (l *limit) find(name string) (*fabric.Collection, bool) {
	if l.onlyStreams || name != streamname.Bare(name) {
		return findWith((*fabric.Fabric).FindStream, l.fabric, name)
	}
	return find(l.fabric, name)
}

// toStream returns the caller's rights to the stream that a name means, even if a collection has the name too. If there is none,
// it returns those that a stream of that name would have.
func (l *limit) toStream(name string) *policy.Collection {
	coll, _ := findWith((*fabric.Fabric).FindStream, l.fabric, name)
	s := l.describe(coll)
	s.Name = cmp.Or(s.Name, name)
	return l.roles.WithStreamLookup(func(string) policy.Stream { return s }).Collection(name)
}

func (l *limit) isCompacted(name string) bool {
	coll, ok := l.find(name)
	return ok && coll.Stream != nil && coll.Stream.Compact != 0
}

// find looks a collection up in a fabric. Rows that only certain locations may store are kept in a separate fabric, a region. A call
// in a region can also read the main fabric (the parent), so find falls back to that.
func find(f *fabric.Fabric, name string) (*fabric.Collection, bool) {
	return findWith((*fabric.Fabric).Collection, f, name)
}

func findWith(lookup func(*fabric.Fabric, string) (*fabric.Collection, bool), f *fabric.Fabric, name string) (*fabric.Collection, bool) {
	coll, ok := lookup(f, name)
	if !ok && f.Scope.Region != "" {
		if parent := f.Scope.Parent(); parent != nil {
			return lookup(parent, name)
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
	coll, ok := l.find(name)
	var withdrawn policy.Right
	// Subscribers receive the documents of retained messages, so writing one is publishing.
	if ok && coll.Extra[fabric.RetainsOption] != "" && !l.toStream(strings.TrimSuffix(name, stream.RetainedSuffix)).WritesAll() {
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
		if coll, ok := findWith((*fabric.Fabric).FindStream, l.fabric, name); ok && !l.seesSources(coll, nil) {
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
	if named, ok := findWith((*fabric.Fabric).FindStream, l.fabric, source); ok && named.Name != source { // the name can mean this stream or a collection
		if !l.seesSource(named.Name, visited) {
			return false
		}
		if source != streamname.Bare(source) {
			return true
		}
	}
	roles := l.roles
	if coll, ok := find(l.fabric, source); ok && coll.Stream == nil && l.onlyStreams {
		roles = roles.WithStreamLookup(nil)
	}
	if !roles.Collection(source).SeesAll() {
		return false
	}
	if publisher, isChangeStream := rows.PublisherOf(source); isChangeStream {
		source = publisher // a change stream stands for its collection
	}
	if coll, ok := find(l.fabric, source); ok {
		return l.seesSources(coll, visited)
	}
	bare, local, prefixed := streamname.Split(source)
	for _, kind := range []policy.StreamKind{0, policy.LocalStream} { // the dropped source may have been a stream
		dropped := policy.Stream{Name: bare, Kind: kind}
		if prefixed {
			dropped.Name, dropped.Kind = source, kind|policy.SharedName
		}
		if (!prefixed || local == (kind == policy.LocalStream)) && !l.roles.WithStreamLookup(func(string) policy.Stream { return dropped }).Collection(source).SeesAll() {
			return false
		}
	}
	return true
}

// WithTopics returns the rights of an MQTT client, whose roles can also grant access by topic filter. The rights must come from
// Restrict. No filter grants access to a collection's change stream, and none lets a client publish to a derived stream.
func WithTopics(f *fabric.Fabric, rights *policy.Rights) *policy.Rights {
	if f == nil {
		return rights
	}
	return rights.WithTopics(stream.TopicsStream, func(name string) policy.Right {
		coll, ok := f.FindStream(name)
		switch _, isChangeStream := rows.PublisherOf(name); {
		case !ok || coll.Stream == nil || isChangeStream:
			return 0
		case len(stream.Sources(coll)) > 0:
			return policy.Read
		}
		return policy.Read | policy.Write
	})
}
