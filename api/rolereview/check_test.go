package rolereview_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/rolereview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// TestCheck edits a valid role by replacing the text from with to, and checks the resulting problem or warning. The role lets
// users read the notes of their teams. Its "memberships" entry defines @teams as a lookup of the caller in the collection
// members, so a role that can write that lookup's fields lets users widen their own access.
func TestCheck(t *testing.T) {
	t.Parallel()
	const role = `{"collections":{"notes":["read"]},"rows":{"notes":"d.team IN @teams"},` +
		`"memberships":{"teams":{"collection":"members","where":{"user":"@user"},"select":"team"}}}`
	declared := rolereview.Declared{Collections: map[string]rolereview.Collection{"notes": {}, "log": {Unsuitable: true},
		"members": {Indexes: []fabric.IndexSpec{{Fields: []string{"user", "team"}}, {Fields: []string{"active"}}}}}}
	for _, c := range []struct{ from, to, problem, warning string }{
		{},
		{`"collections":{"notes":["read"]},`, "", "rows.notes: this entry alone grants", ""},
		{`"members"`, `"member"`, `did you mean "members"`, ""},
		{`"members"`, `"log"`, "replicated collection", ""},
		{`"members"`, `"_users"`, "your own collections", ""},
		{`"user":`, `"active":true,"team":`, `create a persistent index on "team"`, ""},
		{`"user":`, `"a[*].user":`, "a field such as", ""},
		{`"user":"@user"`, "", "are required", ""},
		{`"@user"`, "null", "not null", ""},
		{`"@user"`, `"@teams"`, "@teams is a membership", ""},
		{`"teams":`, `"user":`, "choose another name", ""},
		{`"select"`, `"selct"`, `did you mean "select"`, ""},
		{"@teams", "@team", "", "uses @teams"},
		{`["read"]}`, `["read"],"*":["write"]}`, "", "choose their own @teams"},
		{`["read"]}`, `["read"],"members":["write"]},"fields":{"members":{"change":["team"]}}`, "", "choose their own @teams"},
		{`["read"]}`, `["read"],"members":["write"]},"fields":{"members":{"change":["nickname"]}}`, "", ""},
	} {
		rules, err := value.Parse([]byte(strings.Replace(role, c.from, c.to, 1)), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		has := func(list []string, want string) bool {
			return (len(list) == 0) == (want == "") && strings.Contains(strings.Join(list, "\n"), want)
		}
		if got := rolereview.Check(rules, declared); !has(got.Problems, c.problem) || !has(got.Warnings, c.warning) {
			t.Errorf("%s: problems %q, warnings %q; want %q and %q", rules, got.Problems, got.Warnings, c.problem, c.warning)
		}
	}
}
