package quickjs_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testrace"
)

func TestIntlMatchesRecordedNodeJSResults(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	compareWithRecording(t, "testdata/intl")
}

func TestIntlOfTheManual(t *testing.T) {
	t.Parallel()
	_, code, _ := strings.Cut(fileText(t, "../../docs/reference/function-intl.md"), "```js\n")
	code, _, _ = strings.Cut(code, "```")
	if r, err := loadWithLongTimeout(t, code, true).Call(t.Context(), []byte(`{}`), &host{}); string(r.Value) != "true" {
		t.Errorf("%s, %v", r.Value, err)
	}
}

// These cases check the limits of functions, and results for which we follow ECMA-402 instead of the output of Node.js.
func TestIntlBeyondTheRecording(t *testing.T) {
	t.Parallel()
	i := loadWithLongTimeout(t, "export default expression => eval(expression)", true)
	for expression, want := range map[string]string{
		`new Date(0).toLocaleTimeString('en', {hour12: false})`:               `"00:00:00"`,
		`new Date(0).toLocaleTimeString('default', {timeZone: '-0330'})`:      `"8:30:00 PM"`,
		`Intl.DateTimeFormat([], {timeZone: 'us/eastern'}).resolvedOptions()`: `"US/Eastern"`,
		`Intl.DateTimeFormat('en-u-ca-hebrew')`:                               "calendar hebrew is not supported",
		`Intl.DateTimeFormat('en', {timeZoneName: 'longGeneric'})`:            "longGeneric is not supported",
		`Intl.DateTimeFormat('en', {hour: 'numeric', second: 'numeric'})`:     "combination of fields",
		`Intl.Collator('et')`: "the locale et is not supported",
		`Intl.NumberFormat('en', {numberingSystem: 'roman'})`:   "roman is not supported",
		`Intl.Collator().compare('a'.repeat(2 ** 20 + 1), 'b')`: "at most 1 MiB",
	} {
		r, err := i.Call(t.Context(), []byte(strconv.Quote(expression)), &host{})
		if got := fmt.Sprint(string(r.Value), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", expression, got, want)
		}
	}
}

func TestIntlCachedLayoutsAgreeWithTheLibrary(t *testing.T) {
	t.Parallel()
	const code = `export default () => [{}, {style: 'percent', signDisplay: 'exceptZero'}, {style: 'currency', currency: 'EUR', minimumIntegerDigits: 5}]
	  .flatMap(options => ['es', 'en-IN'].map(locale => Intl.NumberFormat(locale, options)))
	  .flatMap(f => [0, -0, -0.0001, -0.01, 0.0005, 0.1 + 0.2, 1, 7, 1.005, 999.9995, 1000, 9999.9999, 12345, 1e20, 2 ** 62, -5n, 0n]
	    .filter(n => f.format(n) !== f.formatToParts(n).map(part => part.value).join('')).map(f.format))`
	if r, err := loadWithLongTimeout(t, code, true).Call(t.Context(), []byte(`{}`), &host{}); string(r.Value) != "[]" {
		t.Errorf("%s, %v", r.Value, err)
	}
}

func TestIntlShortcutsAgreeWithTheClasses(t *testing.T) {
	t.Parallel()
	const code = `export default () => {
	  const wrong = [0, -1, 0.001, 0.0005, 999, 1000.125, 1000.1255, 1e20, 1e21, NaN, 123456n].filter(n => n.toLocaleString('en') !== Intl.NumberFormat('en').format(n))
	  for (const name of ['toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'])
	    wrong.push(...[0, 432e5, -6e13, -7e13, 8e15].filter(ms => new Date(ms)[name]('en-US') !== new Date(ms)[name]('en-US', {})))
	  const options = {}, list = ['de'], seen = []
	  for (options.numeric of [true, false]) seen.push('9'.localeCompare('10', undefined, options))
	  for (list[0] of ['de', 'sv']) seen.push('ä'.localeCompare('z', list))
	  for (options.minimumFractionDigits of [1, 2]) seen.push(1..toLocaleString('de', options))
	  return [wrong, seen, '__proto__'.localeCompare('constructor', 'en'), 'a'.localeCompare('B', 'en'), 'a'.localeCompare('B') > 0, 1000..toLocaleString()] }`
	expectOutcome(t, loadWithLongTimeout(t, code, true), `[[],[-1,1,-1,1,"1,0","1,00"],-1,-1,true,"1000"]`)
}

// BenchmarkIntl measures the first use in an instance, and 1,000 further ones.
func BenchmarkIntl(b *testing.B) {
	for name, expression := range map[string]string{
		"date":     `new Date(1.7e12 + n * 3.1e7).toLocaleString('de', {timeZone: 'Europe/Berlin'})`,
		"currency": `(n * 1.37).toLocaleString('de', {style: 'currency', currency: 'EUR'})`,
		"compact":  `(n * 1370).toLocaleString('de', {notation: 'compact'})`,
		"relative": `new Intl.RelativeTimeFormat('de').format(n, 'day')`,
		"compare":  `('Müller' + n).localeCompare('Meier', 'de')`,
	} {
		b.Run(name, func(b *testing.B) {
			var used [2]time.Duration
			var memory int
			for b.Loop() {
				i := loadWithLongTimeout(b, "export default count => { for (let n = 0; n < count; n++) "+expression+" }", true)
				for n, count := range []string{"1", "1000"} {
					r, err := i.Call(b.Context(), []byte(count), &host{})
					if err != nil {
						b.Fatal(err)
					}
					used[n] += r.Time
				}
				memory = i.Bytes()
				i.Close()
			}
			b.ReportMetric(used[0].Seconds()*1000/float64(b.N), "first-cpu-ms")
			b.ReportMetric(used[1].Seconds()*1000/float64(b.N), "further-cpu-ms")
			b.ReportMetric(float64(memory)/(1<<20), "MiB")
		})
	}
}
