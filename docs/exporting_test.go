package docs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestExportingPage runs the commands of data/exporting.md.
func TestExportingPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 1)
	s.env = append(s.env, "SELVEDGE_API_KEY="+apiKey)
	for _, b := range blocks(t, "data/exporting.md") {
		switch b.kind {
		case "sh server":
			s.serve(t, strings.Fields(b.text))
		case "sh":
			s.script(t, b)
		}
	}
	s.enough(t, 5, 4) // at least 5 commands and 4 checks must have run
}
