package http_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// liveRows is a client's copy of the result of a live query, which sends its result and then each change of it.
type liveRows []json.RawMessage

func (l *liveRows) apply(t *testing.T, message string) {
	t.Helper()
	var m struct {
		Result  *liveRows
		Changes []struct {
			At, Remove int
			Insert     liveRows
		}
	}
	if err := json.Unmarshal([]byte(message), &m); err != nil {
		t.Fatalf("%v: %s", err, message)
	}
	if m.Result != nil {
		*l = *m.Result
	}
	for _, c := range m.Changes {
		*l = slices.Replace(*l, c.At, c.At+c.Remove, c.Insert...)
	}
}

// openLiveQuery sends GET /live with the given URL query string, and returns the event stream and the status.
func openLiveQuery(t *testing.T, address, key, query string, header ...string) (*bufio.Scanner, int) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	hr, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+base+"/live?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	hr.Header.Set("Authorization", "apikey "+key)
	for i := 0; i < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	res, err := http.DefaultTransport.RoundTrip(hr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return bufio.NewScanner(res.Body), res.StatusCode
}

// After random writes, the client's rows converge to the result of running the query again.
func TestLiveQueryConvergesToQueryResult(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		for _, name := range []string{"orders", "people", "others"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
		}
		for i := range 4 {
			w.good(202, "POST", base+"/document/people", fmt.Sprintf(`{"_key":"p%d","name":"n%d"}`, i, i))
		}
		const text = `FOR o IN orders FILTER o.sum > 3 FOR p IN people FILTER p._key == o.by SORT o.sum, o._key RETURN {key: o._key, sum: o.sum, who: p.name}`
		feed, status := openLiveQuery(t, address, rootKey, "query="+url.QueryEscape(text))
		if status != 200 {
			t.Fatalf("status %d", status)
		}
		rows := liveRows{}
		_, message := event(t, feed)
		if message != `{"result":[]}` {
			t.Errorf("the first result is %s", message)
		}
		random := env.Seeded(1)
		pick := func(n uint64) uint64 { return random.Uint64() % n }
		for round := range 8 {
			for range 1 + pick(12) {
				switch pick(5) {
				case 0:
					w.call("DELETE", fmt.Sprintf("%s/document/orders/o%d", base, pick(9)), "")
				case 1:
					w.good(202, "PUT", fmt.Sprintf("%s/document/people/p%d", base, pick(4)), fmt.Sprintf(`{"name":"n%d"}`, pick(9)))
				case 2:
					w.good(202, "POST", base+"/document/others", `{}`)
				default:
					w.call("POST", base+"/document/orders?overwriteMode=replace", fmt.Sprintf(`{"_key":"o%d","sum":%d,"by":"p%d"}`, pick(9), pick(9), pick(4)))
				}
			}
			w.good(202, "POST", base+"/document/orders?overwriteMode=replace", fmt.Sprintf(`{"_key":"last","sum":%d,"by":"p1"}`, 100+round)) // ensures that the result changes
			want, _ := w.good(201, "POST", base+"/cursor", `{"query":"`+text+`"}`).Get("result")
			for {
				have, err := json.Marshal(rows)
				if err != nil {
					t.Fatal(err)
				}
				if string(have) == want.String() {
					break
				}
				_, message := event(t, feed)
				rows.apply(t, message)
			}
		}
	})
}

// A live query tracks documents that it looks up by a stored id, even in collections that it has not read before.
func TestLiveQueryTracksDocumentLookups(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"a"}`)
		w.good(202, "POST", base+"/document/a", `{"_key":"one","ref":"b/x"}`)
		feed, _ := openLiveQuery(t, address, rootKey, "query="+url.QueryEscape("FOR d IN a RETURN DOCUMENT(d.ref).v"))
		for i, want := range []string{`{"result":[null]}`, `{"changes":[{"at":0,"remove":1,"insert":[1]}]}`, `{"changes":[{"at":0,"remove":1,"insert":[2]}]}`} {
			if _, got := event(t, feed); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			if i == 0 {
				w.good(200, "POST", base+"/collection", `{"name":"b"}`)
			}
			w.good(202, "POST", base+"/document/b?overwriteMode=replace", fmt.Sprintf(`{"_key":"x","v":%d}`, i+1))
		}
	})
}

func TestLiveQueryBySocket(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		header := http.Header{"Authorization": {"apikey " + rootKey}}
		query := url.Values{"query": {"FOR d IN c FILTER d.n == @n RETURN d._key"}, "bindVars": {`{"n":1}`}}
		socket, _, err := websocket.Dial(t.Context(), "ws://"+address+"/_fabric/_system/_ws/live?"+query.Encode(), &websocket.DialOptions{HTTPHeader: header})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.CloseNow() }()
		for _, want := range []string{`{"result":[]}`, `{"changes":[{"at":0,"remove":0,"insert":["a"]}]}`, `{"changes":[{"at":0,"remove":1,"insert":[]}]}`} {
			if _, text, err := socket.Read(t.Context()); err != nil || string(text) != want {
				t.Fatalf("%s, %v; want %s", text, err, want)
			}
			w.good(202, "POST", base+"/document/c?overwriteMode=replace", fmt.Sprintf(`{"_key":"a","n":%d}`, strings.Count(want, "result")))
		}
	})
}

func TestLiveQueryRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		for _, c := range []struct {
			query, body string
			number      int
		}{
			{"", `{"query":"FOR d IN c REMOVE d IN c"}`, 10},
			{"", `{"query":"FOR d IN c RETURN"}`, 1501},
			{"", `{"query":"FOR d IN nowhere RETURN d"}`, 1203},
			{"", `{"query":"FOR i IN 1..10001 RETURN i"}`, 32},
			{"?every=no", `{"query":"RETURN 1"}`, 10},
		} {
			a := w.call("POST", base+"/live"+c.query, c.body)
			if want := fmt.Sprintf(`"errorNum":%d`, c.number); a.status < 400 || !strings.Contains(a.body, want) {
				t.Errorf("%s%s: %d %s, want %s", c.query, c.body, a.status, a.body, want)
			}
		}
	})
}

// Identical live queries share their executions, and a write re-executes only those whose filter it matches.
func TestLiveQueriesShareAndSkipExecutions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		const feedsPerQuery = 8
		var feeds [2][]*bufio.Scanner
		for n, query := range []string{"FOR d IN c FILTER d.n == @n RETURN d.v", "FOR d IN c FILTER d.n >= @n AND d.n < 9 RETURN d.v"} {
			for range feedsPerQuery {
				feed, status := openLiveQuery(t, address, rootKey, url.Values{"query": {query}, "bindVars": {fmt.Sprintf(`{"n":%d}`, n)}}.Encode())
				if _, first := event(t, feed); status != 200 || first != `{"result":[]}` {
					t.Fatalf("status %d, %s", status, first)
				}
				feeds[n] = append(feeds[n], feed)
			}
		}
		before := w.server.Service().Figures().Started
		for n := range feeds {
			w.good(202, "POST", base+"/document/c", fmt.Sprintf(`{"n":%d,"v":"for %d"}`, n, n))
			for _, feed := range feeds[n] {
				if _, got := event(t, feed); got != fmt.Sprintf(`{"changes":[{"at":0,"remove":0,"insert":["for %d"]}]}`, n) {
					t.Errorf("got %s", got)
				}
			}
		}
		if ran := w.server.Service().Figures().Started - before; ran != 2 {
			t.Errorf("%d live queries ran %d times for two writes", 2*feedsPerQuery, ran)
		}
	})
}

// A disk stall that exceeds the execution timeout delays the next result, but does not end the live query.
func TestLiveQueryOutlastsAStalledDisk(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"a"}`)
		var write sync.WaitGroup
		resume := w.stalledInsert(&write, "a", "one")
		defer resume()
		write.Go(func() {
			for w.server.Service().Figures().Failed == 0 && t.Context().Err() == nil {
				<-time.After(50 * time.Millisecond)
			}
			resume()
		})
		feed, status := openLiveQuery(t, address, rootKey, "query="+url.QueryEscape("FOR d IN a RETURN d._key"))
		if status != 200 {
			t.Fatalf("status %d", status)
		}
		if _, got := event(t, feed); got != `{"result":["one"]}` {
			t.Errorf("got %s", got)
		}
		write.Wait()
	})
}

// An incremental query sees neither the hidden rows nor the hidden fields of a role.
func TestIncrementalLiveQueryKeepsToItsRole(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..1200 INSERT {open: i > 100, secret: i} INTO orders"}`)
		w.good(200, "PUT", base+"/role/clerk", `{"collections":{"orders":["read"]},"fields":{"orders":{"hide":["secret"]}},"rows":{"orders":"d.open == true"}}`)
		key := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"till"}`), "key").Str()
		w.good(200, "PUT", base+"/key/till/roles", `["clerk"]`)
		feed, _ := openLiveQuery(t, w.listen(), key, "query="+url.QueryEscape("FOR o IN orders COLLECT AGGREGATE n = COUNT(), s = MAX(o.secret) RETURN [n, s]"))
		rows := liveRows{}
		expect := func(n int) {
			t.Helper()
			_, message := event(t, feed)
			if rows.apply(t, message); len(rows) != 1 || string(rows[0]) != fmt.Sprintf("[%d,null]", n) {
				t.Fatalf("the rows are %s, want %d orders and no secret", rows, n)
			}
		}
		expect(1100)
		for n := 1101; n < 1500; n++ { // until a change is applied without re-executing the query
			runs := w.server.Service().Figures().Started
			w.good(202, "POST", base+"/document/orders", `[{"open":false,"secret":1},{"open":true,"secret":2}]`)
			if expect(n); w.server.Service().Figures().Started == runs {
				return
			}
		}
		t.Error("the query did not become incremental")
	})
}

// Callers with equal rights share a live query, unless it may ask who they are.
func TestLiveQueryIsNotSharedIfItComputesAFunctionName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		for _, name := range []string{"ann", "bob"} {
			if err := w.access.CreateUser(t.Context(), access.User{Tenant: "demo", Name: name, Active: true, Extra: value.Object()}, "password"); err != nil {
				t.Fatal(err)
			}
			if _, err := w.access.CreateKey(t.Context(), "demo", name, name, "secret"); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"ann", "bob"} {
			feed, _ := openLiveQuery(t, address, "demo."+name+".secret", url.Values{"query": {"RETURN CALL(@f)"}, "bindVars": {`{"f":"CURRENT_USER"}`}}.Encode())
			if _, got := event(t, feed); got != `{"result":["`+name+`"]}` {
				t.Errorf("%s gets %s", name, got)
			}
		}
	})
}

func TestWriteUnderARowRuleRunsOneLiveQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"documents"}`) // not the function DOCUMENT, which reads everything
		w.good(200, "POST", base+"/collection", `{"name":"members"}`)
		var feeds []*bufio.Scanner
		for i, c := range []struct{ rule, filter string }{
			{"d.team >= 0", "n.team == 0"},
			{"d.team == 1", "true"},
			{"d.team IN @teams", "n.done == false"},
			{"ABS(d.team) == 3", "n.secret == null"},
		} {
			name := fmt.Sprint("k", i)
			w.good(202, "POST", base+"/document/members", fmt.Sprintf(`{"_key":%q,"teams":[%d]}`, name, i))
			w.good(200, "PUT", base+"/role/"+name, fmt.Sprintf(`{"collections":{"documents":["read"]},"rows":{"documents":%q},"fields":{"documents":{"hide":["secret"]}},
			"memberships":{"teams":{"collection":"members","where":{"_key":%q},"select":"teams"}}}`, c.rule, name))
			key := field(t, w.good(201, "POST", "/_api/key", fmt.Sprintf(`{"keyid":%q,"roles":[%[1]q]}`, name)), "key").Str()
			feed, _ := openLiveQuery(t, address, key, "query="+url.QueryEscape("FOR n IN documents FILTER "+c.filter+" RETURN n.team"))
			event(t, feed)
			feeds = append(feeds, feed)
		}
		before := w.server.Service().Figures().Started
		const writesPerQuery = 2
		for i, feed := range feeds {
			for range writesPerQuery {
				w.good(202, "POST", base+"/document/documents", fmt.Sprintf(`{"team":%d,"done":false,"secret":1}`, i))
				if _, got := event(t, feed); !strings.HasSuffix(got, fmt.Sprintf(`"remove":0,"insert":[%d]}]}`, i)) {
					t.Errorf("query %d got %s", i, got)
				}
			}
		}
		// A watch matches everything until its first run has ended, so the setup can cause one more run of each query.
		if ran := w.server.Service().Figures().Started - before; int(ran) > (writesPerQuery+1)*len(feeds) {
			t.Errorf("%d writes have run %d queries", writesPerQuery*len(feeds), ran)
		}
	})
}

func TestLiveQueryResumesFromDigests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var sample struct {
			Rows    []string
			Digests string
		}
		if err := json.Unmarshal([]byte(readText(t, "../../compute/live/testdata/digests-v1.json")), &sample); err != nil {
			t.Fatal(err)
		}
		address, cached := newWorld(t).listen(), strings.Join(sample.Rows, ",")
		for rows, want := range map[string]string{
			cached:        `{"changes":[]}`,
			"7," + cached: `{"changes":[{"at":0,"remove":0,"insert":[7]}]}`,
			"7":           `{"result":[7]}`,
		} {
			feed, _ := openLiveQuery(t, address, rootKey, "query=FOR+r+IN+@rows+RETURN+r&resume="+sample.Digests+"&bindVars="+url.QueryEscape(`{"rows":[`+rows+`]}`))
			if _, message := event(t, feed); message != want {
				t.Errorf("got %s, want %s", message, want)
			}
		}
		if _, status := openLiveQuery(t, address, rootKey, "query=RETURN+1&resume=AQ"); status != 400 {
			t.Errorf("malformed digests give the status %d", status)
		}
	})
}
