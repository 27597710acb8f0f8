package docs_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// TestProgramsOfPipelines checks that the pipeline programs in the guides parse.
func TestProgramsOfPipelines(t *testing.T) {
	t.Parallel()
	count := 0
	for _, b := range append(blocks(t, "guides/pipelines.md"), blocks(t, "guides/event-time.md")...) {
		if b.kind != "sql" {
			continue
		}
		count++
		if _, err := pipeline.Read(b.text); err != nil {
			t.Errorf("line %d: %v", b.line, err)
		}
	}
	if count == 0 {
		t.Error("the guide has no program")
	}
}
