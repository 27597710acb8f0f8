package deploy

import (
	"encoding/json"
	"testing"
)

func TestAnEditWinsUnlessTheVersionHasSeenIt(t *testing.T) {
	t.Parallel()
	seen := Edits{1: {Count: 2}}
	version, _ := History{}.Next(100, "{}", seen)
	for name, c := range map[string]struct {
		version *Role
		edits   Edits
		want    Source
	}{
		"never deployed":          {nil, seen, ByHand},
		"never edited":            {&version, nil, Deployed},
		"superseded":              {&version, seen, Deployed},
		"system fabric is behind": {&version, Edits{1: {Count: 1}}, Deployed},
		"edited afterwards":       {&version, Edits{1: seen.Next(1, &version)}, ByHand},
		"edited concurrently":     {&version, Edits{1: seen[1], 2: seen.Next(2, nil)}, Both},
		"and again afterwards":    {&version, Edits{1: seen.Next(1, &version), 2: seen.Next(2, nil)}, ByHand},
	} {
		if got := Choose(c.version, c.edits); got != c.want {
			t.Errorf("%s: got source %d, want %d", name, got, c.want)
		}
	}
}

func TestAReplacedEditDoesNotReturn(t *testing.T) {
	t.Parallel()
	edits := Edits{1: {Count: 2}, 2: {Count: 1}}
	first, _ := History{}.Next(100, "{}", edits)
	second, _ := History{first}.Next(200, "{}", Edits{1: {Count: 1}}) // at a location whose system fabric is behind
	if got := Choose(&second, edits); got != Deployed {
		t.Errorf("got source %d, want %d", got, Deployed)
	}
}

func TestAPointerFindsItsVersionUntilThatExpires(t *testing.T) {
	t.Parallel()
	var h History
	for pointer := int64(10); pointer <= 10*(KeptVersions+1); pointer += 10 {
		if version, known := h.At(10); version != nil || !known {
			t.Fatalf("before the first switch: got %v, %v", version, known)
		}
		next, expired := h.Next(pointer, "{}", nil)
		h = append(h[len(expired):], next)
	}
	if _, known := h.At(20); known || len(h) != KeptVersions {
		t.Errorf("an expired version is known, among %d", len(h))
	}
	if version, _ := h.At(30); version == nil || version.From != 21 {
		t.Errorf("got %v, want the version of the second switch", version)
	}
}

func TestStoredForms(t *testing.T) {
	t.Parallel()
	edits := Edits{7: {Count: 2, After: 5}}
	version, _ := History{}.Next(9, `{"fabric":["read"]}`, edits)
	const want = `[{"from":10,"rules":"{\"fabric\":[\"read\"]}","supersedes":{"7":2},"first":true},{"count":2,"after":5}]`
	if got, err := json.Marshal([]any{version, edits[7]}); err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}
