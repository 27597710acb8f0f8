package reference_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/reference"
)

var update = flag.Bool("update", false, "write the page instead of comparing it")

const file = "../../../docs/reference/pipelines.md"

func TestPageIsCurrent(t *testing.T) {
	t.Parallel()
	want := reference.Page()
	if *update {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("docs/reference/pipelines.md is not what the functions declare (%v): run go test ./compute/pipeline/reference -update", err)
	}
	common, _, _ := strings.Cut(string(want), "## Functions with the reference rules")
	earlier, err := os.ReadFile("../../../docs/reference/edition-1.md")
	if err != nil {
		t.Fatal(err)
	}
	// A function that language 2 replaces stands on the page of edition 1.
	for _, f := range slices.Concat(pipeline.Functions(), pipeline.Language2Functions()) {
		row := fmt.Sprintf("| `%s` | %s | `%s` → `%s` |", f.Signature(), f.Doc, f.Example, f.Result)
		if n := strings.Count(common+string(earlier), row); n != 1 {
			t.Errorf("%s is there %d times", f.Signature(), n)
		}
	}
}

func TestDeclarationExamplesParse(t *testing.T) {
	t.Parallel()
	for _, d := range pipeline.Declarations() {
		if _, err := pipeline.Read(d.Example + "; CREATE STREAM s (a INT); INSERT INTO o SELECT a FROM s;"); err != nil || d.Doc == "" {
			t.Errorf("%s: %v", d.Example, err)
		}
	}
}
