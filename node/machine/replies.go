package machine

import (
	"bufio"
	"encoding/json"
	"net"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/errcode"
	gateway "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/feature"
)

func (c *clientRouter) writeInDoubt(w http.ResponseWriter, hr *http.Request) {
	e := errcode.Fail(errcode.ShuttingDown, "the machine that ran the fabric has gone, and the outcome of the request is unknown")
	e.InDoubt = true
	writeError(w, e.WithAdvice(gateway.RetryAdvice(hr, c.peers.anyBelow(feature.KeyedWrites))))
}

// fence fails once another machine may have taken over.
type fence interface{ Err() error }

// fencedReply discards a reply that begins after another machine has taken over. The store then fails all reads, which
// could show as any error or as missing data.
type fencedReply struct {
	http.ResponseWriter
	fence fence
	begun bool
	err   error

	// forwardRequest is set if the gateway has written no reply, and wants this request forwarded to machine.
	forwardRequest *http.Request
	machine        string
}

// WriteHeader implements http.ResponseWriter.
func (w *fencedReply) WriteHeader(status int) {
	if w.begun {
		return
	}
	if w.begun, w.err = true, w.fence.Err(); w.err == nil {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *fencedReply) Write(data []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return 0, w.err
	}
	return w.ResponseWriter.Write(data)
}

// FlushError serves http.ResponseController. Flushing a discarded reply would send the status 200.
func (w *fencedReply) FlushError() error {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return w.err
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker.
func (w *fencedReply) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.err != nil {
		return nil, nil, w.err
	}
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// Unwrap serves http.ResponseController.
func (w *fencedReply) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func writeError(w http.ResponseWriter, e *errcode.Error) {
	if e.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(e.RetryAfter))
	}
	writeJSON(w, e.Status, e.AppendJSON(nil))
}

func writeHealth(w http.ResponseWriter, healthy bool, reason string) {
	status := http.StatusServiceUnavailable
	if healthy {
		status = http.StatusOK
	}
	body, _ := json.Marshal(map[string]any{"live": true, "ready": false, "reasons": []string{reason}, "readOnly": ""}) // these types cannot fail
	writeJSON(w, status, body)
}

func writeJSON(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the client has disconnected
}
