package docs_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

func TestProgramsWithConnectors(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"guides/kafka.md", "guides/pipeline-calls.md"} {
		programs := blocks(t, page)
		for _, b := range programs {
			if _, err := pipeline.Read(b.text); err != nil {
				t.Errorf("%s, line %d: %v", page, b.line, err)
			}
		}
		if len(programs) == 0 {
			t.Errorf("%s has no program", page)
		}
	}
}
