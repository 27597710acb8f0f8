package policy_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestRulesMatchOnlyMessagesThatTheyCanJudge(t *testing.T) {
	t.Parallel()
	const notSecret = `"rows":{"s":"d.secret != true"}`
	for _, c := range []struct {
		rules, payload string
		allowed        bool
	}{
		{notSecret, `{"secret":false}`, true},
		{notSecret + `,"fields":{"*":{"hide":["pin"]}}`, `{"secret":false}`, true},
		{notSecret, `[{"secret":true}]`, false},
		{notSecret, `{"secret":true,"secret":true}`, false},
		{notSecret, `secret`, false},
		{`"rows":{"s":"d._key == @user"}`, `text`, true},
		{`"rows":{"*":"d.secret != true"}`, `{"secret":false}`, false},
		{`"rows":{"*":"d.secret != true"},"fields":{"s":{"hide":["pin"]}}`, `{"secret":false}`, false},
		{`"fields":{"*":{"hide":["pin"]}}`, `{}`, false},
		{`"fields":{"s":{"hide":["pin"]}}`, `{}`, true},
		{`"fields":{"s":{"hide":["value.pin"]}}`, `{"pin":1}`, false},
		{`"rows":{"s":"d.payload.secret != true"}`, `{"secret":true}`, false},
		{`"rows":{"s":"d.value > 1"}`, `{"value":2}`, true},
	} {
		// The second role opens the stream, which must not bring the rules of "*" into effect.
		const grant = `{"collections":{"s":["read","write"]},`
		r := rights(t, grant+c.rules+`}`, grant+`"rows":{"s":"d._key == 'other'"}}`)
		if _, visible, err := r.RedactMessage("s", "ada", []byte(c.payload)); err != nil || visible != c.allowed {
			t.Errorf("%s, reading %s: %t, %v", c.rules, c.payload, visible, err)
		}
		content, _ := value.Parse([]byte(c.payload), value.DefaultLimits)
		if err := r.CheckMessage("s", "ada", content, false); (err == nil) != c.allowed {
			t.Errorf("%s, publishing %s: %v", c.rules, c.payload, err)
		}
	}
}
