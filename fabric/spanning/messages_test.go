package spanning

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
)

// Other versions read these messages and compute the same tokens.
func TestFormats(t *testing.T) {
	t.Parallel()
	for sample, message := range map[string]any{
		`{"op":1,"collection":"users/1","id":"0a","scope":"eu","term":7,"items":[{"token":"ff","scopes":["us"],"version":"v","shared":true}]}`: Request{
			Op: Reserve, Collection: "users/1", ID: "0a", Scope: "eu", Term: 7, Items: []Item{{Token: "ff", Scopes: []string{"us"}, Version: "v", Shared: true}}},
		`{"op":21,"collection":"users","id":"","items":[{"key":"ana"}]}`: Request{Op: Keys, Collection: "users", Items: []Item{{Key: "ana"}}},
		`{"items":[{"held":true,"claimed":true}]}`:                       Reply{Items: []Item{{Held: true, Claimed: true}}},
		`{"op":20,"collection":"","id":"","from":"0000","to":"8000"}`:    Request{Op: List, From: "0000", To: "8000"},
		`{"term":{"number":7,"phase":3,"duplicates":1,"tokens":["ff"]},"items":[{"held":true,"leaving":true,"key":"k"}]}`: Reply{
			Term: Term{7, Progress{Checking, 1, []string{"ff"}}}, Items: []Item{{Held: true, Leaving: true, Key: "k"}}},
	} {
		if text, err := json.Marshal(message); err != nil || string(text) != sample {
			t.Errorf("%s, %v; want %s", text, err, sample)
		}
	}
	if token := schema.Token("ab", []byte("c")); hex.EncodeToString(token[:]) != "ba7816bf8f01cfea414140de5dae2223" {
		t.Errorf("token %x", token)
	}
}

func TestRegistrarsListTheirOwnTokens(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 3, 7, region.MaxShards} {
		var k schema.SpanningKey
		for i := range n {
			k.Shards = append(k.Shards, region.ShardName(i+1, n))
		}
		for prefix := range 1 << 16 {
			token := fmt.Sprintf("%04x00", prefix)
			if from, to := k.Range(k.Registrar(token)); token < from || to != "" && token >= to {
				t.Fatalf("%d shards: %s is not in %s to %s", n, token, from, to)
			}
		}
	}
}
