package errcode

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/errors.md anew")

const errorsPage = "../docs/reference/errors.md"

// renderErrorsPage generates docs/reference/errors.md from the catalogue.
func renderErrorsPage() string {
	var b strings.Builder
	b.WriteString(`# Errors

Every failure answers with this envelope:

` + "```json" + `
{"error": true, "code": 404, "errorNum": 1202, "errorMessage": "document not found: \"places/x\"", "errorHelp": "Check the key. ...", "errorCode": "document-not-found"}
` + "```" + `

` + "`code`" + ` is the HTTP status, ` + "`errorNum`" + ` the number that existing clients know, ` + "`errorCode`" + ` the name, which never changes
its meaning: test for that one. ` + "`errorMessage`" + ` is for people and may change. In bulk replies a failed item is the same object
without ` + "`code`" + `. A failed step of an atomic batch has its ` + "`index`" + `; a failed precondition has ` + "`_id`, `_key` and `_rev`" + ` of the document
as it is now. A refused write of an increasing field has the value that is there as ` + "`present`" + `. A refused write with ` + "`inDoubt`" + ` may
have happened all the same: ` + "`repeatable`" + ` says whether to [send it again](../consistency/levels.md#repeating-a-write). "Retry" is what ` + "`Retry-After`" + ` says, in seconds.

` + "`errorMessage` says what failed and why, `errorHelp`" + ` what to do next. Some codes cover several causes, each with its own
message and help; the table shows the usual one. Where a program needs the cause, ` + "`errorReason`" + ` has it: stream-not-found, version-not-found (of a function),
not-undone (an action has failed), version-unknown (of a location), stored-bytes, file-gone, module-failed and module-limit (of shared modules;
the problems of a diff have them as reason), erasure (has ended a cursor, job or export), evicted (the location has yet to rejoin the fabric), or import-option (other options may read the file). Paths of a
fabric are shown without their beginning, ` + "`/_fabric/NAME/_api`" + `.

| errorCode | status | errorNum | what failed | what to do | retry |
|---|---|---|---|---|---|
`)
	for _, r := range Catalogue() {
		retry := ""
		if r.Retry > 0 {
			retry = fmt.Sprint(r.Retry)
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %s | %s | %s |\n", r.Code, r.Status, r.Num, r.Text, strings.ReplaceAll(r.Help, "|", "\\|"), retry)
	}
	return b.String()
}

func TestErrorsPageIsCurrent(t *testing.T) {
	t.Parallel()
	if *rewrite {
		if err := os.WriteFile(errorsPage, []byte(renderErrorsPage()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(errorsPage)
	if err != nil || string(have) != renderErrorsPage() {
		t.Errorf("%s is not what the catalogue says (%v): go test ./errcode -run ErrorsPage -rewrite", errorsPage, err)
	}
}

func TestCatalogue(t *testing.T) {
	t.Parallel()
	seen := map[Code]bool{}
	for _, r := range Catalogue() {
		if seen[r.Code] {
			t.Errorf("%s is twice in the catalogue", r.Code)
		}
		seen[r.Code] = true
		if r.Status < 400 && r.Code != SubjectMoved || r.Status > 599 || r.Num == 0 || r.Text == "" || r.Help == "" {
			t.Errorf("row %+v has a missing field or an invalid status", r)
		}
		e := Fail(r.Code, "because of %q", "x")
		if e.Status != r.Status || e.Num != r.Num || !strings.HasPrefix(e.Message, r.Text) {
			t.Errorf("%s: %+v", r.Code, e)
		}
		if _, err := value.Parse(e.AppendJSON(nil), value.DefaultLimits); err != nil {
			t.Errorf("%s: %v", r.Code, err)
		}
	}
	if e := Fail("no such code", ""); e.Code != Internal {
		t.Errorf("an unknown code gives %+v", e)
	}
}

// If a detail begins with the catalogue's text for its error, the message does not repeat that text.
func TestMessagesDoNotRepeat(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]string{
		"":                     "unknown variable",
		"unknown variable 'b'": "unknown variable 'b'",
		"'b' is none":          "unknown variable: 'b' is none",
	} {
		e := Fail(QueryUnknownVariable, "")
		if detail != "" {
			e = Fail(QueryUnknownVariable, "%s", detail)
		}
		if e.Message != want {
			t.Errorf("%q gives %q, want %q", detail, e.Message, want)
		}
	}
}

// TestHelp checks that every error has a help text without Markdown.
func TestHelp(t *testing.T) {
	t.Parallel()
	for _, r := range Catalogue() {
		text := string(Fail(r.Code, "x").AppendJSON(nil))
		if !strings.Contains(text, `"errorHelp":"`) || strings.Contains(text, "](") || strings.Contains(text, "`") {
			t.Errorf("%s", text)
		}
	}
	if got := stripMarkdown("See [a](b.md) and `c`, [d](e)."); got != "See a and c, d." {
		t.Errorf("%q", got)
	}
}
