package project

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/selvedge-db/selvedge/internal/edition"
)

type texts = map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// writeProject writes a project to a temporary folder, by default with an empty manifest.
func writeProject(t *testing.T, contents texts) string {
	t.Helper()
	dir, files := t.TempDir(), Files{ManifestFile: []byte("{}")}
	for name, text := range contents {
		files[name] = []byte(text)
	}
	must(t, files.Write(dir, false))
	return dir
}

func resolve(dir string) ([]byte, texts, error) {
	p, err := Load(dir)
	if err != nil {
		return nil, nil, err
	}
	return p.Resolve(func(name string) string { return texts{"HOST": "pay.test"}[name] })
}

func wantDefinition(t *testing.T, dir, want string) {
	t.Helper()
	text, _, err := resolve(dir)
	must(t, err)
	got, err := decodeObject(text)
	must(t, err)
	wanted, err := decodeObject([]byte(want))
	must(t, err)
	if !reflect.DeepEqual(got, wanted) {
		t.Fatalf("got  %s\nwant %s", text, want)
	}
}

func wantProblems(t *testing.T, dir string, wants ...string) {
	t.Helper()
	_, _, err := resolve(dir)
	problems, _ := errors.AsType[Problems](err)
	if len(problems) != len(wants) {
		t.Fatalf("want %d problems, got %v", len(wants), err)
	}
	for i, want := range wants {
		if !strings.Contains(problems[i].String(), want) {
			t.Errorf("got  %s\nwant %s", problems[i], want)
		}
	}
}

func TestFolderBecomesDefinition(t *testing.T) {
	t.Parallel()
	wantDefinition(t, writeProject(t, texts{
		ManifestFile: `
collections:
  bare:
  towns: {schema: {properties: {zip: {type: string}, open: {type: boolean}}}}
functions:
  a: &common {strict: true, hosts: ["${HOST}", "${NONE:-b.test}", "$${HOST}"]}
  b: {<<: *common, hosts: [], roles: [], file: functions\deep\x.js}
files: {.odd: lib/odd}`,
		"functions/a.ts": "export default () => 1", "functions/deep/x.js": "export default () => 2", "functions/w.wasm": "\x00asm",
		"functions/a.ts~": "", "functions/.#a.ts": "", "functions/#a.ts#": "", "functions/a.test.ts": "", "functions/README.md": "",
		"queries/q.C8QL": "RETURN '${HOST}'", "pipelines/p.sql": "SELECT",
		"migrations/10-b.js": "export default () => null", "migrations/9-a.c8ql": "RETURN 9",
		"seed/towns.csv": "_key;zip;area;open\r\n1;10115;1,5;TRUE\r\n",
		"public/a/b.txt": "b", "public/.well-known/c": "c", "public/.env": "x", "public/.git/config": "x", "public/Thumbs.db": "x", "lib/odd": "d",
	}), `{"collections": {"bare": {}, "towns": {"schema": {"properties": {"zip": {"type": "string"}, "open": {"type": "boolean"}}}}},
		"functions": {"a": {"code": "export default () => 1", "language": "ts", "strict": true, "hosts": ["pay.test", "b.test", "${HOST}"]},
			"b": {"code": "export default () => 2", "strict": true, "hosts": [], "roles": []}, "w": {"code": "AGFzbQ==", "language": "wasm"}},
		"queries": {"q": {"query": "RETURN '${HOST}'"}}, "pipelines": {"p": {"program": "SELECT"}},
		"migrations": [{"name": "9-a", "language": "c8ql", "code": "RETURN 9"}, {"name": "10-b", "language": "js", "code": "export default () => null"}],
		"seed": {"towns": [{"_key": "1", "zip": "10115", "area": 1.5, "open": true}]},
		"files": {"a/b.txt": "Yg==", ".well-known/c": "Yw==", ".odd": "ZA=="}}`)
}

func TestEncodingsMakeNoDifference(t *testing.T) {
	t.Parallel()
	inUTF16 := func(order binary.AppendByteOrder) func(string) string {
		return func(text string) string {
			var out []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
				out = order.AppendUint16(out, unit)
			}
			return string(out)
		}
	}
	for _, save := range []func(string) string{
		func(text string) string { return "\ufeff" + text }, strings.NewReplacer("\n", "\r\n").Replace, inUTF16(binary.LittleEndian), inUTF16(binary.BigEndian),
	} {
		wantDefinition(t, writeProject(t, texts{ManifestFile: save("---\nqueries:\n  a:\n    query: |\n      RETURN 'ä'\n---\n"), "queries/b.c8ql": save("RETURN 'ö'\n"),
			"functions/f.js": save("export default () => 'ü'\n"), "seed/c.csv": save("_key,name\nk,Köln\n")}),
			`{"queries": {"a": {"query": "RETURN 'ä'\n"}, "b": {"query": "RETURN 'ö'\n"}}, "functions": {"f": {"code": "export default () => 'ü'\n"}},
			"seed": {"c": [{"_key": "k", "name": "Köln"}]}}`)
	}
}

func TestScalarsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	wantDefinition(t, writeProject(t, texts{ManifestFile: "secrets: [007, 1.10, no, true]\nseed: {c: [{on: NO, 1: 2026-01-31, t: 12:30, n: 12345678901234567890123, z: ~, b: True, s: !!str 5}]}"}),
		`{"secrets": ["007", "1.10", "no", "true"], "seed": {"c": [{"on": "NO", "1": "2026-01-31", "t": "12:30", "n": 12345678901234567890123, "z": null, "b": true, "s": "5"}]}}`)
}

func badManifests() map[string][]string {
	return map[string][]string{
		"# nothing":                                          {"selvedge.yaml: the file is empty"},
		"```yaml\n{}":                                        {"found character", ":1: this is a code fence"},
		"- a":                                                {":1: want a mapping"},
		"fabric: K\xf6ln":                                    {"UTF-8"},
		"collections:\n\ta:\n":                               {":2: found character", ":2: the line is indented with a tab"},
		"fabric: a\n---\nfabric: b":                          {":2: a second YAML document"},
		"collections:\n  a:\n  a:":                           {`:3: collections: "a" appears twice, first in line 2`},
		"collections: {a: {events: yes}}":                    {`want true or false, got "yes"`},
		"collections: {a: {crdt: {n:counter}}}":              {"put a space after each colon"},
		"seed: {c: [{zip: 01234, x: .inf}]}":                 {".inf is ambiguous", "01234 is ambiguous"},
		"seed: {c: &a [*a]}":                                 {"contains itself"},
		"files: {a: ../outside}":                             {"must be inside the project folder"},
		"secrets: {a: {generate: true, default: x}}":         {"has both"},
		"issuers: {a: {issuer: '${NONE}', audience: '${a'}}": {"malformed variable", "NONE is not set"},
		"functions:\n  f:\n    code: x\n    roles:":          {":4: functions.f.roles: want a list"},
		"roles:\n  r:\n    rows:\n      c: !d.hidden":        {":4: roles.r.rows.c: YAML parses !d.hidden as a tag"},
		"roles:\n  r:\n    rows:\n      c: ! d.hidden":       {":4: roles.r.rows.c: YAML parses ! as a tag"},
		"colections:\ncollections:\n  a: {type: egde}":       {`:1: unknown member "colections"; did you mean "collections"?`, `:3: collections.a.type: unknown value "egde"; did you mean "edge"?`},
	}
}

func TestBadManifests(t *testing.T) {
	t.Parallel()
	for manifest, wants := range badManifests() {
		t.Run(wants[0], func(t *testing.T) { wantProblems(t, writeProject(t, texts{ManifestFile: manifest}), wants...) })
	}
}

func TestAliasesAreBounded(t *testing.T) {
	t.Parallel()
	manifest := "seed:\n  c0: &a0 [" + strings.Repeat("x", 10_000) + "]\n"
	for i := range 40 {
		manifest += fmt.Sprintf("  c%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	wantProblems(t, writeProject(t, texts{ManifestFile: manifest}), "aliases expand to more than")
}

func TestLoadReportsAllProblemsAtOnce(t *testing.T) {
	t.Parallel()
	dir := writeProject(t, texts{ManifestFile: "functions:\n  gret:\n", "functions/greet.js": "", "functions/greet.ts": "", "functions/x.py": "",
		"functions/bad.ts": "import '../lib/bad'", "lib/bad.ts": "\n\nlet x = = 1",
		"migrations/01-a.c8ql": "", "migrations/1-b.c8ql": "", "migrations/c.c8ql": "", "seed/c.jsonl": "{}\n{,}\n{}\n", "public/a": "", ".env": "private"})
	must(t, os.Symlink("../.env", filepath.Join(dir, "public/link")))
	must(t, os.Symlink("missing", filepath.Join(dir, "queries")))
	wantProblems(t, dir, "greet.ts: functions/greet.js has the same name", "x.py: files in functions/ must end with", "lib/bad.ts:3: ", "has the same number",
		"must begin with its number", "link: symbolic links are not published", "queries: cannot list", "seed/c.jsonl:2: ", `did you mean "greet"?`)
}

func TestDeclaringRunInMovesNoMigration(t *testing.T) {
	t.Parallel()
	p, err := Load(writeProject(t, texts{ManifestFile: "migrations:\n  - name: 2-b\n    runIn: regions\n",
		"migrations/1-a.c8ql": "RETURN 1", "migrations/2-b.c8ql": "RETURN 2", "migrations/3-c.c8ql": "RETURN 3"}))
	must(t, err)
	for path, want := range (texts{"0 code": "migrations/1-a.c8ql: wrong", "1 code": "migrations/2-b.c8ql: wrong", "2 code": "migrations/3-c.c8ql: wrong",
		"0 name": "migrations/1-a.c8ql: wrong", "1 runIn": "selvedge.yaml:3: migrations.1.runIn: wrong"}) {
		if got := p.Locate(strings.Fields("migrations "+path), "wrong").String(); got != filepath.Join(p.Dir, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestLocate(t *testing.T) {
	t.Parallel()
	p, err := Load(writeProject(t, texts{ManifestFile: "collections:\n  a:\n    indexes:\n      - fields: [x]\n      - fields: [y]\nqueries:\n  q:\n",
		"queries/q.c8ql": "", "seed/a.csv": "_key,n\nx,1\ny,2\n"}))
	must(t, err)
	for path, want := range (texts{"collections a indexes 1 name": "selvedge.yaml:5: collections.a.indexes.1.name: wrong", "queries q query": "queries/q.c8ql: wrong",
		"seed a 1 _key": "seed/a.csv:3: wrong", "": "selvedge.yaml: wrong"}) {
		if got := p.Locate(strings.Fields(path), "wrong").String(); got != filepath.Join(p.Dir, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestSecretsStayOutOfTheDefinition(t *testing.T) {
	t.Parallel()
	dir := writeProject(t, texts{ManifestFile: "secrets:\n  a: {generate: true}\n  b:\n    default: ${HOST}\n  c:\n  d:\n    default: ${NONE:-}"})
	wantDefinition(t, dir, `{"secrets": ["a", "b", "c", "d"]}`)
	if _, secrets, _ := resolve(dir); len(secrets) != 2 || len(secrets["a"]) != 44 || secrets["b"] != "pay.test" {
		t.Errorf("got %v", secrets)
	}
}

func TestTemplatesLoadAndMatchTheSchema(t *testing.T) {
	t.Parallel()
	compiler := jsonschema.NewCompiler()
	must(t, compiler.AddResource(SchemaFile, manifestSchema()))
	schema, err := compiler.Compile(SchemaFile)
	must(t, err)
	for _, template := range Templates() {
		files, err := Template(template, "mine")
		must(t, err)
		var manifest any
		must(t, yaml.Unmarshal(files[ManifestFile], &manifest))
		must(t, schema.Validate(manifest))
		dir := t.TempDir()
		must(t, files.Write(dir, false))
		load := Load
		if template == "dispatch" || template == "react" { // only these may need Node.js; browser tests bundle them
			load = LoadOutline
		}
		p, err := load(dir)
		must(t, err)
		if p.Edition != int(edition.Latest) {
			t.Errorf("%s has edition %d", template, p.Edition)
		}
		for name, options := range asObject(p.definition["functions"]) {
			if asObject(options)["strict"] != nil {
				t.Errorf("%s: the function %s does not leave strict to the edition", template, name)
			}
		}
		before := Scan(dir, p.Inputs)
		_, err = p.Generate()
		must(t, err)
		must(t, Files{"dev.log": nil, "functions/.a.ts.swp": nil}.Write(dir, false))
		after, err := load(dir)
		must(t, err)
		if !maps.Equal(before, Scan(dir, after.Inputs)) || !reflect.DeepEqual(p.definition, after.definition) {
			t.Errorf("%s: generated or temporary files count as a change", template)
		}
	}
}

func FuzzManifest(f *testing.F) {
	for manifest := range badManifests() {
		f.Add(manifest)
	}
	f.Add("functions: {a: &a {code: x, hosts: ['${HOST}']}, b: {<<: [*a]}}\nmigrations: [{name: a, code: b}]")
	f.Fuzz(func(t *testing.T, manifest string) {
		definition, _, err := resolve(writeProject(t, texts{ManifestFile: manifest}))
		if problems, _ := errors.AsType[Problems](err); len(problems) == 0 && !json.Valid(definition) {
			t.Errorf("neither a definition nor problems: %v", err)
		}
	})
}

func TestNullableSeedColumnKeepsItsType(t *testing.T) {
	t.Parallel()
	const collections = `"collections": {"c": {"schema": {"properties": {"zip": {"type": ["string", "null"]}, "n": {"type": ["string", "number"]}}}}}`
	wantDefinition(t, writeProject(t, texts{ManifestFile: "{" + collections + "}", "seed/c.csv": "_key,zip,n\nk,10115,1\n"}),
		`{`+collections+`, "seed": {"c": [{"_key": "k", "zip": "10115", "n": 1}]}}`)
}
