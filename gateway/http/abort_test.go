package http_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
)

// An HTTP/1.0 proxy treats an orderly close as the end of the reply, so an aborted reply must reset the connection.
func TestOnlyAnAbortedExportResetsAnHTTP10Connection(t *testing.T) {
	t.Parallel() // in real time, because only a real socket can be reset
	w := newWorld(t)
	address := w.listen()
	export := func(rows int) io.Reader {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		body := fmt.Sprintf(`{"query":"FOR i IN 1..%d RETURN {i, fill: REPEAT('x', 1000)}"}`, rows)
		if _, err := fmt.Fprintf(c, "POST %s/export HTTP/1.0\r\nHost: localhost\r\nAuthorization: apikey %s\r\nContent-Length: %d\r\n\r\n%s", base, rootKey, len(body), body); err != nil {
			t.Fatal(err)
		}
		reply, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || reply.StatusCode != http.StatusOK {
			t.Fatalf("%+v, %v", reply, err)
		}
		return reply.Body
	}
	if whole, err := io.ReadAll(export(500)); err != nil || !bytes.HasSuffix(whole, []byte("}]}")) {
		t.Errorf("a complete reply of %d bytes: %v", len(whole), err)
	}
	part := export(1_000_000) // larger than all socket buffers, so it cannot end before the test reads it
	w.server.CutStreams()     // aborts the running requests
	if n, err := io.Copy(io.Discard, part); err == nil {
		t.Errorf("the aborted reply ended without an error after %d bytes", n)
	}
}
