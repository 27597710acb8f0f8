package reference_test

import (
	"bytes"
	"flag"
	"os"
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
	common, _, _ := strings.Cut(string(want), "## Functions in language 2")
	for _, f := range pipeline.Functions() {
		if n := strings.Count(common, "| `"+f.Signature()+"` |"); n != 1 {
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
