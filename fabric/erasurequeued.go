package fabric

import (
	"bytes"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline's request, fault or export can have values of an erased subject together with those of others. It is then "shared", and
// only the final pass of a purge deletes it. The caller of Purge first waits until the shared messages are delivered (SharedSearch).

// SubjectsEnd is the last line of SubjectsProperty in a pipeline's message. Without it the list may be incomplete, as it is in the
// messages of older versions.
const SubjectsEnd = "[]"

// ListedSubjects returns the lines of a message's SubjectsProperty.
func ListedSubjects(properties []byte) []string {
	if !bytes.Contains(properties, []byte(SubjectsProperty)) {
		return nil
	}
	list, _ := value.Lazy(properties).Get(SubjectsProperty)
	return SplitSubjects(list.Str())
}

// SplitSubjects returns the lines in the value of SubjectsProperty.
func SplitSubjects(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == '\n' })
}

// hasOthers reports whether some lines of SubjectsProperty cover a value of a subject that is neither erased nor moved, or of none.
func (r *subjectRecords) hasOthers(lines []string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		if strings.HasPrefix(line, "[") {
			return line != SubjectsEnd && judgeShared([]string{line}, r.isErased) != mustGo
		}
		return !isErasedOrMoved(r.stateOfKey(line))
	})
}

// HasOthers reports whether a message with some ListedSubjects has values besides those of erased and moved subjects.
func (s Scope) HasOthers(v *View, lines []string) (bool, error) {
	records := subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	found := records.hasOthers(lines)
	return found, records.err
}

// isPurging reports whether the purge of an erased subject has begun here, or is complete. It no longer waits for shared messages then.
func (r *subjectRecords) isPurging(hash string) bool {
	if !r.isErased(hash) {
		return false
	}
	if r.isConfirmed(hash) {
		return true
	}
	data, found, err := r.reader.Get(purgeMarkKey(r.core.keys, hash))
	var mark purgeMark
	if found {
		mark, err = decodePurgeMark(data, false)
	}
	if err != nil {
		r.err = err
	}
	changed, _ := codec.RecordRev(r.get(hash))
	return mark.vector.Covers(changed) // an earlier mark is that of a move
}

// isConfirmed reports whether all members have purged an erased subject.
func (r *subjectRecords) isConfirmed(hash string) bool {
	confirmed, _ := value.Lazy(codec.RecordText(r.get(hash))).Get("confirmed")
	return len(confirmed.Items()) > 0
}

// isOfErased reports whether a message must not be stored. isCopy is as for shardSubjects.
func (r *subjectRecords) isOfErased(m *codec.Message, isCopy bool) bool {
	if _, exists := r.schema.Collection(SubjectsCollection); !exists {
		return false
	}
	lines, gone := r.listedIn(m), r.isErased
	if r.hasOthers(lines) {
		gone = r.isPurging
	}
	isGone := func(key string) bool {
		subject, ok := subjectIn(r.core.region, key)
		return ok && gone(region.RecordKey(subject))
	}
	return anySubject(m, isGone) || hasShardSubject(r.schema.SubjectOfMessage, r.core.region, m, isCopy, isGone) ||
		slices.ContainsFunc(lines, isGone) || judgeShared(lines, gone) == mustGo
}

// ofDerived finds a subject whose values a derived message or an export has. Unlike its texts, its lines count whatever its key.
func (s *SubjectSet) ofDerived(records *subjectRecords, key string, lines []string, texts ...[]byte) string {
	hash := s.OfCopy(key, texts...)
	for i := 0; hash == "" && i < len(lines); i++ {
		hash = s.OfKey(lines[i])
	}
	if hash == "" {
		hash, _ = s.sharedSubject(lines, records)
	}
	return hash
}

// SharedSearch finds the subjects whose purge would delete a shared message. It is not safe for concurrent use.
type SharedSearch struct {
	set     *SubjectSet
	records subjectRecords
}

// SharedSearch begins a search for the subjects of e in a view of their region.
func (e Erasure) SharedSearch(v *View) *SharedSearch {
	return &SharedSearch{e.SubjectSet(v.core.region), subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}}
}

// Next returns the subjects of a shared message or export that no earlier call has returned. For any other it returns none.
func (s *SharedSearch) Next(key string, lines []string, texts ...[]byte) (hashes []string, _ error) {
	for {
		hash := s.set.ofDerived(&s.records, key, lines, texts...)
		if hash == "" || !s.records.hasOthers(lines) {
			return hashes, s.records.err
		}
		hashes = append(hashes, hash)
		delete(s.set.records, hash)
	}
}

// judgeMessage is judgeDerived for a message of a stream. One without a complete list of subjects holds back all erased ones whatever its
// age, because it can be the copy of an earlier one.
func (s *sweep) judgeMessage(m *codec.Message, stamp clock.Stamp, stream string) (subject string) {
	if !s.final || s.isUnlisted == nil || !s.isUnlisted(stream, m.Properties, m.Payload) {
		return s.judgeDerived(subjectsOfMessage(m), stamp, stream)
	}
	for hash := range s.markedMs {
		if !s.records.isErased(hash) {
			continue
		}
		if s.abandonedBefore != nil && stamp.Time.Millis() < s.abandonedBefore(stream) {
			return hash
		}
		s.hold(hash, stamp, UnlistedProblem("stream "+stream))
	}
	return ""
}

// UnlistedProblem is the problem in a receipt that waits for messages without SubjectsEnd in some place.
func UnlistedProblem(place string) string {
	return place + " has messages from an older version or from its state, which may have values of the data subject: " +
		"let them expire, or drop their pipeline and deploy it again, which deletes them"
}
