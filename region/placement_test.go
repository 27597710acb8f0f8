package region

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// TestKeys checks the stored key that each placement rule gives a document written in the region (geo-partition) eu. The key is
// prefixed with the region or shard that stores it. "by" takes the region from a field, "here" from where the write arrives,
// and "shardBy" hashes a field. An empty want means that the document is rejected.
func TestKeys(t *testing.T) {
	t.Parallel()
	const by, here, sharded, hashed = `{"by":"f"}`, `{"here":["eu","us"]}`, `{"shardBy":"f","shards":8}`, `{"shardBy":"_key","shards":8}`
	for _, c := range []struct{ placement, key, field, want string }{
		{by, "ana", `"eu"`, "eu:ana"},
		{by, "bob", `"us"`, "us:bob"},
		{by, "eu:ana", `"eu"`, "eu:ana"},
		{by, "1", `"eu:ana:7"`, "eu:ana:1"},
		{by, "1", `"customers/eu:ana"`, "eu:ana:1"},
		{by, "1", `"eu:ana/temperature"`, "eu:ana:1"},
		{by, "us:ana", `"eu"`, ""},
		{by, "eu:anabel:1", `"eu:ana"`, ""},
		{by, "ana", `"EU"`, ""},
		{by, "ana", `null`, ""},
		{here, "a:b", `null`, "eu:a:b"},
		{here, "us:b", `null`, "us:b"},
		// Stored keys depend on these hashes.
		{sharded, "k", `"ana"`, "s2of8:k"},
		{sharded, "k", `1`, "s8of8:k"},
		{sharded, "k", `1.0`, "s8of8:k"},
		{sharded, "k", `[]`, ""},
		{hashed, "ana", `null`, "s2of8:ana"},
		{hashed, "s8of8:ana", `null`, ""},
	} {
		p, err := ParsePlacement([]byte(c.placement))
		if err != nil {
			t.Fatal(err)
		}
		doc, _ := value.Parse([]byte(`{"f":`+c.field+`}`), value.DefaultLimits)
		key, err := p.Key("eu", c.key, doc)
		if err == nil {
			err = p.CheckDocument(key, doc)
		}
		if (err == nil) != (c.want != "") || err == nil && key != c.want {
			t.Errorf("%v: %q, %v", c, key, err)
		}
	}
}

func TestBadPlacements(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{}`, `[]`, `{"bye":"f"}`, `{"by":"f","here":["eu"]}`, `{"by":"f","shards":2}`, `{"by":"a.b"}`, `{"by":"_id"}`,
		`{"shardBy":"f"}`, `{"shardBy":"f","shards":65}`, `{"here":["eu","eu"]}`, `{"here":["EU"]}`} {
		if _, err := ParsePlacement([]byte(text)); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

// A request is routed by Target and stored under Key, so the two must agree.
func FuzzRoutingAgreesWithKeys(f *testing.F) {
	f.Add(`{"by":"f"}`, "1", "c/eu:ana")
	f.Add(`{"shardBy":"_key","shards":3}`, "user:1", "")
	f.Fuzz(func(t *testing.T, placement, key, field string) {
		p, err := ParsePlacement([]byte(placement))
		if err != nil || key == "" {
			return
		}
		doc := value.Object(value.Member{Name: "f", Value: value.String(field)})
		target, err := p.Target(key, doc)
		if err != nil || target == "" {
			return
		}
		if whole, err := p.Key(target, key, doc); err != nil || !strings.HasPrefix(whole, target+":") {
			t.Errorf("routed to %s, stored as %q: %v", target, whole, err)
		}
	})
}

func TestIncludesOnlyTheNamesOfShards(t *testing.T) {
	t.Parallel()
	p := &Placement{ShardBy: KeyField, Shards: 16}
	for name, want := range map[string]bool{"s1of16": true, "s16of16": true, "s0of16": false, "s17of16": false, "s01of16": false, "s1of016": false,
		"s1of2": false, "s1of16x": false, "s+1of16": false, "sof16": false, "of16": false, "s1": false, "": false, "s4294967297of16": false} {
		if p.Includes(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}
