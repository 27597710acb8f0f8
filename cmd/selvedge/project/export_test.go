package project

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/api/definition/definitiontest"
)

// oddDefinition draws a definition whose names and texts are awkward for file systems, YAML or the bundler.
func oddDefinition(t *rapid.T) object {
	text := rapid.OneOf(rapid.StringN(1, 8, -1), rapid.SampledFrom([]string{"a", "A", "a/b", "A/c", "a.d", "../up", "/top", `a\b`, ".env", "x~", "con", "a b", "README.md",
		"null", "no", "007", "1e3", "2026-01-31", "<<", "! a", "${HOST}", "$${", "a: b", "a, b", "a #b", " a\n\tb\n\n", "a\r\n", "\ufeffa", strings.Repeat("long ", 60)}))
	code := rapid.SampledFrom([]string{"export default () => `${1}`", "\ufeffexport default () => 1", "export default () => 1\r\n", "export default () => require('x')", "export default () => import('./x')"})
	functions, queries, issuers, files := object{}, object{}, object{}, object{}
	for _, name := range rapid.SliceOfN(text, 0, 4).Draw(t, "names") {
		value := text.Draw(t, "value")
		functions[name] = rapid.SampledFrom([]object{
			{"code": code.Draw(t, "code"), "hosts": []string{value}, "roles": []string{}},
			{"code": "import type { Database } from '../selvedge'\nexport default (_: 1, db: Database) => 1", "language": "ts"},
			{"code": "export { f as default }; var f = () => 1", "sourceMap": `{"version":3}`},
			{"code": []byte("\x00asm\xff" + value), "language": "wasm"},
		}).Draw(t, "function")
		queries[name] = object{"query": value, "parameters": object{value: []any{name, nil, true, json.Number("1e+21"), json.Number("-0.50"), object{}, []any{value, nil}}}}
		issuers[name], files[name] = object{"issuer": value, "audience": ""}, []byte(value)
	}
	definition := object{"functions": functions, "queries": queries, "issuers": issuers, "files": files}
	maps.DeleteFunc(definition, func(_ string, section any) bool { return isEmpty(section) })
	return definition
}

func TestExportThenLoadGivesTheDefinition(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "project")
	definitions := rapid.Custom(oddDefinition)
	for seed := range 100 {
		definition, err := json.Marshal(definitions.Example(seed))
		must(t, err)
		files, err := Export(definition, "")
		must(t, err)
		lowercaseNames := map[string]bool{}
		for file := range files {
			if lowercaseNames[strings.ToLower(file)] || !filepath.IsLocal(file) {
				t.Fatalf("%q is not portable among %q", file, files.Names())
			}
			lowercaseNames[strings.ToLower(file)] = true
		}
		must(t, os.RemoveAll(dir))
		must(t, files.Write(dir, false))
		wantDefinition(t, dir, string(definition))
	}
}

func TestExportKeepsAllKindsOfObjects(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		random := definitiontest.Random(rand.New(rand.NewPCG(seed, 0)))
		if seed%4 == 3 {
			random = definitiontest.RandomSearch(rand.New(rand.NewPCG(seed, 0)))
		}
		for name, function := range random.Functions {
			function.Language = strings.TrimPrefix(function.Language, "js") // Load leaves out the default
			random.Functions[name] = function
		}
		definition, err := json.Marshal(random)
		must(t, err)
		files, err := Export(definition, "shop")
		must(t, err)
		dir := t.TempDir()
		must(t, files.Write(dir, false))
		wantDefinition(t, dir, string(definition))
	}
}

func TestWriteOverwritesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	dir := writeProject(t, texts{"queries/a.c8ql": "mine", "public/extra": ""})
	files := Files{"queries/a.c8ql": []byte("theirs"), "queries/b.c8ql": []byte("new")}
	if err := files.Write(dir, false); !errors.Is(err, ErrConflict) {
		t.Fatalf("got %v, want a conflict", err)
	}
	wantDefinition(t, dir, `{"queries": {"a": {"query": "mine"}}, "files": {"extra": ""}}`)
	must(t, files.Write(dir, true))
	must(t, files.Write(dir, false))
	if got := files.Leftovers(dir); !slices.Equal(got, []string{"public/extra"}) {
		t.Errorf("leftovers: %q", got)
	}
}

func TestWriteStaysInTheFolder(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.Symlink(outside, filepath.Join(dir, "public")))
	must(t, os.Symlink(filepath.Join(outside, "a"), filepath.Join(dir, "link")))
	for _, file := range []string{"public/a", "link", "../" + filepath.Base(outside) + "/a"} {
		if (Files{file: nil}).Write(dir, true) == nil {
			t.Errorf("%s was written", file)
		}
	}
	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
		t.Errorf("outside: %v, %v", entries, err)
	}
}
