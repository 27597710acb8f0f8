package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestFunctionsSharePackages(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	const code = "#!/usr/bin/env node\r\nimport name, { count, add } from 'counter'\r\nimport { twice } from '../lib/twice'\r\n" +
		"const Map = 1\r\nexport default (e: any) => (add(e), name + twice(count * Map))"
	for file, text := range map[string]string{
		"selvedge.yaml": "{}", "functions/a.ts": code, "functions/b.ts": code, "lib/twice.ts": "export { default as twice } from 'twice'",
		"functions/trace.js":                "import { add } from 'counter'\nexport default () => { try { add({fail: true}) } catch (e) { console.log(e) } }",
		"node_modules/twice/index.js":       "module.exports = n => 2 * n",
		"node_modules/counter/package.json": `{"type": "module"}`,
		"node_modules/counter/index.js": "export let count = new Map([[1, 1]]).size - 1\nexport default `n${count}\\\\`.slice(0, 1)\n" +
			"export function add(e) { if (e.fail) throw new Error('refused'); count++ }",
	} {
		w.save("notes/"+file, text)
	}
	w.serve("selvedge dev --locations 1 --api-key " + testKey)
	if out := w.run("selvedge apply notes", exitDone); strings.Contains(out, "own copy") {
		t.Fatal(out)
	}
	w.run("selvedge fn call a", exitDone, "n2")
	w.run("selvedge fn call b", exitDone, "n2")
	w.run(`selvedge fn call a '{"fail":true}'`, exitFailed, "refused (functions/a.ts, line 5")
	w.run("selvedge fn call trace", exitDone)
	w.run("selvedge fn logs trace", exitDone, "node_modules/counter/index.js:3:", "functions/trace.js:2:")
	w.run("selvedge fn show a", exitDone, "// functions/a.ts\n#!", "(e: any)")
	w.run("selvedge pull copy", exitDone)
	w.run("selvedge apply copy", exitDone, "no changes")
	w.save("notes/functions/b.ts", "import * as counter from 'counter'\nexport default () => Object.keys(counter).join()")
	w.run("selvedge apply notes", exitDone, "1 change")
	w.run("selvedge fn call b", exitDone, "add,count,default")

	// Clients that know no modules get code that stands alone.
	c, err := client.New(client.Config{URL: w.url(0), APIKey: testKey})
	w.must(err)
	f, err := c.Deployment(t.Context(), "a")
	w.must(err)
	f.Name = "again"
	_, err = c.DeployFunction(t.Context(), f)
	w.must(err)
	w.run("selvedge fn call again", exitDone, "n2")
	w.run(`selvedge fn call again '{"fail":true}'`, exitFailed, "refused (functions/a.ts, line 5")
	if d, err := (client.Application{Client: c}).Definition(t.Context()); err != nil || strings.Contains(string(d), `"modules"`) || strings.Count(string(d), "refused") != 4 {
		t.Errorf("%s: %v", d, err)
	}

	// The unused part of this package cannot be loaded.
	w.save("notes/node_modules/mixed/index.js", "export const ok = 'fine', home = /* @__PURE__ */ missing()")
	w.save("notes/functions/b.ts", "import { ok } from 'mixed'\nexport default () => ok")
	w.run("selvedge apply notes", exitDone, "own copy")
	w.run("selvedge fn call b", exitDone, "fine")

	// Diff and apply give the reason, on which that fallback depends.
	for modules, want := range map[string]string{`["m"]`: "module-failed", `["m","m"]`: "module-limit"} {
		request := client.ApplyRequest{AllowDestructive: true, Definition: []byte(`{"modules": {"m": {"code": "missing()"}}, "functions": {"f":
			{"code": "export default () => 1", "sourceMap": "{\"version\":3,\"mappings\":\"\"}", "modules": ` + modules + `}}}`)}
		diff, err := client.Application{Client: c}.Diff(t.Context(), request)
		w.must(err)
		_, err = client.Application{Client: c}.Apply(t.Context(), request)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != want || len(diff.Problems) != 1 || diff.Problems[0].Reason != want {
			t.Errorf("want %s: %+v, %v", want, diff.Problems, err)
		}
	}

	// A large file of the project becomes a module too.
	w.save("notes/lib/large.ts", "import { add } from 'counter'\nadd({})\nexport const fail = (n: number) => { throw new Error('at ' + n) }\n//"+strings.Repeat(" ", 240<<10))
	for n := range 10 {
		w.save(fmt.Sprintf("notes/functions/f%d.ts", n), "import { fail } from '../lib/large'\nimport { count } from 'counter'\nexport default () => fail(count)")
	}
	w.run("selvedge apply notes", exitDone, "10 changes")
	w.run("selvedge fn call f9", exitFailed, "at 1 (lib/large.ts, line 3")
	w.run("selvedge fn show f9", exitDone, "// lib/large.ts\nimport { add }")
}

// BenchmarkManyFunctions measures a project of 300 functions that each import zod and a file of lib/.
func BenchmarkManyFunctions(b *testing.B) {
	const functions = 300
	w := newWorkspace(b)
	w.run("selvedge init notes", exitDone)
	if err := os.CopyFS(filepath.Join(w.dir, "notes/node_modules"), os.DirFS("../../bench/peers/testdata/zod/node_modules")); err != nil {
		b.Fatal("run npm ci in bench/peers/testdata/zod:", err)
	}
	w.save("notes/lib/fields.ts", "import { z } from 'zod'\nexport const count = z.number().int()")
	save := func(n, answer int) {
		w.save(fmt.Sprintf("notes/functions/f%d.ts", n), "import { z } from 'zod'\nimport { count } from '../lib/fields'\n"+
			fmt.Sprintf("const input = z.object({ n: count.default(%d) })\nexport default (event: unknown) => input.parse(event).n", answer))
	}
	call := func(n, answer int) {
		w.run(fmt.Sprintf("selvedge fn call f%d --fabric notes", n), exitDone, strconv.Itoa(answer))
	}
	for n := range functions {
		save(n, n)
	}
	w.serve("selvedge dev --app notes --locations 3 --api-key " + testKey)
	called, answer := 0, functions
	b.Run("cold", func(b *testing.B) { // a deployment leaves no instance
		for ; b.Loop(); called++ {
			if called == functions {
				b.Fatal("all functions are warm: set -benchtime 20x")
			}
			call(called, called)
		}
	})
	b.Run("unchanged", func(b *testing.B) {
		for b.Loop() {
			w.run("selvedge apply notes", exitDone, "no changes")
		}
	})
	b.Run("save", func(b *testing.B) {
		for ; b.Loop(); answer++ {
			save(0, answer)
			w.await("applied version")
			call(0, answer)
		}
	})
}
