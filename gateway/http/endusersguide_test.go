package http_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestEndUsersGuide runs the examples of the guide. Mail is queued but not sent.
func TestEndUsersGuide(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		text, err := os.ReadFile("../../docs/auth/end-users.md")
		if err != nil {
			t.Fatal(err)
		}
		w, p := newWorld(t), mockIssuer(t)
		page := strings.NewReplacer("https://example.eu.auth0.com/", p.URL, "https://mail.example.org", p.URL, "mail.example.org", strings.TrimPrefix(p.URL, "http://")).Replace(string(text))
		w.good(200, "PUT", base+"/database/edition", `{"edition":2}`)
		w.good(200, "POST", base+"/collection", `{"name":"notes"}`)
		w.good(200, "POST", base+"/collection", `{"name":"accounts","strong":true}`)
		w.good(200, "POST", base+"/kv/links?expiration=true", "")
		definitions := regexp.MustCompile("(?s)```json\n(.*?)```").FindAllStringSubmatch(page, -1)
		w.good(200, "PUT", base+"/role/customer", definitions[0][1])
		w.good(200, "PUT", base+"/issuers/auth0", definitions[1][1])
		for _, example := range regexp.MustCompile("(?s)```js\n// (\\w+) {(.*?)}\n(.*?)```").FindAllStringSubmatch(page, -1) {
			w.deploy(example[1], example[3], ","+example[2])
		}
		signIn := func(name, body string) string {
			return field(t, w.good(200, "POST", base+"/web/"+name, body), "ticket").Str()
		}
		w.good(200, "POST", base+"/web/link", `{"email":"Ada@example.org"}`)
		mail := w.good(200, "GET", base+"/streams/link-requests/messages", "").String()
		link := `{"code":"` + strings.TrimPrefix(regexp.MustCompile(`#[-0-9a-f]{36}`).FindString(mail), "#") + `"}`
		signIn("password", `{"name":"Ada Müller","password":"hay stack","signUp":true}`)
		for _, credential := range []string{p.Token(time.Now(), "17", nil), signIn("guest", ""), signIn("guest", ""), signIn("link", link), signIn("password", `{"name":"Ada Müller","password":"hay stack"}`)} {
			if got := w.good(200, "POST", base+"/functions/note/call", `{"text":"mine"}`, asBearer(credential)...).String(); got != `["mine"]` {
				t.Error(got)
			}
		}
		w.expectStatus(401, [][3]string{{"POST", base + "/web/link", link}, {"POST", base + "/web/password", `{"name":"Ada Müller","password":"another one","signUp":true}`},
			{"POST", base + "/web/password", `{"name":"bob","password":"hay stack"}`}})
	})
}
