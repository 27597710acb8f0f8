package http_test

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
