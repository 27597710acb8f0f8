package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestInitAddsAccounts follows a mail from the output of dev to an account. The module's own tests cover the rest.
func TestInitAddsAccounts(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	w := newWorkspace(t)
	w.run("selvedge init notes", 0)
	w.run("selvedge init notes --add acounts", 2, `did you mean "accounts"?`)
	w.run("selvedge init notes --add accounts", 0, "web/accounts.ts")
	w.run("selvedge init notes --add accounts", 1, "nothing was written", "functions.accounts")
	w.serve("selvedge dev --app notes --locations 1 --api-key " + testKey)

	address := w.url(0) + "/_tenant/demo/_fabric/notes/_api/web/accounts"
	if status, body := w.post(address, `{"action": "signUp", "email": "Ada@example.test"}`); status != http.StatusOK {
		t.Fatal(status, body)
	}
	w.await("mail to ada@example.test: Finish signing up: http://notes.localhost:")
	w.await("/#verify=")
	w.mu.Lock()
	token, _, _ := strings.Cut(w.unread, "\n")
	w.mu.Unlock()
	if status, body := w.post(address, `{"action": "choosePassword", "token": "`+token+`", "password": "correct horse"}`); !strings.Contains(body, "refreshToken") {
		t.Error(status, body)
	}
}
