package eviction

import (
	"errors"
	"strings"
	"testing"
)

// TestPlan checks which location, a or b, removes x from a fabric, or what blocks the eviction. The anchor is the fabric's membership coordinator.
func TestPlan(t *testing.T) {
	t.Parallel()
	replicaReport := func(anchor string, epoch uint16, targets ...string) Report {
		return Report{Replicas: map[string]Replica{"f": {Anchor: anchor, Epoch: epoch, Targets: targets}}}
	}
	down := Report{Err: errors.New("timeout")}
	readOnly := Report{Replicas: map[string]Replica{"f": {Anchor: "x", Targets: []string{"x"}, ReadOnly: true}}}
	all := map[string]bool{"a": true, "b": true, "x": true}
	for name, c := range map[string]struct {
		replace  bool
		a, b     Report
		want     Step
		obstacle string
	}{
		"the anchor evicts":        {a: replicaReport("b", 0, "x"), b: replicaReport("b", 0, "x"), want: Step{Outcome: Evicted, Executor: "b"}},
		"only the list is left":    {a: replicaReport("b", 0, "x"), b: replicaReport("b", 0), want: Step{Outcome: Evicted}},
		"no complete copy":         {want: Step{Outcome: Lost}},
		"a silent holder":          {b: down, obstacle: "of F (b) are unreachable"},
		"a silent anchor":          {a: replicaReport("b", 0, "x"), b: down, obstacle: "timeout"},
		"an anchor without data":   {a: replicaReport("b", 0, "x"), obstacle: "no usable copy"},
		"an evicted anchor":        {a: replicaReport("y", 0, "x"), obstacle: "not a member of the planet"},
		"the target is the anchor": {a: replicaReport("x", 0, "x"), obstacle: `"x" is the anchor of F`},
		"takeover":                 {replace: true, a: replicaReport("x", 0, "x"), b: replicaReport("x", 0, "x"), want: Step{Outcome: Kept, Executor: "a", TakeOver: true}},
		"no second takeover":       {replace: true, a: replicaReport("x", 0, "x"), b: replicaReport("b", 1, "x"), want: Step{Outcome: Kept, Executor: "b"}},
		"a successor takes writes": {replace: true, a: readOnly, b: replicaReport("x", 0, "x"), want: Step{Outcome: Kept, Executor: "b", TakeOver: true}},
		"no successor":             {replace: true, a: readOnly, obstacle: "takes writes"},
	} {
		got := Survey{Targets: []string{"x"}, Replace: c.replace, Planet: all, Reports: map[string]Report{"a": c.a, "b": c.b}}.Plan("f", all)
		if c.obstacle != "" {
			c.want = Step{Outcome: Blocked, Obstacle: got.Obstacle}
		}
		if got != c.want || !strings.Contains(got.Obstacle.Describe("F"), c.obstacle) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
