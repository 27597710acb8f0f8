package pipeline

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query/parse"
)

// TestRefusalsAreDocumented requires that each example in the manual's table of refusals fails with the hint beside it, and
// that the table has the hints for all unsupported types, windows, functions and annotations of the compatible API.
func TestRefusalsAreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/compatible-api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| refused | example | the error says |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	documented := map[string]string{}
	for row := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(row, "| \n"), " | ")
		text, hint := strings.Trim(cells[1], "`"), strings.ReplaceAll(cells[2], "`", "")
		if strings.HasPrefix(text, "FROM") && !strings.Contains(text, "INSERT") {
			text += " INSERT INTO o"
		}
		var refusal *parse.Error
		if _, err := Read("@App:name('p') @App:language('2') CREATE STREAM s (v LONG); CREATE TABLE t (v LONG); " + text); !errors.As(err, &refusal) || refusal.Cure != hint {
			t.Errorf("%s gives %v, want the hint %q", text, err, hint)
		}
		documented[hint] += strings.ToLower(cells[0])
	}
	for _, refused := range []map[string]string{refusedAnnotations, refusedTypes, refusedWindows, refusedFunctions} {
		for name, hint := range refused {
			if !strings.Contains(documented[hint], name) {
				t.Errorf("docs/reference/compatible-api.md lacks %s with the hint %q", name, hint)
			}
		}
	}
}
