package http_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// newLeasesWorld returns a location whose fabric runs on b, so that all cursors and transactions are remote.
func newLeasesWorld(t *testing.T) *machinesWorld {
	w := newMachinesWorld(t)
	w.moveFabric(followerB, false)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	return w
}

func (w *machinesWorld) expectLeases(cursors, transactions int) {
	w.t.Helper()
	if f := w.gateway(w.runner).Service().Figures(); f.Cursors != cursors || f.Transactions != transactions {
		w.t.Fatalf("%d cursors and %d transactions are open, want %d and %d", f.Cursors, f.Transactions, cursors, transactions)
	}
}

func (w *machinesWorld) connectSession() *dispatch.Session {
	s := w.server.Backend().Dispatcher.NewSession("127.0.0.1")
	s.Authorization, s.Fabric = "apikey "+rootKey, w.shop
	return s
}

func commandResult[C command.Command[C, R], R any](t *testing.T, s *dispatch.Session, cmd C) R {
	t.Helper()
	result, err := dispatch.Run(t.Context(), s, cmd)
	if err != nil {
		t.Fatalf("%+v: %v", cmd, err)
	}
	return result
}

func commandError[C command.Command[C, R], R any](t *testing.T, s *dispatch.Session, cmd C, want errcode.Code) *errcode.Error {
	t.Helper()
	_, err := dispatch.Run(t.Context(), s, cmd)
	if err == nil || errcode.From(err).Code != want {
		t.Fatalf("%+v: %v, want %s", cmd, err, want)
	}
	return errcode.From(err)
}

func TestSessionCloseFreesItsLeases(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newLeasesWorld(t)
		s := w.connectSession()
		two := command.Query{Text: "FOR i IN 1..2 RETURN i", BatchSize: 1}
		commandResult(t, s, two)
		commandResult(t, s, command.Close{Cursor: commandResult(t, s, two).ID})
		for _, two.Retry = range []bool{false, true} {
			commandResult(t, s, command.Next{Cursor: commandResult(t, s, two).ID})
		}
		commandResult(t, s, command.Begin{})
		commandError(t, s, command.Begin{}, errcode.TransactionOperation)
		commandResult(t, s, command.Query{Text: "FOR i IN 1..2 INSERT {} INTO c RETURN i", BatchSize: 1})
		w.expectLeases(3, 1)
		s.Fabric = "another"
		s.Close()
		w.expectLeases(0, 0)
		if got := w.rowsOf("RETURN LENGTH(c)"); got != "[0]" {
			t.Errorf("the collection has %s documents", got)
		}
	})
}

func TestSessionRepeatsWhatWasLost(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newLeasesWorld(t)
		s := w.connectSession()
		commandResult(t, s, command.Begin{Write: []string{"c"}})
		insert := func() string {
			s.Idempotency = "once"
			return string(commandResult(t, s, command.Query{Text: "INSERT {} INTO c RETURN NEW"}).Rows)
		}
		if first, repeat := insert(), insert(); first != repeat {
			t.Errorf("the repeat got %s, want %s", repeat, first)
		}
		w.loses.Store(true)
		if help, repeatable := commandError(t, s, command.Commit{Transaction: s.Transaction}, errcode.ShuttingDown).Advice(); !repeatable.Bool() {
			t.Errorf("after a lost commit: %s", help)
		}
		w.loses.Store(false)
		commandResult(t, s, command.Commit{Transaction: s.Transaction})
		if got := w.rowsOf("RETURN LENGTH(c)"); got != "[1]" || s.Transaction != "" {
			t.Errorf("%s documents, and the session is in transaction %q", got, s.Transaction)
		}
		w.loses.Store(true)
		for text, want := range map[string]bool{"FOR i IN 1..2 RETURN {updatedAt: i}": true, "FOR d IN c remove d IN c": false} {
			if help, repeatable := commandError(t, s, command.Query{Text: text, BatchSize: 1}, errcode.ShuttingDown).Advice(); repeatable.Bool() != want {
				t.Errorf("%s: %s", text, help)
			}
		}
	})
}

func TestSessionLeavesATransactionThatCannotCommit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newLeasesWorld(t)
		s := w.connectSession()
		id := commandResult(t, s, command.Begin{})
		halfway := []command.Operation{{Kind: "insert", Collection: "c", Document: value.Object()}, {Kind: "remove", Collection: "c", Key: "missing"}}
		commandError(t, s, command.Atomic{Operations: halfway}, errcode.DocumentNotFound)
		commandError(t, s, command.Commit{Transaction: id}, errcode.TransactionAborted)
		w.expectLeases(0, 0)
		commandResult(t, s, command.Abort{Transaction: commandResult(t, s, command.Begin{})})
		if s.Transaction != "" {
			t.Error("the session is still in a transaction")
		}
	})
}

// departingClient disconnects when its reply begins.
type departingClient struct {
	http.ResponseWriter
	disconnect context.CancelFunc
}

func (c departingClient) WriteHeader(status int) {
	c.disconnect()
	c.ResponseWriter.WriteHeader(status)
}

func TestCursorOfADepartedClientIsFreed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newLeasesWorld(t)
		depart := func(machine, options string) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			body := strings.NewReader(`{"query":"FOR i IN 1..2 RETURN i","batchSize":1` + options + `}`)
			hr, reply := httptest.NewRequestWithContext(ctx, "POST", "http://localhost"+w.inFabric(base)+"/cursor", body), httptest.NewRecorder()
			hr.Header.Set("Authorization", "apikey "+rootKey)
			w.gateway(machine).ServeHTTP(departingClient{reply, cancel}, hr)
			if reply.Code != http.StatusCreated {
				t.Fatal(reply.Body)
			}
		}
		depart(followerC, "")
		depart(followerB, "")
		depart(followerB, strings.Repeat(" ", MaxShortBodyBytes))
		w.expectLeases(0, 0)
		depart(followerC, `,"allowRetry":true`)
		w.expectLeases(1, 0)
	})
}

func TestRefusedQueryCommandsAreAuditedByName(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{})
		for id, path := range map[string]string{"runWorker": "POST /restql/execute/", "nextBatch": "PUT /cursor/", "commitTransaction": "PUT /transaction/"} {
			method, path, _ := strings.Cut(path, " ")
			w.good(401, method, base+path+"123", "", "Authorization", "apikey wrong")
			if got := w.call("GET", base+"/audit?operation="+id, "").body; !strings.Contains(got, `"name":"123"`) || strings.Contains(got, `"collection":"123"`) {
				t.Errorf("%s: %s", id, got)
			}
		}
	})
}
