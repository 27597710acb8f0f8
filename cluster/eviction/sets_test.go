package eviction

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestSilentSetBlocksAndLosesNothing(t *testing.T) {
	t.Parallel()
	var fra Report
	if err := json.Unmarshal([]byte(`{"replicas":{},"unknown":{"sole":"b","anchored":"b"}}`), &fra); err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{"fra": true, "syd": true, "tok": true}
	tok := Report{Replicas: map[string]Replica{"anchored": {Anchor: "fra", Targets: []string{"syd"}}}}
	s := Survey{Targets: []string{"syd"}, Replace: true, Planet: all, Reports: map[string]Report{"fra": fra, "tok": tok}}
	for id := range fra.Unknown {
		if step := s.Plan(id, all); step.Outcome != Blocked || !strings.Contains(step.Obstacle.Describe(id), "set b") {
			t.Errorf("%s: %+v", id, step)
		}
	}
	if reasons := s.Objections(); len(reasons) != 1 {
		t.Error(reasons)
	}
}
