package http_test

import (
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const keyHeader = "Idempotency-Key"

func newRepeatWorld(t *testing.T) *world {
	w := newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	return w
}

func TestConcurrentRepeatsOfAQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		for _, query := range []string{`INSERT {} INTO c RETURN NEW`, `INSERT {_key: 'k', n: 0} INTO c RETURN NEW`,
			`FOR d IN c UPDATE d WITH {n: d.n + 1} IN c RETURN NEW`, `INSERT {value: 1} INTO s RETURN RAND()`} {
			var attempts sync.WaitGroup
			var replies [8]answer
			for i := range replies {
				attempts.Go(func() { replies[i] = w.call("POST", base+"/cursor", `{"query":"`+query+`"}`, keyHeader, query) })
			}
			attempts.Wait()
			for _, reply := range replies {
				if reply.status != 201 || perAttempt.ReplaceAllString(reply.body, "") != perAttempt.ReplaceAllString(replies[0].body, "") {
					t.Errorf("%s: %s and %s", query, replies[0].body, reply.body)
				}
			}
		}
		if got := w.rowsOf(`FOR d IN c RETURN d.n`); got != "[1,1]" {
			t.Errorf("documents: %s", got)
		}
		if got := w.awaitMessages("s", 1); len(got) != 1 {
			t.Errorf("messages: %s", got)
		}
	})
}

func TestRepeatedQueryWithManyRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		for range 2 {
			first := w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..3 INSERT {} INTO c RETURN i","batchSize":2,"count":true,"options":{"stream":true}}`, keyHeader, "pages")
			next := w.good(200, "PUT", base+"/cursor/"+field(t, first, "id").Str(), "")
			if got := field(t, first, "result").String() + field(t, next, "result").String(); got != "[1,2][3]" {
				t.Errorf("rows: %s", got)
			}
		}
		const large = `{"query":"INSERT {} INTO c RETURN 1..60000"}`
		w.good(201, "POST", base+"/cursor", large, keyHeader, "large")
		if repeat := w.call("POST", base+"/cursor", large, keyHeader, "large"); repeat.status != 422 || !strings.Contains(repeat.body, `"committed":true`) {
			t.Errorf("%d %.300s", repeat.status, repeat.body)
		}
		w.expectCount("c", "4")
	})
}

func TestKeyBelongsToOneRequestOfOneCaller(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		ann := append(w.caller("ann", `{"collections":{"c":["read","write"]},"rows":{"c":"d.n > 0"}}`), keyHeader, "k")
		insert := func(n string) string {
			return `{"query":"INSERT {n: @n} INTO c RETURN NEW","bindVars":{"n":` + n + `}}`
		}
		w.good(201, "POST", base+"/cursor", insert("1"), keyHeader, "k")
		w.good(201, "POST", base+"/cursor", insert("1"), ann...)
		w.bad(422, 30012, "POST", base+"/cursor", insert("2"), ann...)
		if got := w.rowsOf(`FOR d IN c RETURN d.n`, ann...); got != "[1,1]" {
			t.Errorf("a read with a used key: %s", got)
		}
		w.good(202, "POST", base+"/document/c", `{"n":1}`, ann...)
		w.bad(422, 30012, "POST", base+"/document/c", `{"n":2}`, ann...)

		w.good(200, "PUT", base+"/role/ann", `{"collections":{"c":["write"]}}`)
		w.bad(422, 30012, "POST", base+"/cursor", insert("1"), ann...)
		w.expectCount("c", "3")
	})
}

func TestResultOverLocalRowsIsNotReplicated(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"here","isLocal":true}`)
		w.good(202, "POST", base+"/document/here", `{"n":7}`)
		for range 2 {
			if got := w.rowsOf(`FOR d IN here INSERT {} INTO c RETURN d.n`, keyHeader, "k"); got != "[7]" {
				t.Errorf("rows: %s", got)
			}
		}
		w.expectCount("c", "1")
		v := w.fabric("_system").View()
		defer func() { _ = v.Close() }()
		if n, err := v.Count(reserved.FunctionReplies); n != 0 || err != nil {
			t.Errorf("%d replicated results, %v", n, err)
		}
	})
}

func TestRepeatsInsideATransaction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		id, header := w.begin("")
		header = append(header, keyHeader, "k")
		w.rowsOf(`RETURN LENGTH(c)`, header...)
		for path, body := range map[string]string{"/document/c": `{}`, "/cursor": `{"query":"INSERT {} INTO c RETURN NEW"}`} {
			first, repeat := w.call("POST", base+path, body, header...), w.call("POST", base+path, body, header...)
			if first.body != repeat.body || first.header.Get("Etag") != repeat.header.Get("Etag") {
				t.Errorf("%v, then %v", first, repeat)
			}
		}
		if got := w.rowsOf(`RETURN LENGTH(c)`, header...); got != "[2]" {
			t.Errorf("count: %s", got)
		}
		w.good(200, "PUT", base+"/transaction/"+id, "")
		w.expectCount("c", "2")
	})
}

func TestKeyOfAPublicFunctionRevealsNoOtherReply(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRepeatWorld(t)
		w.deploy("hook", `export default (event, db) => event.headers['x-token'] === 'right' ? db.insert('c', {}) : {status: 403}`, `,"public":true`)
		for _, test := range []struct {
			token, attempt string
			status         int
		}{{"wrong", "1", 403}, {"right", "2", 200}, {"wrong", "3", 403}, {"right", "4", 200}} {
			if got := w.sendUnchecked("POST", base+"/web/hook", `{}`, keyHeader, "k", "X-Token", test.token, "X-Request-Id", test.attempt); got.Code != test.status {
				t.Errorf("%+v: %d %s", test, got.Code, got.Body)
			}
		}
		w.expectCount("c", "1")
	})
}

func TestAdviceForALostReply(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, test := range []struct {
			method, path, key, transaction string
			repeatable                     bool
		}{
			{"POST", "/cursor", "k", "", true},
			{"POST", "/cursor", "", "", false},
			{"POST", "/cursor", "k", "1", false},
			{"PUT", "/cursor/1", "k", "", false},
			{"PUT", "/transaction/1", "", "", true},
			{"PUT", "/document/c?onlyget=true", "", "", true},
		} {
			hr := httptest.NewRequest(test.method, base+test.path, nil)
			hr.Header.Set(keyHeader, test.key)
			hr.Header.Set(transactionHeader, test.transaction)
			if got, advice := AdviceForALostReply(hr); got != test.repeatable {
				t.Errorf("%+v: %s", test, advice)
			}
		}
		if got := newWorld(t).call("PUT", base+"/cursor/1", "", keyHeader, "k").header.Get(retryHeader); got != "unsafe" {
			t.Errorf("%s: %q", retryHeader, got)
		}
	})
}

func TestRepeatsOfInterruptedRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.bad(404, 1203, "PUT", base+"/collection/c/truncate", "", keyHeader, "k")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "PUT", base+"/collection/c/truncate", "", keyHeader, "k")

		interrupt := func(id, method, path string) {
			defer w.server.ReplaceHandler(id, func() error { return api.Fail(api.DeadlineExceeded, "interrupted") })()
			w.bad(504, 30004, method, path, "", keyHeader, "interrupted")
		}
		interrupt("rollBackFunction", "POST", base+"/functions/f/rollback")
		w.bad(422, 30012, "POST", base+"/functions/f/rollback", "", keyHeader, "interrupted")

		interrupt("truncateCollection", "PUT", base+"/collection/c/truncate")
		for range 2 { // the first repeat finishes the truncation, and the second does nothing
			w.good(202, "POST", base+"/document/c", `{}`)
			w.good(200, "PUT", base+"/collection/c/truncate", "", keyHeader, "interrupted")
		}
		w.expectCount("c", "1")
	})
}
