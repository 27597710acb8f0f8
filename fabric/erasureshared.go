package fabric

import (
	"bytes"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline's result can hold a value that several subjects have supplied, such as the key of a group. Its request, log line, fault or
// export must stay until all of them are erased. So a line of SubjectsProperty can be a condition instead of a name, as JSON:
//
//	condition  [holder, ...]  all holders are erased
//	holder     [term, ...]    any term is
//	term       "HASH"         the subject with this record key
//	           a condition
//	           MS             subjects that the pipeline has not recorded, in a row that it computed at this Unix time
//
// Older versions read such a line as a name that is never erased.

// A sharedVerdict is mustStay, mustGo, or between them the negated time of an undecided row. So min combines the holders of a
// condition, and max its terms.
type sharedVerdict int64

const (
	mustStay sharedVerdict = math.MinInt64
	mustGo   sharedVerdict = math.MaxInt64
)

// undecidedAt reports whether a message may hold only erased subjects' values, and was computed by a time.
func (v sharedVerdict) undecidedAt(ms int64) bool { return v != mustGo && v >= sharedVerdict(-ms) }

// subjectsOfMessage returns the SubjectsProperty of a message, unless its key decides.
func subjectsOfMessage(m *codec.Message) []string {
	if !bytes.Contains(m.Properties, []byte(SubjectsProperty)) {
		return nil
	}
	return DerivedSubjects(m.Key, m.Properties)
}

// subjectsOfExport is subjectsOfMessage for a document of exportsCollection.
func subjectsOfExport(record []byte) []string {
	if codec.RecordHidden(record) || stringMember(value.Lazy(codec.RecordText(record)), "subject") != "" {
		return nil
	}
	return listedInExport(record)
}

// listedInExport is ListedSubjects for a document of exportsCollection.
func listedInExport(record []byte) []string {
	if codec.RecordHidden(record) {
		return nil
	}
	return SplitSubjects(stringMember(value.Lazy(codec.RecordText(record)), "subjects"))
}

// judgeShared evaluates the conditions among some lines of SubjectsProperty.
func judgeShared(lines []string, erased func(hash string) bool) sharedVerdict {
	verdict := mustStay
	for _, line := range lines {
		if !strings.HasPrefix(line, "[") {
			continue
		}
		if condition, err := value.Parse([]byte(line), value.DefaultLimits); err == nil {
			verdict = max(verdict, judgeTerm(condition, erased))
		}
	}
	return verdict
}

func judgeTerm(term value.Value, erased func(hash string) bool) sharedVerdict {
	switch ms, isTime := term.Int64(); {
	case isTime:
		return sharedVerdict(-max(ms, 0))
	case term.Kind() == value.KindString && erased(term.Str()):
		return mustGo
	case len(term.Items()) == 0:
		return mustStay
	}
	all := mustGo
	for _, holder := range term.Items() {
		anyOf := mustStay
		for _, t := range holder.Items() {
			anyOf = max(anyOf, judgeTerm(t, erased))
		}
		if all = min(all, anyOf); all == mustStay {
			break
		}
	}
	return all
}

func (r *subjectRecords) isErased(hash string) bool { return r.state(hash) == SubjectErased }

// sharedSubject returns a subject of the set whose erasure removes a row with conditions, or "".
func (s *SubjectSet) sharedSubject(lines []string, records *subjectRecords) (subject string, verdict sharedVerdict) {
	verdict = judgeShared(lines, func(hash string) bool {
		erased := records.isErased(hash)
		if erased && s.records[hash] {
			subject = hash
		}
		return erased
	})
	if verdict != mustGo {
		return "", verdict
	}
	return subject, verdict
}

// judgeDerived is sharedSubject for the final pass. An undecided row holds back each erased subject whose mark is later than the row:
// the pipeline had removed the subject by its mark. stream is empty for an export.
func (s *sweep) judgeDerived(lines []string, stamp clock.Stamp, stream string) (subject string) {
	if !s.final || len(lines) == 0 {
		return ""
	}
	subject, verdict := s.set.sharedSubject(lines, s.records)
	for hash, markedMs := range s.markedMs {
		if !verdict.undecidedAt(markedMs) || !s.records.isErased(hash) {
			continue
		}
		if stream != "" && s.abandonedBefore != nil && verdict.undecidedAt(s.abandonedBefore(stream)-1) {
			return hash
		}
		s.hold(hash, stamp, undecidedProblem(stream))
	}
	return subject
}

// hold keeps the pass from finishing a subject because of a row with a stamp.
func (s *sweep) hold(hash string, stamp clock.Stamp, problem string) {
	if s.held[hash] == "" {
		s.held[hash] = problem
	}
	if !s.truncateAt.vector.Covers(stamp) { // a later copy, such as the fault of a request, needs a later mark
		s.block(hash, s.held[hash])
	}
}

func undecidedProblem(stream string) string {
	const why = " whose subjects are not all recorded, and may include the data subject: "
	if stream == "" {
		return "the outbox has rows of a pipeline" + why + "wait until they are sent; if that lasts, see the status of the pipelines"
	}
	return "stream " + stream + " has messages" + why + "let them expire, or drop their pipeline and deploy it again, which deletes them"
}
