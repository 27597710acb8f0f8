package fn

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// The functions with which package check compares the keys and ids of sharded rows, which have a bare and a whole form.
// The parts of a query travel as text, so queries may call them.
const (
	BareKey   = "BARE_KEY"
	ShardKey  = "SHARD_KEY"
	ShardKeys = "SHARD_KEYS"
	KeyForms  = "KEY_FORMS"
	VertexIDs = "VERTEX_IDS"
	KeyAs     = "KEY_AS"
	KeyBound  = "KEY_BOUND"
	KeyInPage = "KEY_IN_PAGE"
)

var shardKeyFunctions = []Function{
	keyFunction(BareKey, "Removes the shard from a key, or from each key of an array.", bareKey, "key"),
	keyFunction(ShardKey, "Gives the whole form of a key in a collection that is sharded by key.", shardKey, "key", "sharding"),
	keyFunction(ShardKeys, "Gives all whole keys that some keys can mean.", shardKeys, "keys", "sharding"),
	keyFunction(KeyForms, "Adds their bare forms to some keys.", keyForms, "keys"),
	keyFunction(VertexIDs, "Adds their other forms to the ids of sharded rows.", vertexIDs, "ids", "shardings"),
	keyFunction(KeyAs, "Gives a key in the form of a bound or pattern. If strict, a shard alone is a bare key.", keyAs, "key", "bound", "strict"),
	keyFunction(KeyBound, "Gives a bound if it applies to whole keys, and otherwise the fallback.", keyBound, "bound", "fallback"),
	keyFunction(KeyInPage, "Gives a key in the form of the bound of a page. It fails if a bare bound excludes the key.", keyInPage, "key", "bound", "descending"),
}

func keyFunction(name, doc string, eval func(*Context, []value.Value) value.Value, params ...string) Function {
	f := Function{Name: name, Family: "control", Internal: true, InFilters: true, Deterministic: true, Cost: 3, Returns: Anything, Doc: doc, Eval: eval}
	for _, param := range params {
		f.Params = append(f.Params, one(param, Anything))
	}
	return f
}

// ConvertsKeys reports whether a function is one of the above.
func ConvertsKeys(name string) bool {
	return slices.ContainsFunc(shardKeyFunctions, func(f Function) bool { return f.Name == name })
}

// Sharding encodes a placement as an argument: the number of shards, negated if a field chooses the shard.
func Sharding(p *region.Placement) value.Value {
	if p.ShardBy == region.KeyField {
		return value.Int(int64(p.Shards))
	}
	return value.Int(-int64(p.Shards))
}

func appendWholeKeys(out []value.Value, key, sharding value.Value) []value.Value {
	n, _ := sharding.Int64()
	if key.Kind() != value.KindString || n == 0 || n > region.MaxShards || n < -region.MaxShards {
		return append(out, key)
	}
	p := region.Placement{ShardBy: region.KeyField, Shards: int(n)}
	if n < 0 {
		p = region.Placement{ShardBy: "field", Shards: int(-n)}
	}
	text := key.Str()
	start := strings.IndexByte(text, '/') + 1
	for _, whole := range p.WholeKeys(text[start:]) {
		out = append(out, value.String(text[:start]+whole))
	}
	return out
}

func withoutShard(key value.Value) value.Value {
	if key.Kind() != value.KindString {
		return key
	}
	return value.String(region.BareKey(key.Str()))
}

func appendKeyForms(out []value.Value, key value.Value) []value.Value {
	if bare := withoutShard(key); bare.Str() != key.Str() {
		out = append(out, bare)
	}
	return append(out, key)
}

// expandKeys replaces each key of an array with its forms. It leaves other values to the comparison.
func expandKeys(c *Context, keys value.Value, appendForms func(out []value.Value, key value.Value) []value.Value) value.Value {
	if keys.Kind() != value.KindArray {
		return keys
	}
	var out []value.Value
	for _, key := range keys.Items() {
		before := len(out)
		if out = appendForms(out, key); !c.grow((len(out) - before) * key.Memory()) {
			return value.Null()
		}
	}
	return value.OwnItems(out)
}

func bareKey(c *Context, a []value.Value) value.Value {
	return expandKeys(c, withoutShard(a[0]), func(out []value.Value, key value.Value) []value.Value { return append(out, withoutShard(key)) })
}

func shardKey(_ *Context, a []value.Value) value.Value {
	return appendWholeKeys(make([]value.Value, 0, 1), a[0], a[1])[0]
}

func shardKeys(c *Context, a []value.Value) value.Value {
	return expandKeys(c, a[0], func(out []value.Value, key value.Value) []value.Value { return appendWholeKeys(out, key, a[1]) })
}

func keyForms(c *Context, a []value.Value) value.Value { return expandKeys(c, a[0], appendKeyForms) }

func vertexIDs(c *Context, a []value.Value) value.Value {
	return expandKeys(c, a[0], func(out []value.Value, id value.Value) []value.Value {
		collection, _, _ := strings.Cut(id.Str(), "/")
		sharding, sharded := a[1].Get(collection)
		if out = appendWholeKeys(out, id, sharding); sharded {
			out = append(out, withoutShard(out[len(out)-1]))
		}
		return out
	})
}

// NamesShard reports whether a bound, prefix or pattern is about whole keys. Of several prefixes, the first decides.
func NamesShard(bound value.Value) bool {
	if items := bound.Items(); len(items) > 0 {
		bound = items[0]
	}
	text := strings.TrimPrefix(bound.Str(), "^")
	_, found := region.CutShard(text[strings.IndexByte(text, '/')+1:])
	return found
}

func keyAs(_ *Context, a []value.Value) value.Value {
	bound := a[1]
	if items := bound.Items(); len(items) > 0 {
		bound = items[0]
	}
	if NamesShard(bound) && (!ToBool(a[2]) || withoutShard(bound).Str() != bound.Str()) {
		return a[0]
	}
	return withoutShard(a[0])
}

func keyBound(_ *Context, a []value.Value) value.Value {
	if a[0].Kind() != value.KindString || NamesShard(a[0]) {
		return a[0]
	}
	return a[1]
}

const errorBadKey = 1221

// keyInPage refuses a page that begins after a bare key. The bound would apply to bare keys and the order to whole ones, so pages would
// skip rows. A bound that excludes no row is harmless: it begins the first page.
func keyInPage(c *Context, a []value.Value) value.Value {
	key := keyAs(c, []value.Value{a[0], a[1], value.Bool(false)})
	order := strings.Compare(key.Str(), a[1].Str())
	if a[1].Str() != "" && !NamesShard(a[1]) && (order == 0 || order > 0 == ToBool(a[2])) {
		return c.fail(&Error{Number: errorBadKey, Text: "a sharded collection sorts by whole keys, so a page cannot begin after a bare one: " +
			"pass the _key of the last row as it was returned, or sort by a field"})
	}
	return key
}
