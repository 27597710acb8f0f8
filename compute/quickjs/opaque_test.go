package quickjs_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

func TestValuesThatJSONEmptiesAreRefused(t *testing.T) {
	t.Parallel()
	const code = `export default ([use, make], db, {kv, timers}) => new Function('db', 'kv', 'timers', 'v', 'return ' + use)(db, kv, timers, {a: [{}, {b: eval(make)}]})`
	i, err := load(t, code, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	refused := func(use, source, class string) {
		t.Helper()
		h := &host{}
		_, err := i.Call(t.Context(), []byte(`["`+use+`","`+source+`"]`), h)
		if err == nil || !strings.Contains(err.Error(), "a[1].b") || !strings.Contains(err.Error(), class) || strings.Contains(strings.Join(h.calls, ""), "{}") {
			t.Errorf("%s with %s gives %v after %q", use, source, err, h.calls)
		}
	}
	for source, class := range map[string]string{
		"new ArrayBuffer(2)": "ArrayBuffer", "new Blob(['x'])": "Blob", "new Set([1])": "Set", "new Map([[1, 2]])": "Map", "Promise.resolve(1)": "Promise",
		"new DataView(new ArrayBuffer(2))": "DataView", "new File(['x'], 'f')": "File", "new WeakMap()": "WeakMap", "/x/": "RegExp", "new Error('x')": "Error",
		"[1].values()": "Iterator", "new Headers({a: 'b'})": "Headers", "new URLSearchParams('a=b')": "URLSearchParams", "new FormData()": "FormData",
		"new Response('x')": "Response", "new Response('x').body": "ReadableStream", "({toJSON: () => new Set([1])})": "Set",
	} {
		refused("db.insert('c', v)", source, class)
	}
	for _, use := range []string{"db.update('c', 'k', v)", "db.query('RETURN @a', v)", "db.publish('s', v)", "db.request('u', {body: v})", "kv.set('c', 'k', v)",
		"timers.after(1, v)"} {
		refused(use, "new Set([1])", "Set")
	}
	for source, want := range map[string]string{
		"Object.create(null)": "{}", "new (class {})()": "{}", "new Date(0)": `"1970-01-01T00:00:00.000Z"`, "new Uint8Array([7])": `{"0":7}`, "new Uint8Array()": "{}",
		"new Number(1)": "1", "[]": "[]", "Object.assign(new Set([1]), {toJSON() { return [...this] }})": "[1]",
	} {
		if r, err := i.Call(t.Context(), []byte(`["v","`+source+`"]`), &host{}); err != nil || len(r.Logs) > 0 || string(r.Value) != `{"a":[{},{"b":`+want+`}]}` {
			t.Errorf("%s gives %s, %v", source, r.Value, err)
		}
	}
}

func TestUnreadResultOfTriggerIsNotRefused(t *testing.T) {
	t.Parallel()
	h := &host{answer: func(string, []byte) []byte { return []byte(`{"type":"stream"}`) }}
	for _, body := range []string{"new Map().set(1, e)", "e[0]"} {
		if _, _, err := call(t, "export default e => "+body, "[1234567890123456789,1234567890123456790]", quickjs.DefaultLimits(), h); err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestAmbiguousIntegerInResultIsRefused(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"e[0]", "(e.shift(), e)"} {
		r, _, err := call(t, "export default e => "+body, "[1234567890123456789,1234567890123456790]", quickjs.DefaultLimits(), &host{})
		if err == nil || !strings.Contains(err.Error(), "several integers") {
			t.Errorf("%s gives %s, %v", body, r.Value, err)
		}
	}
}

func TestOpaqueResultIsRefusedOnlyWhereItCanBeStored(t *testing.T) {
	t.Parallel()
	i, err := load(t, `export const failure = async () => ({error: new Error('x')})
		export default refuse => {
			console.log(new Map())
			if (refuse) throw new FunctionError('no', {status: 409, data: {cause: new Error('x')}})
			return failure()
		}`, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	const message = "the field error of the result has the type Error"
	if _, err := i.Apply(t.Context(), "failure", []byte("[]"), &host{}); err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("for a query: %v", err)
	}
	r, err := i.Call(t.Context(), []byte("false"), &host{})
	if err != nil || string(r.Value) != `{"error":{}}` || !strings.Contains(fmt.Sprint(r.Logs), message) {
		t.Errorf("a call gives %s, %v, and logs %v", r.Value, err, r.Logs)
	}
	var thrown *quickjs.Error
	if _, err := i.Call(t.Context(), []byte("true"), &host{}); !errors.As(err, &thrown) || thrown.Reply == nil || thrown.Reply.Status != 409 {
		t.Errorf("a FunctionError has lost its status: %v", err)
	}
}
