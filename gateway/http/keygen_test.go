package http_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestKeyGenerators checks generated keys in single inserts, bulk inserts and queries.
func TestKeyGenerators(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		create := func(name, options string) {
			t.Helper()
			w.good(200, "POST", base+"/collection", fmt.Sprintf(`{"name":%q,"isLocal":true,"keyOptions":%s}`, name, options))
		}
		insert := func(collection, document string) string {
			t.Helper()
			return field(t, w.good(202, "POST", base+"/document/"+collection, document), "_key").Str()
		}
		create("bills", `{"type":"autoincrement","offset":100,"increment":10}`)
		var got []string
		for _, document := range []string{`{}`, `{}`, `{"_key":"123"}`, `{}`, `{"_key":"0999"}`, `{"_key":"x"}`, `{}`} {
			got = append(got, insert("bills", document))
		}
		for _, item := range w.good(202, "POST", base+"/document/bills", `[{},{},{}]`).Items() {
			got = append(got, field(t, item, "_key").Str())
		}
		query := w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..2 INSERT {i} INTO bills RETURN NEW._key"}`)
		for _, key := range field(t, query, "result").Items() {
			got = append(got, key.Str())
		}
		last := 90 // numbers may be skipped, when a transaction is prepared again
		for i, key := range got {
			if i == 2 || i == 4 || i == 5 {
				continue // given by the caller
			}
			number, err := strconv.Atoi(key)
			if err != nil || number%10 != 0 || number <= last || i > 2 && number <= 123 {
				t.Errorf("key %d of %v", i, got)
			}
			last = number
		}
		if got, want := field(t, w.good(200, "GET", base+"/collection/bills", ""), "keyOptions").String(), fmt.Sprintf(
			`{"allowUserKeys":true,"increment":10,"lastValue":%d,"offset":100,"type":"autoincrement"}`, last); got != want {
			t.Errorf("options: %s, want %s", got, want)
		}
		w.good(200, "PUT", base+"/collection/bills/properties", `{"keyOptions":{"type":"autoincrement"}}`)
		w.bad(400, 10, "PUT", base+"/collection/bills/properties", `{"keyOptions":{"type":"uuid"}}`)

		create("plain", `{"type":"autoincrement"}`)
		if first, second := insert("plain", `{}`), insert("plain", `{}`); len(first) != 1 || len(second) != 1 || first < "1" || second <= first {
			t.Errorf("keys %s, %s", first, second)
		}
		w.good(200, "POST", base+"/collection", `{"name":"ids","keyOptions":{"type":"uuid"}}`)
		if key := insert("ids", `{}`); !regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`).MatchString(key) {
			t.Errorf("a uuid: %s", key)
		}
		w.good(200, "POST", base+"/collection", `{"name":"wide","keyOptions":{"type":"padded"}}`)
		if a, b := insert("wide", `{}`), insert("wide", `{}`); len(a) != len(b) || a >= b {
			t.Errorf("padded keys: %s, %s", a, b)
		}
		w.good(200, "POST", base+"/collection", `{"name":"usual","keyOptions":{"type":"traditional","offset":0,"increment":0}}`)
		for options, want := range map[string]string{
			`{"type":"autoincrement"}`: "isLocal true, as two locations would give the same number",
			`{"type":"random"}`:        "want traditional, padded, uuid",
			`{"type":7}`:               "want traditional, padded, uuid",
			`{"type":"autoincrement","increment":0},"isLocal":true`: "want a whole number from 1",
			`{"type":"autoincrement","offset":-1},"isLocal":true`:   "want a whole number from 0",
			`{"type":"autoincrement","offset":""},"isLocal":true`:   "want a whole number from 0",
		} {
			reply := w.bad(400, 10, "POST", base+"/collection", `{"name":"no","keyOptions":`+options+`}`)
			if text := field(t, reply, "errorMessage").Str(); !strings.Contains(text, want) {
				t.Errorf("%s: %s", options, text)
			}
		}
	})
}
