package bundle

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// writeFolder creates a temporary folder from alternating paths and contents.
func writeFolder(t *testing.T, files ...string) string {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	for i := 0; i < len(files) && err == nil; i += 2 {
		path := filepath.Join(root, files[i])
		if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			err = os.WriteFile(path, []byte(files[i+1]), 0o644)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestBundleIsIndependentOfRootFolder(t *testing.T) {
	t.Parallel()
	files := []string{
		"functions/f.ts", "import { a } from '../lib/a.js'\nimport b from 'b'\nimport c from '../c.json'\nimport page from '../p.html'\nexport default () => [a, b, c, page]",
		"lib/a.ts", "\ufeffexport const a: string = 'of lib'", "c.json", `"of JSON"`, "p.html", "of HTML",
		"node_modules/b/package.json", `{"exports": {"node": "./node.js", "worker": "./worker.js"}}`, "node_modules/b/worker.js", "module.exports = 'of npm'",
	}
	r, err := Function(writeFolder(t, files...), "functions/f.ts")
	if err != nil || r.Language != "" || len(r.Inputs) != 5 {
		t.Fatalf("%+v, %v", r, err)
	}
	for _, want := range []string{"of lib", "of JSON", "of HTML", "of npm", `"lib/a.ts"`, "x_selvedge_entry"} {
		if !strings.Contains(r.Code+r.SourceMap, want) {
			t.Errorf("no %s in %+v", want, r)
		}
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(writeFolder(t, files...), link); err != nil {
		t.Fatal(err)
	}
	if other, err := Function(link, filepath.Join(link, "functions/f.ts")); err != nil || other.Code != r.Code || other.SourceMap != r.SourceMap {
		t.Errorf("in another folder: %+v, %v", other, err)
	}
}

func TestFileWithoutImportsStaysAsWritten(t *testing.T) {
	t.Parallel()
	for name, code := range map[string]string{
		"types.ts": "import type { A } from './none'\nimport { B } from './none'\nexport default (a: A, b: B) => 1",
		"umd.js":   "if (typeof require === 'function') require('crypto')\nexport default () => 1",
		"word.js":  "export default () => 'import' // from", "broken.js": "export default from (", "bare": "export default () => Array.from([])",
	} {
		if r, err := Function(writeFolder(t, name, code), name); err != nil || r.Code != code || r.SourceMap != "" || (r.Language == "ts") != (name == "types.ts") {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}

func TestErrorsNameThePlaceAndTheRemedy(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"@scope/none/part":         `f.js:2:8: cannot find "@scope/none/part" in node_modules: run npm install @scope/none`,
		"node:fs":                  `f.js:2:8: "node:fs" is built into Node.js`,
		"b":                        `node_modules/b/index.js:1:9: "fs" is built into Node.js`,
		"b/hidden":                 `the package b does not export "b/hidden"`,
		"./none":                   `there is no file "./none"`,
		"broken":                   "begin the path of a file with ./",
		"./broken":                 "broken.ts:3:9: Unexpected",
		"./a.css":                  "imports CSS",
		"https://example.org/a.js": "f.js:2:8: a function cannot import the URL",
	} {
		root := writeFolder(t, "f.js", "\nimport '"+path+"'", "broken.ts", "\n\nlet é = )", "a.css", "a { top: 0 }",
			"node_modules/b/package.json", `{"exports": "./index.js"}`, "node_modules/b/index.js", "require('fs')")
		if r, err := Function(root, "f.js"); err == nil || !strings.Contains(err.Error(), want) || len(r.Inputs) == 0 {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}

func TestExampleOfTheGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/functions/bundling.md")
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, block := range regexp.MustCompile("(?s)```js\n// (\\S+)(.*?)```").FindAllStringSubmatch(string(page), -1) {
		files = append(files, block[1:]...)
	}
	if r, err := Function(writeFolder(t, files...), "functions/quote.js"); err != nil || !strings.Contains(r.Code, "rows begin with 1") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestBrowserBundlesEmbeddedOrInstalledClient(t *testing.T) {
	t.Parallel()
	const app = "import { connect } from '@selvedge-db/client'\nconnect({})"
	if r, err := Browser(writeFolder(t, "app.ts", app), "app.ts"); err != nil || !strings.Contains(r.Code, "SelvedgeError") || len(r.Inputs) != 1 {
		t.Errorf("embedded: %.200s, %v, %v", r.Code, r.Inputs, err)
	}
	root := writeFolder(t, "app.ts", app, "node_modules/@selvedge-db/client/index.js", "export const connect = () => alert('installed')")
	if r, err := Browser(root, "app.ts"); err != nil || !strings.Contains(r.Code, `alert("installed")`) {
		t.Errorf("installed: %.200s, %v", r.Code, err)
	}
}
