package schema

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/region"
)

// ExtraUniqueSecret names the option with the secret from which the tokens of a placed collection derive. Earlier versions
// could declare unique keys without it. Until it is added, those are enforced within each scope only, and stay pending.
const ExtraUniqueSecret = "uniqueSecret"

// Tokens is the type of the internal index that finds rows by the keyed hash of a unique value. Users and queries do not see it.
const Tokens = "tokens"

// TokenBytes is the length of such a hash.
const TokenBytes = 16

// ErrNoUniqueKeys refuses the option AcrossRegions where it would have no effect.
var ErrNoUniqueKeys = errors.New("acrossRegions is an option of unique keys: declare one, or leave it out")

// SpanningKey is a unique key whose values are reserved, because equal ones could be written in different scopes. See package spanning.
type SpanningKey struct {
	Name       string // of the promise
	Fields     []string
	Collection string   // the key of its schema document
	ID         string   // differs for each declaration
	Secret     string   // the key of the hash
	Shards     []string // the scopes of its registrars; nil if that is the parent fabric
}

// Token returns the keyed hash of a value in index encoding.
func Token(secret string, encoded []byte) [TokenBytes]byte {
	sum := sha256.Sum256(append(append(make([]byte, 0, 128), secret...), encoded...))
	return [TokenBytes]byte(sum[:])
}

// IndexName names the key's index of tokens.
func (k *SpanningKey) IndexName() string { return Tokens + ":" + k.ID }

// Registrars lists the scopes that store reservations. The parent fabric has the empty name.
func (k *SpanningKey) Registrars() []string {
	if k.Shards == nil {
		return []string{""}
	}
	return k.Shards
}

// Registrar returns the scope that stores the reservation of a token, which is given in hexadecimal digits.
func (k *SpanningKey) Registrar(token string) string {
	if k.Shards == nil {
		return ""
	}
	prefix, _ := strconv.ParseUint(token[:4], 16, 16) // tokens are computed, not entered
	return k.Shards[int(prefix)*len(k.Shards)>>16]
}

// Range returns the bounds of a registrar's tokens. The upper one is exclusive, and empty for the last registrar.
func (k *SpanningKey) Range(registrar string) (from, to string) {
	i, n := slices.Index(k.Registrars(), registrar), len(k.Registrars())
	start := func(i int) string { return fmt.Sprintf("%04x", (i<<16+n-1)/n) }
	if i+1 < n {
		to = start(i + 1)
	}
	return start(i), to
}

// separates reports whether rows with equal values in the fields can be in different scopes.
func separates(p *region.Placement, fields []string) bool {
	return p != nil && (len(p.Concurrent) > 0 || !slices.Contains(fields, p.Field()) && !slices.Contains(fields, "`"+p.Field()+"`"))
}

func hasRegions(p *region.Placement) bool {
	return p.ShardBy == "" || slices.ContainsFunc(p.Concurrent, hasRegions)
}

// Spanning returns the unique keys that need reservations under a placement, which may be nil.
func (p *Promises) Spanning(placement *region.Placement) (keys [][]string) {
	for _, fields := range p.Unique {
		if separates(placement, fields) && (p.AcrossRegions || !hasRegions(placement)) {
			keys = append(keys, fields)
		}
	}
	return keys
}

// perRegion reports whether a promise is a unique key of which each region can have the same value.
func (c *Collection) perRegion(name string) bool {
	return slices.ContainsFunc(c.Promises.Unique, func(fields []string) bool {
		return separates(c.Placement, fields) && hasRegions(c.Placement) && !c.Promises.AcrossRegions && NameOf(Unique, fields...) == name
	})
}

// NeedsSecret reports whether the collection has promises that wait for ExtraUniqueSecret.
func (d *Definition) NeedsSecret() bool {
	promises := d.Promises()
	refersInShards := d.Placement != nil && d.Placement.ShardBy != "" && len(promises.Reference) > 0
	return !d.Dropped && !d.HasSecret() && (refersInShards || promises.Spanning(d.Placement) != nil)
}

// HasSecret reports whether ExtraUniqueSecret is set.
func (d *Definition) HasSecret() bool { return d.settings[extraPrefix+ExtraUniqueSecret].text != "" }

// SpanningKey finds a key by its fields, or returns nil.
func (c *Collection) SpanningKey(fields []string) *SpanningKey {
	for _, k := range c.Spanning {
		if slices.Equal(k.Fields, fields) {
			return k
		}
	}
	return nil
}

func (c *Collection) addSpanningKeys(numbers Numbers) {
	if c.Definition == nil || !c.Definition.HasSecret() {
		return
	}
	var shards []string
	for i := 1; i <= c.Placement.Shards && len(c.Placement.Concurrent) == 0; i++ {
		shards = append(shards, region.ShardName(i, c.Placement.Shards))
	}
	declared := c.Definition.Promises() // its numbers are the same in all scopes
	for _, fields := range declared.Spanning(c.Placement) {
		k := &SpanningKey{Name: NameOf(Unique, fields...), Fields: fields, Collection: c.Key(), Shards: shards}
		sum := sha256.Sum256([]byte(unicode15.Sprintf("%s %s %q %d %s %d", c.Extra[ExtraUniqueSecret], k.Collection, fields, declared.Numbers[k.Name], c.Placement, len(c.Placement.Concurrent))))
		k.ID, k.Secret = hex.EncodeToString(sum[:6]), string(sum[16:])
		c.Spanning = append(c.Spanning, k)
		c.addIndex(Index{IndexSpec: IndexSpec{Name: k.IndexName(), Type: Tokens, Fields: fields, Sparse: true}, Secret: k.Secret}, numbers)
	}
}
