package quickjs_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/testrace"
)

func fileText(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// loadWithLongTimeout loads a function with a time limit that a slow machine does not reach.
func loadWithLongTimeout(t testing.TB, code string, strict bool) *quickjs.Instance {
	t.Helper()
	e, err := engine()
	if err != nil {
		t.Fatal(err)
	}
	limits := quickjs.DefaultLimits()
	limits.Time = time.Minute
	i, err := e.LoadWith(t.Context(), &host{}, "f.js", code, limits, quickjs.Options{Strict: strict})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(i.Close)
	return i
}

func TestGlobalsMatchRecordedNodeJSResults(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	compareWithRecording(t, "testdata/globals")
}

// compareWithRecording runs the cases of name.mjs, and expects the results in name.json.
func compareWithRecording(t *testing.T, name string) {
	t.Helper()
	var recorded map[string][]string
	if err := json.Unmarshal([]byte(fileText(t, name+".json")), &recorded); err != nil {
		t.Fatal(err)
	}
	i := loadWithLongTimeout(t, fileText(t, name+".mjs"), true)
	for group, want := range recorded {
		var got []string
		r, err := i.Call(t.Context(), []byte(strconv.Quote(group)), &host{})
		if err != nil || json.Unmarshal(r.Value, &got) != nil || len(got) != len(want) {
			t.Fatalf("%s: %s, %v", group, r.Value, err)
		}
		for n := range want {
			if got[n] != want[n] {
				t.Errorf("%s, case %d:\n got %s\nwant %s", group, n, got[n], want[n])
			}
		}
	}
}

func TestGlobalsOfTheManual(t *testing.T) {
	t.Parallel()
	page := strings.ReplaceAll(fileText(t, "../../docs/reference/function-globals.md"), "100_000", "100")
	for _, block := range strings.Split(page, "```js\n")[1:] {
		code, _, _ := strings.Cut(block, "```")
		if r, err := loadWithLongTimeout(t, code, true).Call(t.Context(), []byte(`{"password":"a","attempt":"a"}`), &host{}); string(r.Value) != "true" {
			t.Errorf("%s: %s, %v", code, r.Value, err)
		}
	}
}

func TestGlobalsInTheEngine(t *testing.T) {
	t.Parallel()
	const event = `[1234567890123456789,1234567890123456788]`
	for expression, want := range map[string]string{
		`(globalThis.URL = 7, [URL, new Request('https://a.example').url])`:                                              `[7,"https://a.example/"]`,
		`[new Date(0).toLocaleString(), 1234.5.toLocaleString(), 'a'.localeCompare('b'), Object.keys(BigInt.prototype)]`: `["01/01/1970, 12:00:00 AM","1234.5",-1,[]]`,
		`new TextDecoder().decode(new ArrayBuffer(6 << 20))`:                                                             "decode it in parts",
		`['a'.localeCompare('B'.toLowerCase()), /native/.test(''['locale' + 'Compare'])]`:                                `[-1,true]`,
		`new Date(new Date(0).toLocaleString('en-US', {timeZone: 'America/Lima'}))`:                                      `1969-12-31T19:00:00`,
		`structuredClone(event)`: event,
		"\n\natob('*')":          "InvalidCharacterError: the text is not valid base64 (line 3",
		`crypto.subtle.digest('SHA-1', new ArrayBuffer(17 << 20))`:                        "at most 16 MiB",
		`Array.from({length: 2000}, () => crypto.getRandomValues(new Uint8Array(65536)))`: "64 MiB of memory",
		`AbortSignal.timeout(1)`: "with action",
	} {
		r, err := loadWithLongTimeout(t, "export default event => "+expression, true).Call(t.Context(), []byte(event), &host{})
		if got := fmt.Sprint(string(r.Value), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", expression, got, want)
		}
	}
}

func TestStrictFailsWhatIsOtherwiseLogged(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	for _, c := range []struct{ expression, lenient, message string }{
		{`new Date(0).toLocaleTimeString('yo', {timeZone: 'Asia/Tokyo'})`, `"12:00:00 AM"`, "the locale yo"},
		{`[0, 0].map(t => new Date(t).toLocaleTimeString('en', {timeZone: 'Asia/Tokyo', hours: 'long'}))[1]`, `"9:00:00 AM"`, "option hours"},
		{`'a'.localeCompare(...['B', 'yo']) > 0`, `true`, "localeCompare"},
		{`new Date(0).toLocaleDateString('en', {timeZone: 'Berlin'})`, `"01/01/1970"`, "time zone Berlin"},
		{`1e3.toLocaleString('en', {notation: 'tiny'})`, `"1000"`, "tiny"},
		{`1e3.toLocaleString('en_US')`, `"1000"`, "en_US is malformed"},
		{`Intl.NumberFormat('yo').format(1e3)`, `"1,000"`, "the locale yo"},
		{`Intl.DateTimeFormat('th').format(0)`, `"1/1/1970"`, "calendar buddhist"},
		{`Intl.Collator('es-u-co-trad').compare('ch', 'cz')`, `-1`, "collation trad"},
		{`void Promise.reject(new Error('lost'))`, `null`, "lost (line 1"},
	} {
		code := "export default () => " + c.expression
		r, err := loadWithLongTimeout(t, code, false).Call(t.Context(), []byte(`{}`), &host{})
		if string(r.Value) != c.lenient || len(r.Logs) != 1 || !strings.Contains(r.Logs[0].Text, c.message) {
			t.Errorf("%s: %s, %v, logged %v", code, r.Value, err, r.Logs)
		}
		if _, err := loadWithLongTimeout(t, code, true).Call(t.Context(), []byte(`{}`), &host{}); err == nil || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s under strict: %v", code, err)
		}
	}
	i := loadWithLongTimeout(t, `const upper = 'i'.toLocaleUpperCase('hy'); export default () => upper`, false)
	if r, err := i.Call(t.Context(), []byte(`{}`), &host{}); len(r.Logs) != 1 {
		t.Errorf("a warning of the top level: %v, %v", r.Logs, err)
	}
}

const passwordHash = `export default async iterations => {
  const salt = new Uint8Array(16)
  const key = await crypto.subtle.importKey('raw', salt, 'PBKDF2', false, ['deriveBits'])
  try { await crypto.subtle.deriveBits({name: 'PBKDF2', hash: 'SHA-256', salt, iterations}, key, 256) } catch {}
}`

func TestGlobalsCountAgainstTheTimeLimit(t *testing.T) {
	t.Parallel()
	limits := quickjs.DefaultLimits()
	limits.Time = 200 * time.Millisecond
	for _, code := range []string{passwordHash, `export default () => { for (;;) crypto.subtle.digest('SHA-1', new ArrayBuffer(1 << 16)) }`} {
		_, _, err := call(t, code, `4000000000`, limits, &host{})
		if e, ok := errors.AsType[*quickjs.Error](err); !ok || e.Reason != quickjs.Time {
			t.Error(err)
		}
	}
}

func BenchmarkPasswordHash(b *testing.B) {
	i := loadWithLongTimeout(b, passwordHash, true)
	for b.Loop() {
		if _, err := i.Call(b.Context(), []byte(`100000`), &host{}); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkFirstUse is a cold start that loads one global.
func BenchmarkFirstUse(b *testing.B) {
	for _, name := range []string{"URL", "crypto", "Response", "ReadableStream", "URLPattern"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				loadWithLongTimeout(b, name+"; export default () => 1", true).Close()
			}
		})
	}
}

// BenchmarkLocaleMethods is a warm call that uses a method 1,000 times.
func BenchmarkLocaleMethods(b *testing.B) {
	for _, expression := range []string{
		`'a'.localeCompare('b')`, `'a'.localeCompare('b','de')`, `n.toLocaleString()`, `n.toLocaleString('en')`,
		`date.toLocaleString()`, `date.toLocaleString('de')`, `date.toLocaleString('en')`,
	} {
		b.Run(expression, func(b *testing.B) {
			i := loadWithLongTimeout(b, "const date = new Date(); export default () => { for (let n = 0; n < 1000; n++) "+expression+" }", false)
			var used time.Duration
			for b.Loop() {
				r, err := i.Call(b.Context(), []byte(`{}`), &host{})
				if err != nil {
					b.Fatal(err)
				}
				used += r.Time
			}
			b.ReportMetric(float64(used.Microseconds())/float64(b.N), "cpu-us/op")
		})
	}
}
