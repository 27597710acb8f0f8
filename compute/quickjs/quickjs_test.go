package quickjs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
)

// engine is shared by the tests, because compiling it is slow.
var engine = sync.OnceValues(func() (*quickjs.Engine, error) { return quickjs.New(context.Background(), env.RealClock(), "") })

// host is a fake that records a function's host calls, such as db.get, and answers them.
type host struct {
	calls  []string
	answer func(method string, arguments []byte) []byte
}

func (h *host) Ask(method string, arguments []byte) []byte {
	h.calls = append(h.calls, method+" "+string(arguments))
	if h.answer == nil {
		return nil
	}
	return h.answer(method, arguments)
}

func (h *host) Alive() {}

func load(t *testing.T, code string, limits quickjs.Limits) (*quickjs.Instance, error) {
	t.Helper()
	e, err := engine()
	if err != nil {
		t.Fatal(err)
	}
	i, err := e.Load(t.Context(), &host{}, "greet.js", code, limits)
	if err == nil {
		t.Cleanup(i.Close)
	}
	return i, err
}

// call loads a function and calls it once.
func call(t *testing.T, code, event string, limits quickjs.Limits, h *host) (quickjs.Result, *quickjs.Instance, error) {
	t.Helper()
	i, err := load(t, code, limits)
	if err != nil {
		return quickjs.Result{}, nil, err
	}
	r, err := i.Call(t.Context(), []byte(event), h)
	return r, i, err
}

func TestResults(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{
		`export default function (event, db) { return {hello: event.name} }`: `{"hello":"Ada"}`,
		`export default event => event.list.reduce((a, b) => a + b)`:         `6`,
		`export default () => {}`:                                                                           `null`,
		`export default () => "Grüße, 世界 \u0000 🙂"`:                                                         `"Grüße, 世界 \u0000 🙂"`,
		`export default async event => { await null; return event.name }`:                                   `"Ada"`,
		`export default async (event, db) => { const r = await db.get('a', 'b'); return r ?? 7 }`:           `7`,
		`const base = 40; export default () => base + 2`:                                                    `42`,
		`export default () => [typeof require, typeof fetch, typeof process, typeof std]`:                   `["undefined","undefined","undefined","undefined"]`,
		`export default () => new Date(0).getTimezoneOffset() + new Date(2026, 0, 31).toISOString().length`: `24`,
		`export default () => "\ud800"`:                                                                     `"\ud800"`,
	} {
		r, _, err := call(t, code, `{"name":"Ada","list":[1,2,3]}`, quickjs.DefaultLimits(), &host{})
		if err != nil || string(r.Value) != want {
			t.Errorf("%s: %s, %v, want %s", code, r.Value, err, want)
		}
	}
}

// TestCompilationCache checks that an engine caches its compiled code in a folder, and still starts if that cache is damaged.
func TestCompilationCache(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	for _, damaged := range []bool{false, true} {
		e, err := quickjs.New(t.Context(), env.RealClock(), folder)
		if err != nil {
			t.Fatal(err)
		}
		i, err := e.Load(t.Context(), &host{}, "f.js", `export default () => 7`, quickjs.DefaultLimits())
		if err != nil {
			t.Fatal(err)
		}
		if r, err := i.Call(t.Context(), []byte("{}"), &host{}); err != nil || string(r.Value) != "7" {
			t.Errorf("damaged %v: %s, %v", damaged, r.Value, err)
		}
		i.Close()
		if err := e.Close(); err != nil {
			t.Error(err)
		}
		files, err := filepath.Glob(filepath.Join(folder, "*", "*"))
		if err != nil || len(files) != 1 {
			t.Fatalf("the folder has %q, %v", files, err)
		}
		if err := os.Truncate(files[0], 1000); err != nil {
			t.Fatal(err)
		}
	}
}

// TestErrors checks that errors say what is wrong, and where.
func TestErrors(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{
		"export default function (event) {\n  return event.missing.name\n}": "TypeError: cannot read property 'name' of undefined (line 2, column 23)",
		"export default function (event) {\n  return evnt\n}":               "ReferenceError: 'evnt' is not defined (line 2, column 10)",
		"export default function (event) {\n  retrun 1\n}":                  "SyntaxError: ",
		"export const x = 1":                                                     "TypeError: the module exports no function: write export default function (event, db) { ... }",
		"import x from 'fs'\nexport default () => x":                             "could not load module 'fs': a function is one file",
		"export default (event, db) => {\n  db.save('a', {}) }":                  "TypeError: db has no save: it has get, query, search, insert, upsert, increment, update, replace, remove, publish, request, consistency, seal, erase (line 2, column ",
		"export default (event, db, { mail }) => mail":                           "TypeError: the third argument has no mail: it has kv, files, secrets, passwords, timers",
		"export default () => fetch('https://example.org')":                      "ReferenceError: 'fetch' is not defined: db.request(url, {method, headers, body, reply}) sends a request after the commit, to hosts that the deployment grants; deploy with action to await fetch (line 1",
		"export default () => secrets.get('a')":                                  "as in export default function (event, db, { secrets })",
		"export default () => { throw new Error('out of stock') }":               "out of stock (line 1, column ",
		"export default () => { throw 'a text' }":                                "a text",
		"export default () => { const a = {}; a.a = a; return a }":               "TypeError: circular reference",
		"export default () => 1n":                                                "TypeError: ",
		"export default async () => { throw new TypeError('late') }":             "TypeError: late (line 1, column ",
		"export default () => new Promise(() => {})":                             "the promise that the function returned is never settled",
		"export default function f() { return f() }":                             "stack overflow",
		"db.get('a', 'b')\nexport default () => 1":                               "ReferenceError: 'db' is not defined: it is the second argument, as in export default function (event, db) (line 1",
		"export default (event, db) => { db.get = 1 }":                           "TypeError: ",
		"JSON.parse = JSON.stringify = null\nexport default () => { throw [1] }": "[1]",
	} {
		_, _, err := call(t, code, `{}`, quickjs.DefaultLimits(), &host{})
		var thrown *quickjs.Error
		if !errors.As(err, &thrown) || !strings.Contains(thrown.Error(), want) {
			t.Errorf("%s: %v, want %s", code, err, want)
		}
	}
}

// TestLimits runs functions that exceed a limit. Each must fail with a clear error, and an instance that ran out of time or
// memory must not be reused.
func TestLimits(t *testing.T) {
	t.Parallel()
	limits := quickjs.Limits{Memory: 16 << 20, Time: 200 * time.Millisecond, Result: 1 << 20, HostCalls: 10}
	for _, c := range []struct {
		code, want string
		reason     quickjs.Reason
	}{
		{`export default () => { while (true) {} }`, "computed for more than 200ms", quickjs.Time},
		{`export default () => { while (true) { try { while (true) {} } catch {} } }`, "computed for more than 200ms", quickjs.Time},
		{`export default async () => { while (true) await null }`, "computed for more than 200ms", quickjs.Time},
		{`export default () => /(?=(a+))*b/.test('a'.repeat(40)) || /^(a|a?)+$/.test('a'.repeat(40) + 'b')`, "computed for more than 200ms", quickjs.Time},
		{`export default () => { const all = []; while (true) all.push(new Uint8Array(1 << 18)) }`, "more than 16 MiB of memory", quickjs.Memory},
		{`export default () => 'x'.repeat(1 << 29)`, "more than 16 MiB of memory", quickjs.Memory},
		{`export default () => new Uint8Array(1 << 30).length`, "more than 16 MiB of memory", quickjs.Memory},
		{`export default () => 'x'.repeat(2 << 20)`, "the limit is 1048576", quickjs.TooLarge},
	} {
		r, i, err := call(t, c.code, `{}`, limits, &host{})
		var e *quickjs.Error
		if !errors.As(err, &e) || e.Reason != c.reason || !strings.Contains(e.Message, c.want) {
			t.Errorf("%s: %s, %v", c.code, r.Value[:min(len(r.Value), 100)], err)
			continue
		}
		if c.reason != quickjs.TooLarge && !i.Broken() {
			t.Errorf("%s: the instance is used again", c.code)
		}
	}
	if _, err := load(t, `while (true) {}`, limits); err == nil || !strings.Contains(err.Error(), "computed for more than") {
		t.Errorf("a module that does not end: %v", err)
	}
}

// A call stops when its context is canceled.
func TestCanceledContextStopsCall(t *testing.T) {
	t.Parallel()
	i, err := load(t, `export default () => { while (true) {} }`, quickjs.Limits{Memory: 16 << 20, Time: time.Hour, Result: 1 << 20, HostCalls: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := i.Call(ctx, []byte("{}"), &host{}); err == nil || !strings.Contains(err.Error(), "caller stopped waiting") {
		t.Errorf("%v", err)
	}
}

// TestHost checks the host calls that a function makes, and the results and errors that it receives.
func TestHost(t *testing.T) {
	t.Parallel()
	h := &host{answer: func(method string, _ []byte) []byte {
		switch method {
		case "get":
			return []byte(`{"_key":"a","n":7}`)
		case "insert":
			return (&quickjs.Failure{Message: "unique constraint violated", Code: "duplicate-key", Num: 1210, MovedTo: "us:b"}).Answer()
		}
		return nil
	}}
	r, _, err := call(t, `export default function (event, db) {
  const doc = db.get('places', 'a')
  db.update('places', 'a', {n: doc.n + 1})
  db.publish('news', doc)
  let why
  try { db.insert('places', {_key: 'a'}) } catch (error) { why = [error.name, error.code, error.errorNum, error.message, error instanceof Error && error instanceof DatabaseError] }
  return [doc.n, db.query('RETURN 1'), why]
}`, `{}`, quickjs.DefaultLimits(), h)
	if want := `[7,null,["DatabaseError","duplicate-key",1210,"unique constraint violated",true]]`; err != nil || string(r.Value) != want {
		t.Errorf("%s, %v, want %s", r.Value, err, want)
	}
	want := `[get ["places","a"] update ["places","a",{"n":8}] publish ["news",{"_key":"a","n":7},{}] insert ["places",{"_key":"a"}] query ["RETURN 1",{}]]`
	if got := fmt.Sprint(h.calls); got != want {
		t.Errorf("the host calls are %s, want %s", got, want)
	}
	_, _, err = call(t, "export default (event, db) => {\n  db.insert('places', {})\n}", `{}`, quickjs.DefaultLimits(), h)
	var e *quickjs.Error
	if !errors.As(err, &e) || e.Code != "duplicate-key" || e.MovedTo != "us:b" || e.Line != 2 {
		t.Errorf("an error of the database that is not caught: %+v", e)
	}
	_, _, err = call(t, `export default (event, db) => { while (true) db.get('a', 'b') }`, `{}`, quickjs.Limits{Memory: 16 << 20, Time: time.Minute, Result: 1 << 20, HostCalls: 10}, h)
	if err == nil || !strings.Contains(err.Error(), "at most 10 times") {
		t.Errorf("too many host calls: %v", err)
	}
}

func TestLogs(t *testing.T) {
	t.Parallel()
	r, _, err := call(t, `export default () => {
  console.log('a', 1, {b: [2]}, undefined, null)
  console.warn('low')
  console.error(new TypeError('bad'))
  console.debug('x'.repeat(100000))
}`, `{}`, quickjs.DefaultLimits(), &host{})
	if err != nil || len(r.Logs) != 4 {
		t.Fatalf("%d lines, %v", len(r.Logs), err)
	}
	if r.Logs[0] != (quickjs.Line{Level: "info", Text: `a 1 {"b":[2]} undefined null`}) || r.Logs[1] != (quickjs.Line{Level: "warn", Text: "low"}) {
		t.Errorf("%v", r.Logs[:2])
	}
	if !strings.HasPrefix(r.Logs[2].Text, "TypeError: bad\n") || len(r.Logs[3].Text) > 17<<10 {
		t.Errorf("%s, %d bytes", r.Logs[2].Text, len(r.Logs[3].Text))
	}
	r, _, err = call(t, `export default () => { for (let i = 0; i < 1000; i++) console.log(i) }`, `{}`, quickjs.DefaultLimits(), &host{})
	if err != nil || len(r.Logs) != 101 || !strings.HasPrefix(r.Logs[100].Text, "900 more lines") {
		t.Errorf("%d lines, %v", len(r.Logs), err)
	}
}

// TestRepeatedCallsDoNotGrowMemory checks that the memory of an instance does not grow over many calls.
func TestRepeatedCallsDoNotGrowMemory(t *testing.T) {
	t.Parallel()
	i, err := load(t, `let n = 0; export default event => { n++; return {n, sum: event.items.reduce((sum, item) => sum + item.price * item.count, 0)} }`, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	event := []byte(order)
	before := 0
	for n := 1; n <= 3000; n++ {
		r, err := i.Call(t.Context(), event, &host{})
		if want := fmt.Sprintf(`{"n":%d,"sum":53}`, n); err != nil || string(r.Value) != want {
			t.Fatalf("call %d: %s, %v, want %s", n, r.Value, err, want)
		}
		if n == 1000 {
			before = i.Bytes()
		}
	}
	if i.Bytes() != before {
		t.Errorf("the memory has grown from %d to %d bytes", before, i.Bytes())
	}
}

const order = `{"id":"o-1872","customer":{"name":"Ada Lovelace","city":"London","country":"GB"},"items":[{"sku":"a-1","count":2,"price":10},{"sku":"b-2","count":1,"price":3},{"sku":"c-3","count":3,"price":10}],"paid":true,"created":"2026-01-31T12:00:00Z","note":"please leave it with the neighbours"}`

// TestRandomEvents passes random JSON through a function and back.
func TestRandomEvents(t *testing.T) {
	t.Parallel()
	i, err := load(t, `export default event => event`, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	random := env.Seeded(7)
	for range 500 {
		event, err := json.Marshal(randomValue(random, 4))
		if err != nil {
			t.Fatal(err)
		}
		r, err := i.Call(t.Context(), event, &host{})
		var want, got any
		if err != nil || json.Unmarshal(event, &want) != nil || json.Unmarshal(r.Value, &got) != nil || fmt.Sprint(want) != fmt.Sprint(got) {
			t.Fatalf("%s became %s, %v", event, r.Value, err)
		}
	}
}

func randomValue(r env.Rand, depth int) any {
	switch kind := env.Below(r, 7); {
	case kind == 0:
		return nil
	case kind == 1:
		return env.Below(r, 2) == 0
	case kind == 2:
		return float64(int64(r.Uint64())>>20) / 8
	case kind == 3 || depth == 0:
		text := make([]rune, env.Below(r, 9))
		for i := range text {
			text[i] = []rune("a\"\\\n\x00é世🙂 /")[env.Below(r, 10)]
		}
		return string(text)
	case kind == 4:
		list := make([]any, env.Below(r, 5))
		for i := range list {
			list[i] = randomValue(r, depth-1)
		}
		return list
	}
	object := map[string]any{}
	for range env.Below(r, 5) {
		object[fmt.Sprint("m", env.Below(r, 100))] = randomValue(r, depth-1)
	}
	return object
}

func BenchmarkWarmCall(b *testing.B) {
	e, err := engine()
	if err != nil {
		b.Fatal(err)
	}
	i, err := e.Load(b.Context(), &host{}, "f.js", `export default event => ({sum: event.items.reduce((sum, item) => sum + item.price * item.count, 0), id: event.id})`, quickjs.DefaultLimits())
	if err != nil {
		b.Fatal(err)
	}
	defer i.Close()
	for b.Loop() {
		if _, err := i.Call(b.Context(), []byte(order), &host{}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkColdStart(b *testing.B) {
	e, err := engine()
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		i, err := e.Load(b.Context(), &host{}, "f.js", `export default event => event.id`, quickjs.DefaultLimits())
		if err != nil {
			b.Fatal(err)
		}
		i.Close()
	}
}

// An instance serves many callers, so a call must never see the context of the previous one.
func TestEachCallReadsItsOwnContext(t *testing.T) {
	t.Parallel()
	i, err := load(t, `export default (event, db, context) => [context.caller.user, context.caller.user]`, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	for _, user := range []string{"first", "second"} {
		h := &host{answer: func(string, []byte) []byte { return fmt.Appendf(nil, `{"user":%q}`, user) }}
		r, err := i.Call(t.Context(), []byte(`{}`), h)
		if err != nil || string(r.Value) != fmt.Sprintf("[%q,%q]", user, user) || len(h.calls) != 1 {
			t.Errorf("%s gets %s, %v, after the host calls %q", user, r.Value, err, h.calls)
		}
	}
}
