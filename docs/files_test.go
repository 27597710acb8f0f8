package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFilesPage runs the commands of data/files.md, with the files that it shows.
func TestFilesPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 1)
	s.env = append(s.env, "SELVEDGE_API_KEY="+apiKey)
	for _, b := range blocks(t, "data/files.md") {
		switch _, name, _ := strings.Cut(b.kind, " "); {
		case b.kind == "sh server":
			s.serve(t, strings.Fields(b.text))
		case b.kind == "sh":
			s.script(t, b)
		case name != "":
			if err := os.WriteFile(filepath.Join(s.folder, name), []byte(b.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.enough(t, 12, 8)
}
