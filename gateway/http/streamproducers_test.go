package http

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestProducerEndsWithAFullQueue(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		listener, ended := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}, make(chan struct{})
		defer listener.Close()
		go func() {
			_ = http.Serve(listener, http.HandlerFunc(func(rw http.ResponseWriter, hr *http.Request) {
				w.server.ServeHTTP(rw, hr.WithContext(t.Context()))
				close(ended)
			}))
		}()
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return listener.dial(), nil }}
		socket, _, err := websocket.Dial(t.Context(), "ws://localhost/_ws/ws/v2/producer/persistent/demo/c8global._system/s",
			&websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{writer[0]: {writer[1]}}})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for err := error(nil); err == nil; {
				err = socket.Write(t.Context(), websocket.MessageText, []byte(`{"payload":"YQ=="}`))
			}
		}()
		time.Sleep(time.Second) // the answers stay unread, so the queue fills
		w.good(202, "DELETE", base+"/user/writer", "")
		synctest.Wait()
		for err == nil {
			_, _, err = socket.Read(t.Context())
		}
		_ = socket.CloseNow()
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Error("the handler outlives its connection")
		}
	})
}

func TestProducerFrameMembers(t *testing.T) {
	t.Parallel()
	for _, members := range []string{`"key":42,"eventTime":5,"due":7.5`, `"key":"42","eventTime":"1970-01-01T00:00:00.005Z","due":"7"`,
		`"key":42,"eventTime":"1970-01-01 00:00:00.005","due":"Thu Jan 01 1970 01:00:00.007 GMT+0100 (CET)"`} {
		got := parseProducerFrame([]byte(`{"payload":"YQ==",` + members + `}`))
		if m := got.message; got.err != nil || m.Key != "42" || m.EventTime != 5 || m.Due != 7 {
			t.Errorf("%s: key %q, eventTime %d, due %d, %v", members, m.Key, m.EventTime, m.Due, got.err)
		}
	}
	if parseProducerFrame([]byte(`{"payload":"YQ==","due":"soon"}`)).err == nil {
		t.Error("an unreadable due is accepted")
	}
}

func TestUnreadableEventTimeWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		producer := w.openSocket(w.listen(), "producer/persistent/demo/c8global._system/s?")
		for eventTime, want := range map[string]bool{`"yesterday"`: true, `5`: false, `null`: false} {
			sendText(t, producer, `{"payload":"YQ==","eventTime":`+eventTime+`}`)
			got := receiveJSON(t, producer)
			if _, warned := got.Get("warnings"); warned != want || field(t, got, "result").Str() != "ok" {
				t.Errorf("eventTime %s: %s", eventTime, got)
			}
		}
	})
}
