package fabric

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// In a shard, messages and points also name their data subject by a bare key, or by the key of another shard (region.SubjectOfMessage).
// Only an erasure follows such names. A move leaves those rows alone, because it cannot rename them.

// IsMessageErased reports whether the key of a message in a shard belongs to an erased data subject. v is a view of the shard.
func (s Scope) IsMessageErased(v *View, key string, payload []byte) bool {
	if _, exists := v.state.schema.Collection(SubjectsCollection); !exists {
		return false
	}
	return CodeOf(s.CheckSubject(v, region.SubjectOfMessage(s.Region, key, payload))) == SubjectErased
}

// JoinSubjects returns the key for a request or timer that has two data subjects, of which either may be "". Older versions see
// only the first, and an erasure searches the content if there is none.
func JoinSubjects(first, second string) string {
	if second == "" || second == first {
		return first
	}
	return first + "/" + second
}

// SecondSubject returns the second argument of JoinSubjects, or "".
func SecondSubject(shard, key string) string {
	_, second, _ := strings.Cut(key, "/")
	return region.SubjectInShard(shard, second)
}

// shardSubjects returns the subjects of a message in a shard, of which some may be "". isCopy says that the database has derived the
// message. A fault of a pipeline has the key of its event only in its payload.
func shardSubjects(shard string, m *codec.Message, isCopy bool) (subjects [3]string) {
	if _, isShard := region.CutShard(shard); !isShard {
		return subjects
	}
	key, payload := string(m.Key), m.Payload
	if isCopy {
		subjects[1] = SecondSubject(shard, key)
	}
	if isCopy && bytes.Contains(payload, []byte(`"event":`)) {
		fault, _ := value.Parse(payload, value.DefaultLimits) // another payload has no event
		event, _ := fault.Get("event")
		content, _ := event.Get("value")
		subjects[2] = region.SubjectOfMessage(shard, stringMember(event, "key"), value.AppendJSON(nil, content))
	}
	subjects[0] = region.SubjectOfMessage(shard, key, payload)
	return subjects
}

// hasShardSubject reports whether one of the shardSubjects of a message matches.
func hasShardSubject(shard string, m *codec.Message, isCopy bool, matches func(subject string) bool) bool {
	all := shardSubjects(shard, m, isCopy)
	return slices.ContainsFunc(all[:], func(subject string) bool { return subject != "" && matches(subject) })
}

// ofErased is OfKey for a name that only an erasure follows.
func (s *SubjectSet) ofErased(subject string) string {
	if hash := s.OfKey(subject); hash != "" && (s.isErased == nil || s.isErased(hash)) {
		return hash
	}
	return ""
}

// OfShardKey finds the subject of a message's key in a shard.
func (s *SubjectSet) OfShardKey(key string) string {
	return s.ofErased(region.SubjectOfMessage(s.region, key, nil))
}

// OfShardMessage finds the subject of a message in a shard. isCopy says that it may be a fault, a request or a fired timer.
func (s *SubjectSet) OfShardMessage(m *codec.Message, isCopy bool) (hash string) {
	hasShardSubject(s.region, m, isCopy, func(subject string) bool { hash = s.ofErased(subject); return hash != "" })
	return hash
}

// OfShardRetained finds the subject of a document in a shard, if its collection is named like one of retained messages.
func (s *SubjectSet) OfShardRetained(collection, key string) string {
	if !strings.HasSuffix(collection, RetainedSuffix) {
		return ""
	}
	key, _, _ = strings.Cut(key, ":") // it stands for a slash; see Scope.UnescapedKey
	key, _ = url.PathUnescape(strings.ReplaceAll(key, "=", "%"))
	return s.OfShardKey(key)
}

// subjectOfSeriesField returns the subject that a field of a series names in a shard. Only the field by which the series is sharded
// can do so with a bare key.
func subjectOfSeriesField(shard string, coll *Collection, field, text string) string {
	switch {
	case coll.Placement == nil || coll.Placement.ShardBy == "":
		return ""
	case field == coll.Placement.ShardBy:
		return region.SubjectOfMessage(shard, text, nil)
	}
	return region.SubjectInShard(shard, text)
}

// seriesSelector selects the series of which a field is a matching key, or names a matching subject in a shard.
func seriesSelector(shard string, coll *Collection, matchesKey, matchesSubject func(string) bool) points.Selector {
	return func(i int, text string) bool {
		field := ""
		if coll.Series != nil && i < len(coll.Series.Keys) {
			field = coll.Series.Keys[i]
		}
		return matchesKey(text) || matchesSubject(subjectOfSeriesField(shard, coll, field, text))
	}
}
