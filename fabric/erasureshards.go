package fabric

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// In a shard, messages and points also name their data subject by a bare key, or by the key of another shard (region.SubjectOfMessage).
// Only an erasure follows such names. A move leaves those rows alone, because it cannot rename them.

// SubjectOfMessage is Schema.SubjectOfMessage in a view of the shard.
func (v *View) SubjectOfMessage(shard, key string, payload []byte) string {
	return v.state.schema.SubjectOfMessage(shard, key, payload)
}

// IsMessageErased reports whether the key of a message in a shard belongs to an erased data subject. v is a view of the shard.
func (s Scope) IsMessageErased(v *View, key string, payload []byte) bool {
	if _, exists := v.state.schema.Collection(SubjectsCollection); !exists {
		return false
	}
	return CodeOf(s.CheckSubject(v, v.SubjectOfMessage(s.Region, key, payload))) == SubjectErased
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

// keyReader returns the subject that a key names in a shard, or "". payload may be nil.
type keyReader func(shard, key string, payload []byte) string

// shardSubjects returns the subjects of a message in a shard, of which some may be "". isCopy says that the database has derived the
// message. A fault of a pipeline has the key of its event only in its payload.
func (read keyReader) shardSubjects(shard string, m *codec.Message, isCopy bool) (subjects [3]string) {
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
		subjects[2] = read(shard, stringMember(event, "key"), value.AppendJSON(nil, content))
	}
	subjects[0] = read(shard, key, payload)
	return subjects
}

// hasShardSubject reports whether one of the shardSubjects of a message matches.
func hasShardSubject(read keyReader, shard string, m *codec.Message, isCopy bool, matches func(subject string) bool) bool {
	all := read.shardSubjects(shard, m, isCopy)
	return slices.ContainsFunc(all[:], func(subject string) bool { return subject != "" && matches(subject) })
}

// readsShardedStream reports whether a table parks the messages of a sharded stream. Publishers have chosen their keys and payloads, so
// only the key names their subject, as in the stream.
func (id TableID) readsShardedStream(s *schema.Schema) bool {
	return slices.ContainsFunc(s.All(), func(c *Collection) bool {
		return c.Stream != nil && c.Placement != nil && c.Placement.ShardBy != "" && id.readsStream(c)
	})
}

// InShard prepares the set for the keys of a shard, and returns it. isErased tells erased subjects from moved ones. followsBareKeys
// says that the hash of a bare key tells its subject; see Schema.HasUnclearKeys.
func (s *SubjectSet) InShard(isErased func(hash string) bool, followsBareKeys bool) *SubjectSet {
	s.isErased, s.followsBareKeys = isErased, followsBareKeys
	return s
}

// readKey is a keyReader. It notes for TakeUnclear whom a bare key may name, if it does not follow it.
func (s *SubjectSet) readKey(shard, key string, payload []byte) string {
	if s.followsBareKeys {
		return region.SubjectOfMessage(shard, key, payload)
	}
	subject, name := region.StatedSubject(shard, key, payload)
	if name == "" {
		return subject
	}
	for _, home := range region.ShardsWith(shard) {
		if hash := s.ofErased(region.SubjectInShard(shard, home+":"+name)); hash != "" && !slices.Contains(s.unclear, hash) {
			s.unclear = append(s.unclear, hash)
		}
	}
	return ""
}

// TakeUnclear returns the subjects that bare keys may have named since the last call. The data under these keys may also be another
// subject's, so it must stay, and the erasure is not complete.
func (s *SubjectSet) TakeUnclear() (hashes []string) {
	hashes, s.unclear = s.unclear, nil
	return hashes
}

// holdUnclear keeps the final pass from finishing the subjects of TakeUnclear. The zero stamp stands for data of unknown age.
func (s *sweep) holdUnclear(coll *Collection, stamp clock.Stamp) {
	for _, hash := range s.set.TakeUnclear() {
		// A confirmed erasure is only repeated, as after a rejoin. The key has then come into use since.
		if !s.final || s.keepsUnclear || s.records.isConfirmed(hash) {
			continue
		}
		place := "a subscription or an MQTT session"
		if coll != nil {
			place = coll.Name
		}
		problem := place + " has messages or points under a bare key that can be the data subject's or another's, " +
			"because documents are sharded by a field: let them expire, or remove them, for example by dropping their stream or series"
		if stamp != (clock.Stamp{}) {
			s.hold(hash, stamp, problem)
		} else if s.held[hash] == "" {
			s.held[hash] = problem
		}
	}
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
	return s.ofErased(s.readKey(s.region, key, nil))
}

// OfShardMessage finds the subject of a message in a shard. isCopy says that it may be a fault, a request or a fired timer.
func (s *SubjectSet) OfShardMessage(m *codec.Message, isCopy bool) (hash string) {
	hasShardSubject(s.readKey, s.region, m, isCopy, func(subject string) bool { hash = s.ofErased(subject); return hash != "" })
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
func subjectOfSeriesField(read keyReader, shard string, coll *Collection, field, text string) string {
	switch {
	case coll.Placement == nil || coll.Placement.ShardBy == "":
		return ""
	case field == coll.Placement.ShardBy:
		return read(shard, text, nil)
	}
	return region.SubjectInShard(shard, text)
}

// seriesSelector selects the series of which a field is a matching key, or names a matching subject in a shard.
func seriesSelector(read keyReader, shard string, coll *Collection, matchesKey, matchesSubject func(string) bool) points.Selector {
	return func(i int, text string) bool {
		field := ""
		if coll.Series != nil && i < len(coll.Series.Keys) {
			field = coll.Series.Keys[i]
		}
		return matchesKey(text) || matchesSubject(subjectOfSeriesField(read, shard, coll, field, text))
	}
}
