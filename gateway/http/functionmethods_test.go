package http_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestFunctionMethods runs the examples of the reference page, on the data that it names.
func TestFunctionMethods(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"seats"}`)
		w.good(201, "POST", base+"/index?collection=seats", `{"type":"inverted","analyzer":"text","fields":["by"]}`)
		w.good(202, "POST", base+"/document/seats", `{"_key":"12a","by":"ada"}`)
		w.good(201, "PUT", base+"/files/seats/12a/pass", "row 12")
		w.good(200, "POST", base+"/kv/sessions?expiration=true", "")
		w.good(202, "PUT", base+"/kv/sessions/value", `[{"_key":"ada","value":{"seat":"12a"}}]`)
		w.good(200, "POST", base+"/collection", `{"name":"totals","crdt":{"n":{"type":"counter"}}}`)
		w.good(202, "POST", base+"/streams/payments", "")
		w.good(200, "POST", base+"/collection", `{"name":"lots","invariants":{"increasing":["highest"]}}`)
		w.good(202, "POST", base+"/document/lots", `{"_key":"vase"}`)
		w.good(200, "PUT", base+"/secrets/shop-key", `{"value":"hunter2twice"}`)
		w.deploy("timed", `export default (event, db, { timers }) => timers`) // this deployment creates the collection of timers
		for _, m := range binding.Methods() {
			code := value.String("export default (event, db, { kv, files, secrets, passwords, timers, tickets }) => " + m.Example).String()
			outcome := field(t, w.good(200, "POST", base+"/functions/try", `{"event":{},"hosts":["api.example.org"],"secrets":["shop-key"],"tickets":["read"],"action":`+fmt.Sprint(m.ActionOnly)+`,"code":`+code+`}`), "result")
			want, err := value.Parse([]byte(m.Result), value.DefaultLimits)
			if err != nil {
				t.Fatal(m.Result, err)
			}
			if got, _ := outcome.Get("result"); got.String() != want.String() {
				t.Errorf("%s gives %s, want %s", m.Example, outcome, want)
			}
		}
	})
}

// TestSecrets checks that a secret is masked in logs, errors and queued requests, and that a queued request uses the secret's
// value at the time of sending.
func TestSecrets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		seen := make(chan string, 10)
		server := testnet.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			seen <- r.Header.Get("Authorization") + " " + r.URL.RawQuery + " " + string(body)
		}))
		defer server.Close()
		const first, second = `hunter "two" & 2`, `second\one`
		set := func(text string) {
			w.good(200, "PUT", base+"/secrets/mail-key", `{"value":`+value.String(text).String()+`}`)
		}
		const code = `export default (event, db, { secrets }) => {
  const key = secrets.get('mail-key')
  console.log('the key is', key, { key }, encodeURIComponent(key))
  if (event.fails) throw new Error('no ' + key)
  db.request(event.url + '?key=' + encodeURIComponent(key), { headers: { authorization: 'Bearer ' + key }, body: { key, odd: '\ufdd0' } })
  return key.length
}`
		host, event := `,"hosts":["`+strings.TrimPrefix(server.URL, "http://")+`"]`, `{"url":"`+server.URL+`"}`
		w.bad(404, 30073, "PUT", base+"/functions/mail", `{"code":"export default () => 1","secrets":["mail-key"]}`)
		set(first)
		w.deploy("mail", code, host)
		if got := w.bad(422, 30072, "POST", base+"/functions/mail/call", event).String(); !strings.Contains(got, `may not read the secret`) {
			t.Errorf("a secret that the function was not given: %s", got)
		}
		w.deploy("mail", code, host, `,"secrets":["mail-key"]`)
		if got := w.callFunction("mail", event); got != "16" {
			t.Errorf("the function gives %s", got)
		}
		set(second)
		if got := w.callFunction("mail", event); got != "10" {
			t.Errorf("after a change the function gives %s", got)
		}
		failed := w.bad(422, 30072, "POST", base+"/functions/mail/call", `{"fails":true}`).String()
		tried := w.good(200, "POST", base+"/functions/try", `{"event":`+event+`,"secrets":["mail-key"]`+host+`,"code":`+value.String(code).String()+`}`).String()
		for _, path := range []string{"/functions/mail/logs", "/functions/mail", "/functions", "/secrets", "/streams/mail-requests/messages"} {
			failed += w.good(200, "GET", base+path, "").String()
		}
		for _, secret := range []string{"hunter", "second", "%26%202"} {
			if strings.Contains(failed+tried, secret) {
				t.Errorf("%s can be read: %s\n%s", secret, failed, tried)
			}
		}
		if !strings.Contains(failed, "the key is ***") || !strings.Contains(tried, "Bearer ***") {
			t.Errorf("the mask of the secret is missing: %s\n%s", failed, tried)
		}
		w.startRunners()
		for range 2 { // the first request was queued before the secret changed
			if got, want := <-seen, "Bearer second\\one key=second%5Cone {\"key\":\"second\\\\one\",\"odd\":\"\ufdd0\"}"; got != want {
				t.Errorf("sent %s, want %s", got, want)
			}
		}
		w.deploy("plain", `export default (event, db) => { db.request(event.url, { body: '\ufdd0' }) }`, host)
		w.callFunction("plain", event)
		if got := <-seen; got != "  \ufdd0" {
			t.Errorf("a function without secrets has sent %q", got)
		}
		clerk := w.caller("clerk", `{"workers":{"mail":["run"]}}`)
		w.bad(403, 11, "GET", base+"/secrets", "", clerk...)
		w.bad(403, 11, "PUT", base+"/secrets/mail-key", `{"value":"other"}`, clerk...)
		w.bad(400, 10, "PUT", base+"/secrets/mail-key", `{"value":"x"}`)
		w.bad(400, 1208, "PUT", base+"/secrets/a%20b", `{"value":"other"}`)
		w.good(200, "DELETE", base+"/secrets/mail-key", "")
		w.bad(404, 30073, "DELETE", base+"/secrets/mail-key", "")
		if got := w.bad(422, 30072, "POST", base+"/functions/mail/call", event).String(); !strings.Contains(got, "secret not found") {
			t.Errorf("a secret that is gone: %s", got)
		}
	})
}

// Publishing to a function's stream of outgoing requests needs the right to deploy functions if that function has secrets.
func TestPublishingRequestsWithSecretsNeedsDeployRight(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/secrets/mail-key", `{"value":"hunter2"}`)
		const code, hosts = `export default () => 1`, `,"hosts":["api.example.org"]`
		w.deploy("plain", code, hosts)
		w.deploy("mail", code, hosts, `,"secrets":["mail-key"]`)
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.good(202, "POST", base+"/streams/plain-requests/messages", `[{"value":1}]`, writer...)
		w.good(202, "POST", base+"/streams/mail-requests/messages", `[{"value":1}]`)
		w.bad(403, 11, "POST", base+"/streams/mail-requests/messages", `[{"value":1}]`, writer...)
		w.good(202, "POST", base+"/streams/own", "")
		w.good(200, "PUT", base+"/streams/own/subscriptions/a", `{"attempts":1,"deadLetter":"plain-requests"}`, writer...)
		w.bad(403, 11, "PUT", base+"/streams/own/subscriptions/b", `{"attempts":1,"deadLetter":"mail-requests"}`, writer...)
	})
}

// TestSecretsInBase64 sends a secret as basic authentication does, at each of the three alignments of base64.
func TestSecretsInBase64(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		seen := make(chan string, 10)
		server := testnet.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			user, password, _ := r.BasicAuth()
			seen <- user + ":" + password + " " + r.Header.Get("X-Other")
		}))
		defer server.Close()
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2hunter2"}`)
		w.deploy("mail", `const digits = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
const btoa = text => [...text].map(c => c.charCodeAt(0).toString(2).padStart(8, '0')).join('')
  .replace(/.{1,6}/g, bits => digits[parseInt(bits.padEnd(6, '0'), 2)]) + '=='.slice(0, (3 - text.length % 3) % 3)
export default (event, db, { secrets }) => {
  const authorization = 'Basic ' + btoa(event + ':' + secrets.get('key'))
  console.log(authorization)
  db.request('`+server.URL+`', { headers: { authorization, 'x-other': btoa('nothing secret') } })
}`, `,"secrets":["key"],"hosts":["`+strings.TrimPrefix(server.URL, "http://")+`"]`)
		users, want := []string{"a", "ab", "abc"}, map[string]bool{}
		for _, user := range users {
			w.callFunction("mail", `"`+user+`"`)
			want[user+":second bm90aGluZyBzZWNyZXQ="] = true
		}
		shown := w.good(200, "GET", base+"/functions/mail/logs", "").String() + strings.Join(w.awaitMessages("mail-requests", len(users)), "")
		for _, user := range users {
			if encoded := base64.StdEncoding.EncodeToString([]byte(user + ":hunter2hunter2")); strings.Contains(shown, encoded[8:20]) {
				t.Errorf("%s can be read: %s", encoded, shown)
			}
		}
		w.good(200, "PUT", base+"/secrets/key", `{"value":"second"}`)
		w.startRunners()
		for range users {
			got := <-seen
			if !want[got] {
				t.Errorf("sent %q", got)
			}
			delete(want, got)
		}
	})
}

// A function without timers does not subscribe to a user's existing stream that happens to be named NAME-timers.
func TestFunctionWithoutTimersIgnoresTimersStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/order-timers", "")
		w.deploy("order", `export default () => 1`)
		if got := field(t, w.good(200, "GET", base+"/streams/order-timers/subscriptions", ""), "result"); got.Len() != 0 {
			t.Errorf("the function has the subscription %s", got)
		}
	})
}

// Each committed timer calls its function once. Timers that were cancelled or rolled back never fire.
func TestFunctionTimers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/done", "")
		w.deploy("remind", `export default (event, db, { timers }) => {
  if (event.stream === 'remind-timers') {
    db.publish('done', event.value)
    if (event.value === 3) timers.after(0, 4)
    return
  }
  if (event.cancel) return timers.cancel(event.cancel)
  const ids = event.of.map(n => timers.after(event.later, n))
  if (event.fails) throw new Error('no')
  return ids
}`)
		w.bad(422, 30072, "POST", base+"/functions/remind/call", `{"of":[1],"later":0,"fails":true}`)
		late, err := value.Parse([]byte(w.callFunction("remind", `{"of":[2],"later":3600000}`)), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"true", "false"} {
			if got := w.callFunction("remind", `{"cancel":`+late.Items()[0].String()+`}`); got != want {
				t.Errorf("cancelling gives %s, want %s", got, want)
			}
		}
		w.callFunction("remind", `{"of":[3,5],"later":0}`)
		got := w.awaitMessages("done", 3)
		slices.Sort(got)
		if fmt.Sprint(got) != "[3 4 5]" {
			t.Errorf("called for %v, want 3, 4 and 5", got)
		}
		for _, of := range []string{`{"of":[1],"later":-1}`, `{"of":[1],"later":1e15}`, `{"of":[1],"later":0.5}`} {
			if got := w.bad(422, 30072, "POST", base+"/functions/remind/call", of).String(); !strings.Contains(got, "want whole milliseconds") {
				t.Errorf("%s: %s", of, got)
			}
		}
	})
}
