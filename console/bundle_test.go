package console

import (
	"bytes"
	"encoding/json"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
)

func scripts(texts map[string]string) map[string]*file {
	out := map[string]*file{}
	for name, text := range texts {
		out[name] = newFile([]byte(text), kinds()[path.Ext(name)])
	}
	return out
}

// bundle builds all folders and returns their outputs.
func bundle(files map[string]*file) (map[string]*file, error) {
	out := map[string]*file{}
	for _, build := range lazyBuilds(files) {
		f, err := build()
		if err != nil {
			return nil, err
		}
		maps.Copy(out, f.outputs)
	}
	return out, nil
}

// staticImports lists the files that a browser must load before f runs.
func staticImports(f *file) []string {
	var out []string
	for _, m := range regexp.MustCompile(`(?m)(?:^import|from) ["']/console/([^"']+)["'];?$`).FindAllSubmatch(f.content, -1) {
		out = append(out, string(m[1]))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// TestBundleConsole checks that the console's frame (the application shell) loads in one request, that pages import only
// sharedModules from each other, and that two builds of the frame are identical, so that every location serves the same bytes.
func TestBundleConsole(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "esbuild writes one value from two goroutines when it bundles the console")
	files, err := load(embedded)
	if err != nil {
		t.Fatal(err)
	}
	first, err := bundle(files)
	if err != nil {
		t.Fatal(err)
	}
	second, err := lazyBuilds(files)[frameFolder]()
	if err != nil {
		t.Fatal(err)
	}
	if got := staticImports(first["app/main.js"]); len(got) > 0 {
		t.Errorf("the first view also waits for %v", got)
	}
	for name, f := range first {
		if again := second.outputs[name]; again != nil && !bytes.Equal(f.content, again.content) {
			t.Errorf("%s differs between two builds", name)
		}
		if path.Ext(name) != ".js" {
			continue
		}
		for _, target := range staticImports(f) {
			if files[target] == nil {
				t.Errorf("%s imports %s, which does not exist", name, target)
			}
			if dir := path.Dir(target); dir != frameFolder && dir != path.Dir(name) && isModule(target) && !slices.Contains(sharedModules, target) {
				t.Errorf("%s imports %s of another page: add it to sharedModules", name, target)
			}
			if path.Dir(target) == frameFolder && target != "app/main.js" && target != "app/parts.js" {
				t.Errorf("%s requests %s by itself: add it to app/parts.js", name, target)
			}
			if strings.HasSuffix(name, "worker.js") && path.Dir(target) != path.Dir(name) {
				t.Errorf("the worker %s imports %s, which may need a page", name, target)
			}
		}
	}
	var sourceMap struct{ Sources []string }
	if err := json.Unmarshal(first["app/main.js.map"].content, &sourceMap); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(sourceMap.Sources, "console:app/dom.js") {
		t.Errorf("the source map of the frame names %v, want app/dom.js among them", sourceMap.Sources)
	}
}

// TestBundleAssignment checks which file holds the code of each kind of module,
// and what that file requests.
func TestBundleAssignment(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "esbuild writes one value from two goroutines when it bundles the console")
	out, err := bundle(scripts(map[string]string{
		"app/main.js":                  "import { a } from './part.js'\nconsole.log(a)",
		"app/part.js":                  "export let a = 'in part'\nexport default 1",
		"app/other.js":                 "import one from './part.js'\nexport const other = ['in other', one]",
		"app/theme.js":                 "var classic",
		"pages/query/page.js":          "import { own } from './own.js'\nimport { used } from './schema.js'\nimport { x } from './calculation.js'\nimport { other } from '../../app/other.js'\nimport * as part from '/console/app/part.js'\nexport const mount = [own, used, x, other, part, () => import('./later.js')]",
		"pages/query/own.js":           "export const own = 'in own'",
		"pages/query/schema.js":        "export const used = 'in used'",
		"pages/query/later.js":         "import { own } from './own.js'\nconsole.log(own, 'in later')",
		"pages/query/layout-worker.js": "import { x } from './calculation.js'\npostMessage(x)",
		"pages/query/calculation.js":   "export const x = 'in calculation'",
		"pages/two/page.js":            "export { used } from '../query/schema.js'",
		"vendor/library.js":            "export default 1",
	}))
	if err != nil {
		t.Fatal(err)
	}
	for code, want := range map[string]string{
		"in part": "app/main.js", "in other": "app/other.js", "in own": "pages/query/page.js",
		"in used": "pages/query/schema.js", "in later": "pages/query/later.js", "in calculation": "pages/query/calculation.js",
	} {
		for name, f := range out {
			if has := bytes.Contains(f.content, []byte(code)); path.Ext(name) == ".js" && has != (name == want) {
				t.Errorf("%s contains %q: %t, want it only in %s", name, code, has, want)
			}
		}
	}
	for name, want := range map[string]string{
		"app/part.js":                  "app/main.js",
		"app/other.js":                 "app/main.js",
		"pages/query/page.js":          "app/main.js app/other.js pages/query/calculation.js pages/query/schema.js",
		"pages/query/later.js":         "pages/query/page.js",
		"pages/query/layout-worker.js": "pages/query/calculation.js",
		"pages/two/page.js":            "pages/query/schema.js",
	} {
		if got := strings.Join(staticImports(out[name]), " "); got != want {
			t.Errorf("%s requests %q, want %q", name, got, want)
		}
	}
	if out["app/theme.js"] != nil || out["vendor/library.js"] != nil {
		t.Error("the classic script or a library was bundled")
	}
}

func TestBundleErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\nexport const = 1": "app/part.js:2",
		"export const b = 1": `No matching export in "console:app/part.js" for import "a"`,
	} {
		_, err := bundle(scripts(map[string]string{"app/main.js": "import { a } from './part.js'\na()", "app/part.js": text}))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// BenchmarkFirstView builds the frame and the first page.
func BenchmarkFirstView(b *testing.B) {
	files, err := load(embedded)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := lazyBuilds(files)["pages/planet"](); err != nil {
			b.Fatal(err)
		}
	}
}
