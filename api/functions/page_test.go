package functions

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/sandbox"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the files that compute/binding declares")

const (
	functionsPage = "../../docs/reference/function-methods.md"
	functionTypes = "../../cmd/selvedge/templates/selvedge.d.ts"
)

// bytesText formats a size in KiB or MiB.
func bytesText(n int) string {
	if n >= 1<<20 {
		return fmt.Sprint(n>>20, " MiB")
	}
	return fmt.Sprint(n>>10, " KiB")
}

// methodsPage generates the reference page of the methods and limits of functions.
func methodsPage() string {
	var b strings.Builder
	b.WriteString(`# Methods and limits of functions

This page is written from the declarations that check the calls of [functions](../functions/functions.md) (` + "`compute/binding`" + `), and a test runs the examples.

A function gets its event, the database, and an object with the rest: ` + "`export default function (event, db, { kv, files, secrets, passwords, timers, tickets, trigger, caller })`" + `. All methods return at once,
without promises. What stands in square brackets may be left out. An error is a ` + "`DatabaseError` with `code` and `errorNum`" + `, as in the [list of errors](errors.md).

The examples find the document ` + "`{_key: '12a', by: 'ada'}` in the collection `seats` with `search: [by]`, its file `pass` with the text `row 12`, the value `{seat: '12a'}` of the key `ada` in the key-value collection `sessions`" + `,
a collection ` + "`totals` with the counter `n`, the document `vase` in `lots` with the increasing field `highest`, a stream `payments`" + `, and a secret ` + "`shop-key`" + ` of 12 characters.
`)
	for _, o := range binding.Objects() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n| method | what it does | example |\n| --- | --- | --- |\n", o.Name, o.Doc)
		for _, m := range binding.Methods() {
			if m.Object != o.Name {
				continue
			}
			result := ""
			if m.Result != "null" {
				result = " → `" + m.Result + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | `%s`%s |\n", m.Signature(), m.Doc, strings.ReplaceAll(m.Example, "|", `\|`), result)
		}
	}
	b.WriteString("\n## trigger and caller\n\nThe [guide](../functions/functions.md#trigger-and-caller) has their members.\n\n| property | what it is |\n| --- | --- |\n")
	for _, p := range binding.Properties() {
		fmt.Fprintf(&b, "| `%s` | %s |\n", p.Name, p.Doc)
	}
	limits := quickjs.DefaultLimits()
	b.WriteString("\n## Limits\n\nA function that goes beyond a limit is stopped, and the call fails.\n\n| | |\n| --- | --- |\n")
	for _, l := range [][2]any{
		{"processor time of a call, without the database", limits.Time}, {"memory", bytesText(limits.Memory)}, {"event, result, and arguments of one method", bytesText(limits.Result)},
		{"result of a call with an `Idempotency-Key`", bytesText(maxReplyBytes)}, {"what one method returns", bytesText(maxHostResultBytes)}, {"calls of methods", limits.HostCalls},
		{"requests to other servers of a transaction", fmt.Sprint(maxRequests, ", with ", bytesText(requests.MaxBodyBytes), " each")}, {"rows of a query", maxFunctionRows},
		{"calls at once at a location, for all fabrics of a tenant", fmt.Sprint(sandbox.MaxCallsPerTenant, "; more wait")},
		{"log of a call", fmt.Sprint(quickjs.MaxLogLines, " lines, ", bytesText(quickjs.MaxLogBytes))}, {"code", fmt.Sprint(bytesText(function.MaxSourceBytes), "; of a bundle ", bytesText(function.MaxBundleBytes), "; of a module in WebAssembly ", bytesText(program.MaxModuleBytes))},
		{"[actions](../functions/actions.md) at once on a machine, for all fabrics of a tenant", fmt.Sprint(action.MaxCalls, ", with ", bytesText(action.MaxBytes), " together; more get 503")},
		{"`fetch` of an action", fmt.Sprint(action.MaxFetches, " requests; ", action.MaxConnections, " are sent at once, and more wait")},
		{"one `fetch`", fmt.Sprint(action.FetchTimeout, " for the headers and for each part of the response; a body of ", bytesText(requests.MaxBodyBytes), " in the request")},
		{"files", fmt.Sprint(bytesText(maxFileWriteBytes), " for `files.put`, and ", bytesText(maxFileReadBytes), " for one `files.get`")},
		{"value of a timer", bytesText(maxTimerBytes)},
		{"functions of a fabric", function.MaxFunctions}, {"versions of a function that are kept", function.MaxVersions},
		{"secrets of a fabric", fmt.Sprint(function.MaxSecrets, ", with ", function.MinSecretBytes, " bytes to ", bytesText(maxSecretBytes), " each")},
	} {
		fmt.Fprintf(&b, "| %v | %v |\n", l[0], l[1])
	}
	return b.String()
}

// TestFunctionsPageIsCurrent compares the reference page and the types for TypeScript with the declarations.
func TestFunctionsPageIsCurrent(t *testing.T) {
	t.Parallel()
	const begin, end = "// Written from compute/binding.\n", "// End of what is written.\n"
	types, err := os.ReadFile(functionTypes)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(types), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no markers for the generated declarations", functionTypes)
	}
	for file, want := range map[string]string{functionsPage: methodsPage(), functionTypes: before + begin + binding.Types() + end + after} {
		if *rewrite {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if have, err := os.ReadFile(file); err != nil || string(have) != want {
			t.Errorf("%s is not what compute/binding declares (%v): go test ./api/functions -run Page -rewrite", file, err)
		}
	}
}
