package pipelinerunner

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A purge deletes every message with a value of its subject. So it waits while a pipeline has not delivered one that also has the values
// of others. One view shows all of those, because a request, its fault and its retry replace each other in one commit each.

// queueSearch collects the subjects that have to wait for a delivery.
type queueSearch struct {
	view   *fabric.View
	shared *fabric.SharedSearch
	erased []string // those of the subjects that were not just moved
	held   map[string]string
}

// Undelivered returns those of some subjects of a region whose purge would delete undelivered values of others, each with the
// problem for its receipt. The subjects must have left the state of all pipelines (Holdups).
func Undelivered(f *fabric.Fabric, e fabric.Erasure) (held map[string]string, err error) {
	all, err := ListInherited(f)
	if err != nil {
		return nil, err
	}
	v := f.View()
	defer closeView(v)
	pending, err := fabric.PendingErasures(v)
	s := queueSearch{view: v, shared: e.SharedSearch(v), held: map[string]string{},
		erased: slices.DeleteFunc(pending, func(hash string) bool { return !slices.Contains(e.Subjects, hash) })}
	for i := range all {
		if d := &all[i]; d.Scope.Regional() {
			err = errors.Join(err, s.searchRequests(f, d), s.searchFaults(d))
		}
	}
	return s.held, errors.Join(err, s.searchExports(), s.searchUnclearMarks(f))
}

func (s *queueSearch) hold(hashes []string, problem string) {
	for _, hash := range hashes {
		s.held[hash] = cmp.Or(s.held[hash], problem)
	}
}

// visitor returns the function that searches an undelivered message of a stream.
func (s *queueSearch) visitor(name, problem string) func(*delivery.Message) error {
	return func(m *delivery.Message) error {
		if IsUnlisted(name, m.Properties, m.Payload) {
			s.hold(s.erased, fabric.UnlistedProblem("stream "+name))
		}
		hashes, err := s.shared.Next(string(m.Key), fabric.ListedSubjects(m.Properties), m.Key, m.Payload)
		s.hold(hashes, problem)
		return err
	}
}

const (
	hasShared = " has values of the data subject and of others; "
	untilSent = "wait until it is sent, and see the pipeline's status if that lasts"
)

func (s *queueSearch) searchRequests(f *fabric.Fabric, d *Definition) error {
	name := d.Name + OutboxSuffix
	coll, exists := s.view.FindStream(name)
	if !exists || coll.Stream == nil || !d.HasOutbox() {
		return nil
	}
	visit := s.visitor(name, "pipeline "+d.Name+": an unsent request"+hasShared+untilSent)
	subscription, err := partition.Lookup(stream.NewLog(f, name, coll.ID()), d.outboxSubscription())
	switch {
	case err != nil:
		return err
	case subscription != nil:
		return subscription.EachUnhandled(s.view, coll, visit)
	}
	return stream.EachMessage(s.view, coll, func(m *delivery.Message) error {
		if m.Stamp.Time.Millis() < d.outboxStart() {
			return nil
		}
		return visit(m)
	})
}

func (s *queueSearch) searchFaults(d *Definition) error {
	owner := d.FaultOwner()
	return owner.EachUnretried(s.view, s.visitor(owner.FaultStream, "pipeline "+d.Name+": a fault"+hasShared+
		"let it expire, or run `selvedge pipeline faults retry` in the region, with `--since` to discard it"))
}

func (s *queueSearch) searchExports() (err error) {
	if _, exists := s.view.Collection(reserved.Exports); !exists {
		return nil
	}
	scanErr := s.view.Each(reserved.Exports, "", false, func(d fabric.Document) bool {
		if name := export.PipelineOf(d.Key); name != "" {
			err = s.searchExport(name, d.Text)
		}
		return err == nil
	})
	return cmp.Or(err, scanErr)
}

func (s *queueSearch) searchExport(pipeline string, text []byte) error {
	var row export.Row
	if err := json.Unmarshal(text, &row); err != nil || row.AggregatesOnly {
		return err
	}
	lines := fabric.SplitSubjects(row.Subjects)
	hashes, err := s.shared.Next(row.Subject, lines, text)
	s.hold(hashes, "pipeline "+pipeline+": a row in the outbox"+hasShared+untilSent)
	if !slices.Contains(lines, fabric.SubjectsEnd) {
		s.hold(s.erased, "pipeline "+pipeline+": a row in the outbox is from an older version or from its state, and may have values of the data subject; "+untilSent)
	}
	return err
}
