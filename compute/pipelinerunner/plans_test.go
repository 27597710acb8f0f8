package pipelinerunner

import "testing"

func TestPlansAreCachedWhileTheirProgramExists(t *testing.T) {
	t.Parallel()
	r, d := &Runner{}, Definition{Text: "CREATE STREAM s (v LONG); INSERT INTO out SELECT v FROM s;"}
	first, _ := r.Plan(&d)
	r.prunePlans([]Definition{d})
	if again, err := r.Plan(&d); err != nil || again != first {
		t.Errorf("the program is compiled again: %v", err)
	}
	r.prunePlans(nil)
	if again, _ := r.Plan(&d); again == first {
		t.Error("the plan outlasts its pipeline")
	}
}
