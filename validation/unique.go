package validation

import (
	"encoding/json"
	"hash/maphash"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// hashesPerStep is the number of hashed values that cost one step of a validation's work budget (Rule.remainingSteps).
const hashesPerStep = 8

// uniqueItems replaces the library's implementation of that keyword. The library's hash ignores signs and array boundaries, so
// collisions can make it compare all pairs of items.
type uniqueItems struct{ rule *Rule }

// Validate implements jsonschema.SchemaExt.
func (u uniqueItems) Validate(c *jsonschema.ValidatorContext, v any) {
	items, _ := v.([]any)
	if len(items) < 2 || u.rule.remainingSteps < 0 {
		return
	}
	h := hasher{seed: maphash.MakeSeed()}
	defer func() { u.rule.remainingSteps -= h.values / hashesPerStep }()
	seen := make(map[uint64][]int, len(items))
	for i, item := range items {
		sum := h.hash(item)
		for _, j := range seen[sum] {
			if equal, _ := c.Equals(item, items[j]); equal { // it fails only for values that are not JSON
				c.AddError(&kind.UniqueItems{Duplicates: [2]int{j, i}})
				return
			}
		}
		seen[sum] = append(seen[sum], i)
	}
}

// hasher gives the same hash to values that the library considers equal.
type hasher struct {
	seed   maphash.Seed
	values int // hashed so far
}

func (h *hasher) hash(v any) (sum uint64) {
	h.values++
	switch v := v.(type) {
	case string:
		return h.combine('"', maphash.String(h.seed, v))
	case json.Number, float64:
		if digits, ok := v.(json.Number); ok && digits != "-0" && !strings.ContainsAny(string(digits), ".eE") {
			sum = maphash.String(h.seed, string(digits)) // an integer's digits equal its RatString
		} else if n := toRational(v); n != nil {
			sum = maphash.String(h.seed, n.RatString())
		}
		return h.combine('0', sum)
	case []any:
		for _, item := range v {
			sum = h.combine(sum, h.hash(item))
		}
		return h.combine('[', sum)
	case map[string]any:
		for name, member := range v {
			sum += h.combine(maphash.String(h.seed, name), h.hash(member))
		}
		return h.combine('{', sum)
	}
	return maphash.Comparable(h.seed, v)
}

func (h *hasher) combine(a, b uint64) uint64 { return maphash.Comparable(h.seed, [2]uint64{a, b}) }
