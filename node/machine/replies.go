package machine

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/store/replicated"
)

func writeInDoubt(w http.ResponseWriter) {
	e := errcode.Fail(errcode.ShuttingDown, "the machine that owned the location has gone, and the outcome of the request is unknown")
	e.InDoubt = true
	writeError(w, e.WithHelp("Repeat the request; a write with the same `Idempotency-Key`."))
}

// fencedReply replaces a reply that begins after its owner has ended. The store then fails all reads, which
// could show as any error or as missing data.
type fencedReply struct {
	http.ResponseWriter
	owner *replicated.Owner
	begun bool
	err   error
}

// WriteHeader implements http.ResponseWriter.
func (w *fencedReply) WriteHeader(status int) {
	if w.begun {
		return
	}
	if w.begun, w.err = true, w.owner.Err(); w.err != nil {
		clear(w.Header())
		writeInDoubt(w.ResponseWriter)
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *fencedReply) Write(data []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return 0, w.err
	}
	return w.ResponseWriter.Write(data)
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
	_, _ = w.Write(body) // the client has gone
}
