package docs_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// TestProgramsOfPipelines checks that the pipeline programs in the guides compile in the latest edition, without a warning.
func TestProgramsOfPipelines(t *testing.T) {
	t.Parallel()
	guides, err := filepath.Glob("pipelines/*.md")
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, guide := range append(guides, "regions/compute.md") {
		for _, b := range blocks(t, guide) {
			if kind, _, _ := strings.Cut(b.kind, " "); kind != "sql" {
				continue
			}
			count++
			plan, err := pipelinerunner.Compile(pipelines.WithDefaults(b.text, edition.Latest))
			if err != nil {
				t.Errorf("%s, line %d: %v", guide, b.line, err)
			} else if warnings := slices.Concat(plan.Program.Mistakes, plan.Program.LanguageWarnings(), plan.IdleWarnings()); len(warnings) > 0 {
				t.Errorf("%s, line %d: %q", guide, b.line, warnings)
			}
		}
	}
	if count < 27 {
		t.Errorf("the guides have only %d programs", count)
	}
}

// deployPipeline deploys a block of the kind "sql NAME.sql", as a reader does with the file.
func (r *reader) deployPipeline(t *testing.T, b block, name string) {
	t.Helper()
	body, err := json.Marshal(map[string]string{"text": b.text})
	if err != nil {
		t.Fatal(err)
	}
	b.text = "PUT /_api/pipelines/" + name + "\n" + string(body) + "\n--> 200\n"
	r.example(t, b, "")
}
