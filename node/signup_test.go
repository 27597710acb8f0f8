package node_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/signup/signuptest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// The example configuration in the docs on tenants loads, and invalid variants are rejected.
func TestSignUpConfigFromDocs(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/operate/tenants.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	c, err := node.LoadConfig([]byte(text), []string{"SELVEDGE_SIGN_UP_PASSWORD=hidden"})
	if s := c.SignUp; err != nil || s.SMTP != "mail.example.org:587" || s.Password != "hidden" || s.Plan != "free" || len(s.Domains) != 1 {
		t.Fatalf("%+v %v", s, err)
	}
	for change, want := range map[string]string{
		"smtp: mail.example.org:587=smtp: mail.example.org": "sign-up.smtp: \"mail",
		"  smtp: mail.example.org:587\n=":                   "sign-up.smtp: missing",
		"from: accounts@example.org=from: accounts":         "sign-up.from",
		`url: "https://fra.example.org", =`:                 "http.url: missing",
	} {
		old, replacement, _ := strings.Cut(change, "=")
		if _, err := node.LoadConfig([]byte(strings.Replace(text, old, replacement, 1)), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", change, err, want)
		}
	}
}

// The link in a sign-up email creates a tenant exactly once. A second sign-up with the same address gets an email that says the account exists.
func TestSignUp(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		server, mails := signuptest.StartServer(t)
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		c.HTTP.URL = p.URL("fra")
		c.SignUp.SMTP, c.SignUp.From = server, "accounts@planet.example"
		p.Start("fra")
		post := func(path, body string) (int, map[string]any) {
			t.Helper()
			res, err := http.Post(c.HTTP.URL+path, "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = res.Body.Close() }()
			var out map[string]any
			if err := json.NewDecoder(res.Body).Decode(&out); err != nil {
				t.Fatal(err)
			}
			return res.StatusCode, out
		}
		if code, got := post("/_open/sign-up", `{"email":"kim@acme.example"}`); code != 202 {
			t.Fatalf("%d %v", code, got)
		}
		link := regexp.MustCompile(`#sign-up=(\S+)`).FindStringSubmatch(<-mails)[1]
		for body, want := range map[string]int{`{"token":"` + link + `x","password":"hay stack"}`: 401, `{"token":"` + link + `","password":"short"}`: 400} {
			if code, got := post("/_open/sign-up/confirm", body); code != want {
				t.Errorf("%d %v, want %d", code, got, want)
			}
		}
		confirmation := `{"token":"` + link + `","password":"hay stack"}`
		if code, got := post("/_open/sign-up/confirm", confirmation); code != 201 || got["tenant"] != "kim_acme.example" || got["username"] != "root" || got["jwt"] == "" {
			t.Fatalf("%d %v", code, got)
		}
		if code, _ := post("/_open/sign-up/confirm", confirmation); code != 409 {
			t.Errorf("reusing the link did not conflict: %d", code)
		}
		if code, _ := post("/_open/auth", `{"email":"kim@acme.example","password":"hay stack"}`); code != 200 {
			t.Errorf("the password is refused: %d", code)
		}
		if code, _ := post("/_open/sign-up", `{"email":"kim@acme.example"}`); code != 202 {
			t.Errorf("the reply reveals that the account exists: %d", code)
		}
		if mail := <-mails; strings.Contains(mail, "#sign-up") || !strings.Contains(mail, "There is one already") {
			t.Error(mail)
		}
	})
}

// A location still starts if sign-up.plan names an unknown plan. It logs the setting and the available plans.
func TestSignUpPlanIsChecked(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		c.HTTP.URL = p.URL("fra")
		c.SignUp.SMTP, c.SignUp.From = "127.0.0.1:1", "accounts@planet.example" // never contacted: the test sends no email
		for plan, warned := range map[string]bool{"gold": true, "free": false, "FREE": false} {
			var log strings.Builder
			c.SignUp.Plan, c.Logger = plan, slog.New(slog.NewTextHandler(&log, nil))
			p.Start("fra")
			p.Stop("fra")
			if got := strings.Contains(log.String(), "sign-up.plan"); got != warned {
				t.Errorf("plan %s: warned is %t: %s", plan, got, log.String())
			}
			if want := `error="plan not found: gold" plans="free, unlimited"`; warned && !strings.Contains(log.String(), want) {
				t.Errorf("the log does not say %s: %s", want, log.String())
			}
		}
	})
}
