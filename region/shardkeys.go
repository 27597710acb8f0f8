package region

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A row of a sharded collection has two names: the bare key that the application chose, home, and the whole key that is stored, s2of3:home.

// CutShard returns what follows the name of a shard at the start of text.
func CutShard(text string) (rest string, found bool) {
	rest = text
	for _, word := range [...]string{"s", "of"} {
		number, ok := strings.CutPrefix(rest, word)
		digits := 0
		for digits < len(number) && number[digits] >= '0' && number[digits] <= '9' {
			digits++
		}
		if !ok || digits == 0 {
			return text, false
		}
		rest = number[digits:]
	}
	return rest, true
}

// ShardsWith lists all shards of the collections that have the named one, in order. It returns nil for another region.
func ShardsWith(shard string) (all []string) {
	if rest, isShard := CutShard(shard); !isShard || rest != "" {
		return nil
	}
	_, number, _ := strings.Cut(shard, "of")
	count, _ := strconv.Atoi(number) // CutShard has checked the digits
	for i := range count {
		all = append(all, ShardName(i+1, count))
	}
	return all
}

// Alias returns the name under which a shard stores what it has derived from a data subject of another shard. It takes the RecordKey
// of the subject, because an erasure keeps no name.
func Alias(shard, record string) string { return shard + ":" + record }

// BareKey removes the shard from a key or an _id. It returns other texts unchanged.
func BareKey(key string) string {
	start := strings.IndexByte(key, '/') + 1
	if rest, ok := CutShard(key[start:]); ok && len(rest) > 1 && rest[0] == ':' {
		return key[:start] + rest[1:]
	}
	return key
}

// IsBare reports whether the collection is sharded, and a key lacks its shard. p may be nil.
func (p *Placement) IsBare(key string) bool {
	if p == nil || p.ShardBy == "" || key == "" {
		return false
	}
	_, whole := p.includedRegionOf(key)
	return !whole
}

// WholeKeys returns the stored keys that a key can mean. Only one that HidesShard has several, one in each shard. p may be nil.
func (p *Placement) WholeKeys(key string) []string {
	if !p.IsBare(key) {
		return []string{key}
	}
	if !p.HidesShard(key) {
		placing := value.String(key)
		if p.ShardBy != KeyField {
			placing = valueOfPrefix(key)
		}
		shard, _ := p.shardOf(placing) // every string and number has a shard
		return []string{shard + ":" + key}
	}
	keys := make([]string, p.Shards)
	for i := range keys {
		keys[i] = ShardName(i+1, p.Shards) + ":" + key
	}
	return keys
}

// Reshard returns the key or _id by which a copy of a row is known. It removes a shard that the key cannot have in this collection, so
// that the row's own key or field places it. The result depends on the text alone, so that references to the row change alike, and a
// second call changes nothing. p may be nil.
func (p *Placement) Reshard(id string) string {
	key := id[strings.IndexByte(id, '/')+1:]
	bare := BareKey(key)
	if bare == key || !p.IsBare(bare) || BareKey(bare) != bare || slices.Contains(p.WholeKeys(bare), key) {
		return id
	}
	return BareKey(id)
}
