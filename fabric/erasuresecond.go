package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/value"
)

// A function's request, timer or export with two subjects (JoinSubjects) is made for the first. For an erasure of the second it is
// therefore shared, as a pipeline's is (erasurequeued.go).

// firstOfTwo returns the first subject of a joined key, or of a fired timer with one. For other keys it returns none.
func (r *subjectRecords) firstOfTwo(key string) []string {
	first, _, joined := strings.Cut(key, "/")
	if !joined || SecondSubject(r.core.region, key) == "" {
		return nil
	}
	if match := firedTimerKey.FindStringSubmatch(first); match != nil {
		first = match[1]
	}
	if _, ok := subjectIn(r.core.region, first); !ok {
		return nil
	}
	return []string{first}
}

// listedIn returns the subjects for whose sake a derived message may have to be delivered.
func (r *subjectRecords) listedIn(m *codec.Message) []string {
	return append(ListedSubjects(m.Properties), r.firstOfTwo(string(m.Key))...)
}

// hasLivingFirst reports whether a document is a timer or an export with two subjects, of which the first is neither erased nor moved.
func (r *subjectRecords) hasLivingFirst(coll *Collection, record []byte) bool {
	return (coll.Name == timersCollection || coll.Name == exportsCollection) && !codec.RecordHidden(record) &&
		r.hasOthers(r.firstOfTwo(stringMember(value.Lazy(codec.RecordText(record)), "subject")))
}

// OfSecond returns the second subject of a joined key if that is erased, and the first is neither erased nor moved. Otherwise it returns "".
func (s *SharedSearch) OfSecond(key string) (hash string, _ error) {
	hash = s.set.OfKey(SecondSubject(s.set.region, key))
	if hash == "" || !s.records.isErased(hash) || !s.records.hasOthers(s.records.firstOfTwo(key)) {
		hash = ""
	}
	return hash, s.records.err
}
