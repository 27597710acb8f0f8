package docs_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
)

// TestProgramsOfPipelines checks that the pipeline programs in the guides compile, and rely on no default that a deployment warns of.
func TestProgramsOfPipelines(t *testing.T) {
	t.Parallel()
	for _, guide := range []string{"pipelines/pipelines", "pipelines/event-time", "pipelines/kafka", "pipelines/connectors", "pipelines/formats", "pipelines/calls",
		"pipelines/fleet", "regions/compute"} {
		count := 0
		for _, b := range blocks(t, guide+".md") {
			if b.kind != "sql" {
				continue
			}
			count++
			plan, err := pipelinerunner.Compile(b.text)
			if err != nil {
				t.Errorf("%s, line %d: %v", guide, b.line, err)
			} else if warnings := slices.Concat(plan.Program.Mistakes, plan.Program.LanguageWarnings(), plan.IdleWarnings()); len(warnings) > 0 {
				t.Errorf("%s, line %d: %q", guide, b.line, warnings)
			}
		}
		if count == 0 {
			t.Errorf("%s has no program", guide)
		}
	}
}
