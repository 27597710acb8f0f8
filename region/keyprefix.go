package region

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Where a field chooses the shard, two locations can insert one bare key into two shards at the same time. A key that begins with the
// value of that field, as ana:17 does, fits only one shard, so such inserts merge as in a plain collection.

// The values of Placement.Keys.
const (
	PrefixedKeys = "prefixed" // a key is generated, or begins with the value of the sharding field
	AnyKeys      = "any"      // it is stored as no value
)

// ShardsByField reports whether a field other than the key chooses the shard. p may be nil.
func (p *Placement) ShardsByField() bool { return p != nil && p.ShardBy != "" && p.ShardBy != KeyField }

// HidesShard reports whether a key is bare, and does not tell the shard of its row. p may be nil.
func (p *Placement) HidesShard(key string) bool {
	return p.ShardsByField() && p.IsBare(key) && (p.Keys != PrefixedKeys || len(p.Concurrent) > 0 || LooksGenerated(key))
}

// LooksGenerated reports whether a bare key has the form of a UUID, or of the keys that the server, imports and clients generate.
// Copies of rows bring such keys along, and they are too random to be chosen twice.
func LooksGenerated(key string) bool {
	const serverLength, clientLength, uuidLength = 24, 28, 36
	switch len(key) {
	case serverLength, clientLength:
		return strings.Trim(key, "0123456789abcdefghijklmnopqrstuvwxyz") == "" && strings.ContainsAny(key, "0123456789")
	case uuidLength:
		return strings.Trim(key, "0123456789abcdef-") == "" && strings.Count(key, "-") == 4
	}
	return false
}

// valueOfPrefix returns the value that a bare key begins with. The number 17 and the string "17" have different shards, so the string
// is written (17).
func valueOfPrefix(key string) value.Value {
	prefix, _, _ := strings.Cut(key, ":")
	if n, ok := parseInteger(prefix); ok {
		return value.Int(n)
	}
	if last := len(prefix) - 1; last > 0 && prefix[0] == '(' && prefix[last] == ')' {
		if _, ok := parseInteger(prefix[1:last]); ok {
			prefix = prefix[1:last]
		}
	}
	return value.String(prefix)
}

func parseInteger(text string) (int64, bool) {
	if text == "" || text[0] > '9' { // the error of ParseInt would be allocated
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == text
}

// checkPrefix refuses the bare key of a new document if it could also be given to a document of another shard.
func (p *Placement) checkPrefix(key string, doc value.Value) error {
	if p.Keys != PrefixedKeys || LooksGenerated(key) || value.Equal(valueOfPrefix(key), p.placingValue(key, doc)) {
		return nil
	}
	return fmt.Errorf(`the collection is sharded by %s, so a _key begins with that value, as in ana:o1, 17:o1, or (17):o1 for the string "17": `+
		`write the key so, leave it out, or create the collection with "keys": "any" in its placement`, p.ShardBy)
}

// WithPrefix returns a bare key that the collection takes for a document, if its sharding field can begin a key.
func (p *Placement) WithPrefix(key string, doc value.Value) string {
	if p.checkPrefix(key, doc) == nil {
		return key
	}
	placing := p.placingValue(key, doc)
	if placing.Kind() == value.KindNumber {
		return placing.Digits() + ":" + key
	}
	if _, ok := parseInteger(placing.Str()); ok {
		return "(" + placing.Str() + "):" + key
	}
	return placing.Str() + ":" + key
}
