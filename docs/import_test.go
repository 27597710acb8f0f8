package docs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestImportGuide runs the commands of the guide and looks for the output that it shows.
func TestImportGuide(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 1)
	for _, b := range blocks(t, "data/importing.md") {
		switch b.kind {
		case "sh server":
			s.serve(t, strings.Fields(b.text))
		case "sh":
			s.script(t, b)
		}
	}
	s.enough(t, 9, 10) // at least 9 commands and 10 checks must have run
}
