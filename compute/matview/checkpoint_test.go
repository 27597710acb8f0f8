package matview

import (
	"encoding/json"
	"testing"
)

func TestStoredSamplesKeepAllMembers(t *testing.T) {
	t.Parallel()
	const progress = `{"position":"p","scanned":1,"after":"k","read":2,"exact":true,`
	for sample, into := range map[string]any{
		progress + `"version":1,"staging":false,"skipped":null}`: &checkpoint{},
		progress + `"inputs":[{"id":"demo/shop.s1of2","position":"q","scanned":0,"after":"s1of2:k"}],` +
			`"version":1,"variant":"v","staging":true,"skipped":null}`: &checkpoint{},
		`{"query":"RETURN 1","user":"root","acrossRegions":true}`: &Definition{},
	} {
		err := json.Unmarshal([]byte(sample), into)
		if again, _ := json.Marshal(into); err != nil || string(again) != sample {
			t.Errorf("%s becomes %s, %v", sample, again, err)
		}
	}
}
