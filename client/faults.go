package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Handler identifies a function or pipeline, for the calls about its dead letters (faults) and outgoing HTTP requests. Creating
// a Handler does not check that it exists.
type Handler struct {
	Client   *Client
	Name     string
	Pipeline bool // false for a function
}

func (h Handler) path(rest string) string {
	if h.Pipeline {
		return "/pipelines/" + url.PathEscape(h.Name) + rest
	}
	return functionPath(h.Name, rest)
}

// FaultRetry counts the outcomes of RetryFaults. A fault is the stored record of an event or an outgoing request that failed.
type FaultRetry struct {
	Retried int `json:"retried"` // the function has handled the event, or the request is queued again
	Failed  int `json:"failed"`  // the function has failed again, and there is a new fault
	Skipped int `json:"skipped"` // the fault is too old, or cannot be retried
	// Unmarked counts the skipped faults that lack the server's fault tag, because a client or an older server wrote them.
	Unmarked int `json:"unmarked,omitempty"`
}

// RetryFaults retries, once each, the existing faults that no location has retried yet. After an error it returns the counts so
// far, and another call resumes. Faults older than since are skipped permanently; the zero time skips none.
func (h Handler) RetryFaults(ctx context.Context, since time.Time) (total FaultRetry, err error) {
	body := map[string]any{}
	if !since.IsZero() {
		body["since"] = since.UTC().Format(time.RFC3339Nano)
	}
	for {
		var answer struct {
			Result struct {
				FaultRetry
				Until string `json:"until"`
			} `json:"result"`
		}
		if err := h.Client.do(ctx, &call{method: http.MethodPost, path: h.path("/faults/retry"), body: body}, &answer); err != nil {
			return total, err
		}
		got := answer.Result
		total = FaultRetry{total.Retried + got.Retried, total.Failed + got.Failed, total.Skipped + got.Skipped, total.Unmarked + got.Unmarked}
		if got.Until == "" {
			return total, nil
		}
		body["until"] = got.Until
	}
}

// RequestDelivery is one attempt to send an HTTP request.
type RequestDelivery struct {
	At      string `json:"at"` // ISO 8601, in UTC
	ID      string `json:"id"` // the same for all attempts of a request
	Attempt int    `json:"attempt"`
	Method  string `json:"method"`
	Server  string `json:"server"` // the scheme and the host
	Ms      int64  `json:"ms"`
	Status  int    `json:"status,omitempty"` // 0 without an answer
	Error   string `json:"error,omitempty"`
}

// Deliveries returns the latest attempts of this location to send the handler's requests, the newest first.
func (h Handler) Deliveries(ctx context.Context) ([]RequestDelivery, error) {
	var answer struct {
		Result []RequestDelivery `json:"result"`
	}
	err := h.Client.do(ctx, &call{method: http.MethodGet, path: h.path("/deliveries"), repeat: repeatSafe}, &answer)
	return answer.Result, err
}
