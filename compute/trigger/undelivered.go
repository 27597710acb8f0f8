package trigger

import (
	"cmp"
	"errors"
	"strings"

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

// Undelivered returns those of some subjects of a shard whose purge would delete what a function has queued for another subject
// (fabric.JoinSubjects), each with the problem for its receipt.
func Undelivered(f *fabric.Fabric, e fabric.Erasure) (held map[string]string, err error) {
	if _, isShard := region.CutShard(f.Scope.Region); !isShard {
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
	v := f.View() // one view shows all, because a timer, its message and its requests replace each other in one commit each
	s := queueSearch{fabric: f, view: v, shared: e.SharedSearch(v), held: map[string]string{}}
	for i := range all {
		fn := &all[i]
		what := "function " + fn.Name + ": "
		for _, prefix := range fn.TimerPrefixes() {
			s.documents(function.Timers, prefix, what+"a timer"+hasTwoSubjects+"let it fire, cancel it, or drop the function")
		}
		s.messages(fn.Name+TimersSuffix, what+"a fired timer"+hasTwoSubjects+"wait until it is handled")
		s.messages(fn.Name+RequestsSuffix, what+"an unsent request"+hasTwoSubjects+"wait until it is sent")
		s.messages(fn.Name+FaultsSuffix, what+"a fault"+hasTwoSubjects+"retry it if you need it, and let it expire, or drop the function")
	}
	s.documents(reserved.Exports, "", "a function's message in the outbox"+hasTwoSubjects+"wait until it is sent")
	return s.held, errors.Join(s.err, v.Close())
}

const hasTwoSubjects = " for another data subject also belongs to this one; "

// queueSearch collects the subjects that have to wait, and the first error.
type queueSearch struct {
	fabric *fabric.Fabric
	view   *fabric.View
	shared *fabric.SharedSearch
	held   map[string]string
	err    error
}

func (s *queueSearch) visit(key, problem string) {
	hash, err := s.shared.OfSecond(key)
	if s.err = cmp.Or(s.err, err); hash != "" {
		s.held[hash] = cmp.Or(s.held[hash], problem)
	}
}

// documents searches those of a collection whose keys have a prefix.
func (s *queueSearch) documents(collection, prefix, problem string) {
	if _, exists := s.view.Collection(collection); !exists {
		return
	}
	err := s.view.Each(collection, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		subject, _ := value.Lazy(d.Text).Get("subject")
		s.visit(subject.Str(), problem)
		return true
	})
	s.err = cmp.Or(s.err, err)
}

// messages searches those of a stream that not all subscriptions have handled, and all faults.
func (s *queueSearch) messages(name, problem string) {
	coll, exists := s.view.FindStream(name)
	if !exists || coll.Stream == nil {
		return
	}
	readers, err := partition.ReadersOf(stream.NewLog(s.fabric, coll.Name, coll.ID()), s.view, coll)
	if err == nil {
		_, err = readers.HaveParked(func(m *delivery.Message) bool { s.visit(string(m.Key), problem); return false })
	}
	if err == nil {
		err = stream.EachMessage(s.view, coll, func(m *delivery.Message) error {
			if strings.HasSuffix(name, FaultsSuffix) || !readers.HavePassed(m) {
				s.visit(string(m.Key), problem)
			}
			return nil
		})
	}
	s.err = cmp.Or(s.err, err)
}
