package region

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A message or a point keeps the key that its publisher chose, which can be bare. Its shard follows from the hash of that whole text,
// so ana/phone and s1of3:ana/phone can be stored in another shard than the data subject s1of3:ana. That shard knows the subject by its Alias.

// shardingOf returns the placement by key that has the named shard. ok is false for another region.
func shardingOf(shard string) (p Placement, ok bool) {
	if rest, isShard := CutShard(shard); !isShard || rest != "" {
		return p, false
	}
	_, number, _ := strings.Cut(shard, "of")
	count, _ := strconv.Atoi(number) // CutShard has checked the digits
	return Placement{ShardBy: KeyField, Shards: count}, count >= 2 && count <= MaxShards
}

// SubjectInShard returns the name under which a shard knows the data subject of a whole key, which may be of another shard of the same
// collections. It returns "" for other keys, and outside shards.
func SubjectInShard(shard, key string) string {
	p, ok := shardingOf(shard)
	if !ok {
		return ""
	}
	home, whole := p.includedRegionOf(key)
	if !whole {
		return ""
	}
	subject, _ := SubjectOf(key)
	if home != shard {
		return Alias(shard, RecordKey(subject))
	}
	return subject
}

// SubjectOfMessage is SubjectInShard for the key of a message, or the value by which a point is sharded. payload may be nil.
//
// A bare key belongs to the subject of the document that has it, up to a slash, as its key. That is a row of a collection that is
// sharded by key, unless a top-level field of the payload has the same key with its shard.
func SubjectOfMessage(shard, key string, payload []byte) string {
	subject, name := StatedSubject(shard, key, payload)
	if name == "" {
		return subject
	}
	p, _ := shardingOf(shard)
	return SubjectInShard(shard, p.WholeKeys(name)[0])
}

// StatedSubject is SubjectOfMessage for a message that has a whole key. For any other it returns only the bare name, if there is one.
func StatedSubject(shard, key string, payload []byte) (subject, bareName string) {
	p, ok := shardingOf(shard)
	if !ok || !p.IsBare(key) {
		return SubjectInShard(shard, key), ""
	}
	name, _, _ := strings.Cut(key, "/")
	if bytes.Contains(payload, []byte(shard[strings.Index(shard, "of"):])) {
		content, _ := value.Parse(payload, value.DefaultLimits) // other payloads have no fields
		for _, m := range content.Members() {
			if subject, _ := SubjectOf(m.Value.Str()); !p.IsBare(subject) && BareKey(subject) == name && name != "" {
				return SubjectInShard(shard, subject), ""
			}
		}
	}
	return "", name
}
