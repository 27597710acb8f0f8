package mqtt

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// declaredTests returns the names of the tests of this package and of the MQTT tests in apptest.
func declaredTests(t *testing.T) (names []string) {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	for _, pattern := range []string{"*_test.go", "../../apptest/mqtt*_test.go"} {
		files, err := filepath.Glob(pattern)
		must(t, err)
		for _, file := range files {
			for _, found := range declaration.FindAllStringSubmatch(readText(t, file), -1) {
				names = append(names, found[1])
			}
		}
	}
	return names
}

// differencesInReference returns the ids of the specification's statements in one column of the MQTT reference's table of differences.
func differencesInReference(t *testing.T, column int) (ids []string) {
	t.Helper()
	_, section, _ := strings.Cut(readText(t, "../../docs/reference/mqtt.md"), "\n## Differences from the specifications\n")
	id := regexp.MustCompile(`\d+(\.\d+){2}-\d+`)
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) > column {
			ids = append(ids, id.FindAllString(cells[column], -1)...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// TestStatementsHaveTests checks the tables of normative statements. A line is "ID | SUBJECT | TESTS" or "ID | SUBJECT | not applicable: REASON".
// "differs:" before the tests marks a statement that the server does not always follow, and the reference must list exactly those.
func TestStatementsHaveTests(t *testing.T) {
	t.Parallel()
	tests := declaredTests(t)
	for _, table := range []struct {
		file               string
		statements, column int
	}{{"mqtt-3.1.1.txt", 141, 2}, {"mqtt-5.0.txt", 251, 3}} {
		var differences []string
		seen := map[string]bool{}
		for line := range strings.Lines(readText(t, filepath.Join("testdata", table.file))) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			cells := strings.Split(strings.TrimSpace(line), " | ")
			if len(cells) != 3 || seen[cells[0]] {
				t.Fatalf("%s: the line %q is incomplete or repeated", table.file, line)
			}
			if seen[cells[0]] = true; strings.HasPrefix(cells[2], "not applicable: ") {
				continue
			}
			names, differs := strings.CutPrefix(cells[2], "differs: ")
			if differs {
				differences = append(differences, cells[0])
			}
			for name := range strings.FieldsSeq(names) {
				if !slices.Contains(tests, name) {
					t.Errorf("%s: %s names %s, which does not exist", table.file, cells[0], name)
				}
			}
		}
		if len(seen) != table.statements {
			t.Errorf("%s has %d statements, want %d", table.file, len(seen), table.statements)
		}
		if slices.Sort(differences); !slices.Equal(differences, differencesInReference(t, table.column)) {
			t.Errorf("%s differs in %v, but the reference lists %v", table.file, differences, differencesInReference(t, table.column))
		}
	}
}
