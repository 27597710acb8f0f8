package region_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

func TestPrefixedKeyFitsOneValue(t *testing.T) {
	t.Parallel()
	p := &region.Placement{ShardBy: "customer", Shards: 64, Keys: region.PrefixedKeys}
	values := []value.Value{value.String("a"), value.String("ab"), value.Int(17), value.String("17"), value.String("017"), value.Int(-3)}
	for i, key := range []string{"a:o1", "ab:o1", "17:o1", "(17):o1", "017:o1", "-3:o1"} {
		for k, v := range values {
			doc := value.Object().With("customer", v)
			whole, err := p.Key("", key, doc)
			if err != nil {
				t.Fatal(err)
			}
			if err := p.CheckDocument(whole, doc); (err == nil) != (i == k) {
				t.Errorf("%s with the customer %s: %v", key, v, err)
			}
			if i == k && (!slices.Equal(p.WholeKeys(key), []string{whole}) || p.WithPrefix("o1", doc) != key || p.WithPrefix(key, doc) != key) {
				t.Errorf("%s is stored as %s, means %s, and is made as %s", key, whole, p.WholeKeys(key), p.WithPrefix("o1", doc))
			}
		}
	}
}

func TestGeneratedKeysNeedNoPrefix(t *testing.T) {
	t.Parallel()
	p := &region.Placement{ShardBy: "customer", Shards: 2, Keys: region.PrefixedKeys}
	doc := value.Object().With("customer", value.String("ana"))
	for key, generated := range map[string]bool{
		"1kb3p0f7a000c5tv2m9hq4e1": true, "myj1x2k30123456789abcdef0123": true, "3f2b8c1e-9a4d-4e7f-8b21-0c5d6e7f8a9b": true,
		"o1": false, "the-title-of-a-long-post": false, "abcdefghijklmnopqrstuvwx": false,
	} {
		whole, _ := p.Key("", key, doc)
		if err := p.CheckDocument(whole, doc); (err == nil) != generated || p.HidesShard(key) != generated {
			t.Errorf("%s: %v, hides its shard: %v", key, err, p.HidesShard(key))
		}
	}
}
