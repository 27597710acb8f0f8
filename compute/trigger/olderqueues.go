package trigger

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// An older version does not file a timer, request or export under the data subject of a bare key, and a timer passes that gap on to what its call
// queues. So in a shard, all that such a function has queued may have the data of any subject, unless its key has a second subject
// (fabric.JoinSubjects), which only newer versions write. The same search finds what any version has queued for subjects whose names
// did not fit into its key (scope.FitSubjects).

// maxTimerRemovals limits the commit of one OlderQueues. The purge is repeated while timers are left.
const maxTimerRemovals = 1000

// olderSearch collects the erased subjects that have to wait for such a function.
type olderSearch struct {
	fabric *fabric.Fabric
	view   *fabric.View
	erased []string
	older  bool                          // an older version may have run functions
	sound  map[string]*function.Function // by name, those that have lost no subject themselves; an earlier one of the name may have
	held   map[string]string
}

// OlderQueues returns those of some erased subjects of a shard that wait for what a function has queued without its subjects, each with the
// problem for its receipt. It removes the timers from before a function was dropped and deployed again, which never fire.
func OlderQueues(ctx context.Context, f *fabric.Fabric, erased []string) (held map[string]string, err error) {
	if _, isShard := region.CutShard(f.Scope.Region); !isShard || len(erased) == 0 {
		return nil, nil
	}
	parent, err := scope.DefiningFabric(f)
	if err != nil {
		return nil, err
	}
	all, err := function.All(parent)
	if err != nil {
		return nil, err
	}
	s := olderSearch{fabric: f, erased: erased, older: scope.HadOlder(parent, function.Collection), sound: map[string]*function.Function{}, held: map[string]string{}}
	for i := range all {
		if lost, err := all[i].MayHaveLostSubjects(parent); err != nil {
			return nil, err
		} else if !lost {
			s.sound[all[i].Name] = &all[i]
		}
	}
	s.view = f.View() // one view shows all, because a timer, its message and its requests replace each other in one commit each
	removals, err := s.timers()
	err = cmp.Or(err, s.exports())
	for _, coll := range s.view.Ground().Schema.All() {
		if coll.Stream != nil && coll.Placement == nil {
			err = cmp.Or(err, s.messages(coll))
		}
	}
	if err = errors.Join(err, s.view.Close()); err == nil && len(removals) > 0 {
		_, err = f.Commit(ctx, fabric.Transaction{Writes: removals, IgnoreSubjects: true})
	}
	return s.held, err
}

// hold makes the subjects wait for something that an older version may have queued.
func (s *olderSearch) hold(name, key, what string) {
	if s.older && fabric.SecondSubject(s.fabric.Scope.Region, key) == "" {
		s.holdOthers(key, "function "+name+": an older version may have run it, so values of the data subject may be in "+what)
	}
}

// holdUnnamed makes the subjects wait if a key or some stored bytes have the mark of scope.FitSubjects.
func (s *olderSearch) holdUnnamed(name, key, what string, stored ...[]byte) {
	if scope.HasUnnamed(s.fabric.Scope.Region, append(stored, []byte(key))...) {
		first, _, _ := strings.Cut(key, "/")
		s.holdOthers(first, "function "+name+": the names of a call's data subjects were too long to record, so values of this one may be in "+what)
	}
}

// holdOthers makes the subjects wait, except the one whose purge deletes the thing by its key.
func (s *olderSearch) holdOthers(key, problem string) {
	if len(s.held) == len(s.erased) {
		return
	}
	own := ""
	if subject := scope.Subject(s.fabric.Scope.Region, key); subject != "" {
		own = region.RecordKey(subject)
	}
	for _, hash := range s.erased {
		if hash != own && s.held[hash] == "" {
			s.held[hash] = problem
		}
	}
}

// timers searches the timers, and returns the removals of those that never fire.
func (s *olderSearch) timers() (removals []fabric.Write, err error) {
	if _, exists := s.view.Collection(function.Timers); !exists {
		return nil, nil
	}
	err = s.view.Each(function.Timers, "", false, func(d fabric.Document) bool {
		if strings.HasPrefix(d.Key, fabric.TimerArrivedPrefix) || strings.HasPrefix(d.Key, fabric.TimerLeftPrefix) {
			return true
		}
		name, tag := function.TimerOwner(d.Key)
		subject, _ := value.Lazy(d.Text).Get("subject")
		s.holdUnnamed(name, subject.Str(), "a timer; let it fire, cancel it, or drop the function and deploy it again, which deletes its timers")
		switch fn, known := s.sound[name]; {
		case known && !fn.Succeeds(tag), !s.older && !scope.HasUnnamed(s.fabric.Scope.Region, []byte(subject.Str())):
		case known && len(removals) < maxTimerRemovals:
			removals = append(removals, function.DropTimer("", strings.Clone(d.Key)))
		default:
			s.hold(name, subject.Str(), "a timer; let its timers fire, cancel them, or drop the function and deploy it again"+scope.OnceUpgraded+", which deletes them")
		}
		return true
	})
	return removals, err
}

// tracedSince returns the time from which all that is queued under a function's name has its subjects, and the advice for a receipt
// that waits for something earlier.
func (s *olderSearch) tracedSince(name string) (ms int64, advice string) {
	const prefix = ", and if new ones keep coming, "
	fn, known := s.sound[name]
	switch {
	case !known:
		return math.MaxInt64, prefix + "drop the function and deploy it again" + scope.OnceUpgraded
	case fn.TracedMs == 0:
		return math.MaxInt64, prefix + "deploy the function again" + scope.OnceUpgraded
	}
	return fn.TracedMs, ""
}

// exports searches the unsent messages of functions to global streams.
func (s *olderSearch) exports() error {
	if _, exists := s.view.Collection(reserved.Exports); !exists {
		return nil
	}
	return s.view.Each(reserved.Exports, "", false, func(d fabric.Document) bool {
		name := export.FunctionOf(d.Key)
		subject, _ := value.Lazy(d.Text).Get("subject")
		s.holdUnnamed(name, subject.Str(), "its messages in the outbox; wait until they are sent")
		if since, advice := s.tracedSince(name); name != "" && d.Stamp.Time.Millis() < since {
			s.hold(name, subject.Str(), "its messages in the outbox; wait until they are sent, see the function's status if that lasts"+advice)
		}
		return true
	})
}

// messages searches a stream, if it has the fired timers, the requests or the faults of a function.
func (s *olderSearch) messages(coll *fabric.Collection) error {
	at := max(strings.LastIndexByte(coll.Name, '-'), 0)
	name, suffix := coll.Name[:at], coll.Name[at:]
	if suffix != TimersSuffix && suffix != RequestsSuffix && suffix != FaultsSuffix {
		return nil
	}
	since, advice := s.tracedSince(name)
	what := "the stream " + coll.Name + "; let its messages expire" + advice
	visit := func(m *delivery.Message) error {
		key := string(m.Key)
		if id, subject, found := strings.Cut(key, " "); found && function.IsTimerID(id, m.EventTime) {
			key = subject
		}
		s.holdUnnamed(name, key, "the stream "+coll.Name+"; let its messages expire", m.Properties, m.Payload)
		if !s.older {
			return nil
		}
		isOlder := m.Stamp.Time.Millis() < since && (suffix != FaultsSuffix || isFaultOfQueue(name, m))
		if isOlder || suffix == FaultsSuffix && isFaultOfExport(m) {
			s.hold(name, key, what)
		}
		return nil
	}
	readers, err := partition.ReadersOf(stream.NewLog(s.fabric, coll.Name, coll.ID()), s.view, coll)
	if err == nil {
		_, err = readers.HaveParked(func(m *delivery.Message) bool { return visit(m) != nil })
	}
	return cmp.Or(err, stream.EachMessage(s.view, coll, visit))
}

// isFaultOfQueue reports whether a fault quotes a timer or request of a function. Any other has the key of its message, by which an erasure finds it.
func isFaultOfQueue(name string, m *delivery.Message) bool {
	content, _ := value.Parse(m.Payload, value.DefaultLimits) // other payloads quote no event
	event, _ := content.Get("event")
	source, _ := event.Get("stream")
	return strings.HasSuffix(source.Str(), name+TimersSuffix) || strings.HasSuffix(source.Str(), name+RequestsSuffix)
}

// isFaultOfExport reports whether a fault quotes a function's message from the outbox. That can be much older than the fault.
func isFaultOfExport(m *delivery.Message) bool {
	content, _ := value.Parse(m.Payload, value.DefaultLimits) // other payloads quote no message
	_, ofFunction := content.Get(export.Function)
	_, hasMessage := content.Get("document")
	return ofFunction && hasMessage
}
