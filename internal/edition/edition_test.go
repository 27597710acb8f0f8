package edition

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/edition-1.md instead of comparing them")

// The names are stored.
func TestMarkers(t *testing.T) {
	t.Parallel()
	if got := fmt.Sprint(markers); got != "[  _system.edition2]" {
		t.Fatal(got)
	}
}

func TestPageHasEveryRow(t *testing.T) {
	t.Parallel()
	const page, heading = "../../docs/reference/edition-1.md", "\n## Defaults of deployments\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	introduction, _, _ := strings.Cut(string(text), heading)
	want := introduction + heading + rowsAsMarkdown(true) + "\n## Defaults of requests\n" + rowsAsMarkdown(false)
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Fatal("the page differs from the table: run go test ./internal/edition -update")
	}
}

func rowsAsMarkdown(stored bool) string {
	out := "\n| default | in edition 1 | in edition 2 | what to write instead |\n|---|---|---|---|\n"
	for _, r := range table {
		if r.Stored == stored {
			out += fmt.Sprintf("| `%s` | %s | %s | %s |\n", r.Name, r.Before, r.After, r.Instead)
		}
	}
	return out
}
