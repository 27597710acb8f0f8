package pipeline

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// possibleSettings returns every string literal of the package that could name an option or annotation, so that a new one cannot be overlooked.
func possibleSettings(t *testing.T) (names []string) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	literal := regexp.MustCompile(`"((?:app:)?[a-z]+(?:\.[a-z]+)*)"`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range literal.FindAllSubmatch(source, -1) {
			if !strings.HasSuffix(file, "_test.go") {
				names = append(names, string(found[1]))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// documentedHints returns the names in the second column of the table of hints, in lower case.
func documentedHints(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../docs/reference/hints.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Pipelines\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for line := range strings.Lines(strings.ToLower(section)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 && strings.Contains(cells[2], "`") {
			names = append(names, strings.Split(strings.Trim(cells[2], " `"), "`, `")...)
		}
	}
	return names
}

// ignoresValue reports whether a program can be deployed with two values of a setting, and either compiles to the same or says that the setting has no effect.
func ignoresValue(template, name string) bool {
	var programs [2]*Program
	for i, setting := range []string{"k", "v"} {
		p, err := Read("@App:name('p') CREATE STREAM s (k STRING, v STRING); " + fmt.Sprintf(template, name, setting))
		if err != nil || p.CheckDeploy() != nil {
			return false
		}
		p.src, programs[i] = "", p
	}
	return reflect.DeepEqual(programs[0], programs[1]) || strings.Contains(strings.Join(programs[0].warnings, " "), "no effect")
}

func TestEachOptionActsIsRefusedOrIsAHint(t *testing.T) {
	t.Parallel()
	const (
		input  = "%s = '%s') (k STRING, v STRING); FROM x INSERT INTO o"
		output = "%s = '%s') (k STRING, v STRING); FROM s INSERT INTO x"
		kafka  = "type = 'kafka', bootstrap.servers = 'kafka.example.org:9092', topic = 't', "
	)
	documented, ignored, names := documentedHints(t), map[string]string{}, possibleSettings(t)
	for _, template := range []string{
		"CREATE STREAM x WITH (" + input,
		"CREATE STREAM x WITH (%s = '%s') AS SELECT k, v FROM s",
		"CREATE SOURCE x WITH (type = 'database', " + input,
		"CREATE SOURCE x WITH (type = 'mqtt', topic = 't/#', " + input,
		"CREATE SOURCE x WITH (" + kafka + input,
		"CREATE SINK x WITH (" + kafka + output,
		"CREATE SINK x WITH (" + output,
		"CREATE SINK x WITH (type = 'log', " + output,
		"CREATE SINK x WITH (type = 'mqtt', topic = 't', " + output,
		"CREATE SINK x WITH (type = 'http', publisher.url = 'https://example.org', " + output,
		"CREATE SINK x WITH (type = 'query-worker', query.worker.name = 'q', " + output,
		"CREATE TABLE x WITH (" + output,
		"CREATE AGGREGATION x WITH (%s = '%s') SELECT count() AS n FROM s AGGREGATE EVERY hour",
		"FROM x INSERT INTO o; @source(type = 'c8streams', %s = '%s') DEFINE STREAM x (k STRING, v STRING)",
		"@%s('%s') FROM s INSERT INTO o",
		"@app:%s('%s') FROM s INSERT INTO o",
	} {
		prefix, found := "", false
		if template[0] == '@' {
			prefix, _, _ = strings.Cut(template, "%")
		}
		for _, name := range names {
			if ignoresValue(template, name) {
				ignored[prefix+name], found = template, true
			}
		}
		if !found {
			t.Errorf("%s takes no hint, so it may not compile at all", template)
		}
	}
	for name, template := range ignored {
		if !slices.Contains(documented, name) {
			t.Errorf("%s is ignored in %s: make it act, refuse it, or add it to docs/reference/hints.md", name, template)
		}
	}
	for _, name := range documented {
		if ignored[name] == "" {
			t.Errorf("docs/reference/hints.md lists %s, which acts or is refused", name)
		}
	}
}
