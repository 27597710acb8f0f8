package pipelinerunner

import (
	"errors"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// regionSubjects implements flow.Subjects for one step.
type regionSubjects struct {
	scope  fabric.Scope
	view   *fabric.View
	erased map[string]bool // a cache; nil if the region has never erased or moved a subject
	err    error           // a failed read, after which the step must not commit

	bareNames map[string]bool // unless nil, it collects those in the placeholders that OfMessage returns

	gathered []string // the pipeline also has the subjects of these shards or regions, under their aliases
	joined   []string // and those of these shards, but only through joins, so they give no message its key
}

const maxCachedSubjects = 1 << 16

func newRegionSubjects(scope fabric.Scope, v *fabric.View) *regionSubjects {
	s := &regionSubjects{scope: scope, view: v}
	if _, exists := v.Collection(reserved.Subjects); exists {
		s.erased = map[string]bool{}
	}
	return s
}

func (s *regionSubjects) Of(key string) string {
	subject := s.named(key)
	if subject == "" {
		subject = subjectAmong(s.joined, key)
	}
	return s.localName(subject)
}

func (s *regionSubjects) OfMessage(key, payload []byte) string {
	subject := scope.SubjectOfMessage(s.view.Ground().Schema, s.scope.Region, string(key), payload)
	if scope.IsPlaceholder(s.scope.Region, subject) && s.bareNames != nil {
		for name := range scope.PlaceholderNames(s.scope.Region, []byte(subject)) {
			s.bareNames[name] = true
		}
	}
	return subject
}

// hasBareKeys reports whether the publishers of the input choose the keys of a sharded stream. Older versions give such events no subject.
func (d *Definition) hasBareKeys(parent *fabric.Fabric) bool {
	coll, exists := parent.FindStream(d.Scope.input)
	return exists && coll.Placement != nil && coll.Placement.ShardBy != "" && coll.Publisher.Name == ""
}

// addSubjectOfKey follows setSubject for a fault or a late copy of a message, whose key may be bare.
func (o *Output) addSubjectOfKey(m *delivery.Message) {
	if o.region == nil {
		return
	}
	subject := o.region.subjects.OfMessage(m.Key, m.Payload)
	if subject != "" && o.subject == "" {
		o.owners = []string{subject}
	}
	o.subjectErasedOrMoved = o.subjectErasedOrMoved || o.region.subjects.Erased([]byte(subject))
}

// named returns the subject that a key or an _id names, or "" unless the pipeline tracks it.
func (s *regionSubjects) named(key string) string {
	if own := scope.Subject(s.scope.Region, key); own != "" {
		return own
	}
	return subjectAmong(s.gathered, key)
}

func subjectAmong(regions []string, key string) string {
	if regions == nil {
		return ""
	}
	_, keyInID, _ := strings.Cut(key, "/")
	for _, candidate := range []string{key, keyInID} {
		if of, ok := region.OfKey(candidate); ok && slices.Contains(regions, of) {
			return scope.Subject(of, candidate)
		}
	}
	return ""
}

// namedIn returns the subject in a key, or else the first that a top-level field of a row names.
func (s *regionSubjects) namedIn(key, row []byte) string {
	if subject := s.named(string(key)); subject != "" {
		return subject
	}
	content, _ := value.Parse(row, value.DefaultLimits) // other payloads name no subject
	for _, m := range content.Members() {
		if subject := s.named(m.Value.Str()); subject != "" {
			return subject
		}
	}
	return ""
}

// localName returns the name by which this region knows a result of named.
func (s *regionSubjects) localName(subject string) string {
	if of, _ := region.OfKey(subject); subject == "" || of == s.scope.Region {
		return subject
	}
	return region.Alias(s.scope.Region, region.RecordKey(subject))
}

func (s *regionSubjects) Erased(subject []byte) bool {
	erased, known := s.erased[string(subject)]
	if known || s.erased == nil {
		return erased
	}
	err := s.scope.CheckSubject(s.view, string(subject))
	switch code := fabric.CodeOf(err); {
	case code == fabric.SubjectErased:
		erased = true
	case err != nil && code != fabric.SubjectMoving && code != fabric.SubjectMoved:
		s.err = err
	}
	if len(s.erased) < maxCachedSubjects {
		s.erased[string(subject)] = erased
	}
	return erased
}

// Hash leaves a placeholder as it is. An erasure must find that, and does not complete while it is stored.
func (s *regionSubjects) Hash(subject []byte) string {
	if scope.IsPlaceholder(s.scope.Region, string(subject)) {
		return string(subject)
	}
	return region.RecordKey(string(subject))
}

func (s *regionSubjects) HashErased(hash []byte) bool {
	erased, err := fabric.IsErased(s.view, string(hash))
	if err != nil {
		s.err = err
	}
	return erased
}

// listOwners sets the subjects whose values the current row holds. If the state has kept an erased one for the sake of others, the row
// is not filed under it, which would discard the row.
func (o *Output) listOwners(list func(flow.Subjects, int64) []string) {
	if o.region == nil {
		return
	}
	o.owners = list(o.region.subjects, o.region.nowMs)
	if !o.subjectErasedOrMoved || !o.region.subjects.Erased([]byte(o.subject)) {
		return
	}
	if len(o.owners) > 1 && slices.Contains(o.owners, o.subject) || slices.Contains(o.owners, flow.UnknownSubjects(o.region.nowMs)) {
		o.subject, o.subjectErasedOrMoved = "", false
	}
}

// withSubjects adds consumer.SubjectsProperty to the properties of a queued request, a log line or a fault.
func (o *Output) withSubjects(properties []byte) []byte {
	list := o.ownerList()
	if list == "" {
		return properties
	}
	return value.AppendJSON(nil, value.Lazy(properties).With(consumer.SubjectsProperty, value.String(list)))
}

func (o *Output) ownerList() string {
	if o.region == nil || o.region.untraced {
		return strings.Join(o.owners, "\n")
	}
	return strings.Join(append(slices.Clip(o.owners), fabric.SubjectsEnd), "\n")
}

// inputEvidence has the values in those messages of the input whose subjects are not erased. The state may keep such a value without
// knowing its origin. It proves nothing that a value is missing, because the message of another subject may have expired.
type inputEvidence struct {
	values map[uint64]bool // their hashes; nil until the first is needed
}

// maxEvidence bounds the memory of inputEvidence. Further values are undecided.
const maxEvidence = 1 << 21

func evidenceKey(v value.Value) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(value.AppendKey(nil, v))
	return h.Sum64()
}

// ofOthers returns a flow.Erasure.OthersHave, which reports its errors in subjects.
func (e *inputEvidence) ofOthers(subjects *regionSubjects, input string) func(value.Value) bool {
	return func(v value.Value) bool {
		if e.values == nil {
			e.values = map[uint64]bool{}
			err := e.collect(subjects, input)
			subjects.err = errors.Join(subjects.err, err)
		}
		return e.values[evidenceKey(v)]
	}
}

func (e *inputEvidence) collect(subjects *regionSubjects, input string) error {
	coll, err := inputStream(subjects.view, input)
	if err != nil {
		return err
	}
	return stream.EachMessage(subjects.view, coll, func(m *delivery.Message) error {
		named, keyed := subjects.localName(subjects.namedIn(m.Key, m.Payload)), subjects.OfMessage(m.Key, m.Payload)
		if len(e.values) < maxEvidence && !scope.IsPlaceholder(subjects.scope.Region, keyed) && !subjects.Erased([]byte(named)) && !subjects.Erased([]byte(keyed)) {
			content, _ := value.Parse(m.Payload, value.DefaultLimits) // other payloads have not reached the state
			flow.EachScalar(content, func(v value.Value) { e.values[evidenceKey(v)] = true })
		}
		return nil
	})
}
