package client

import (
	"context"
	"errors"
	"net/http"
)

// BatchedQuery is a query that loops over a collection, and commits its writes in batches.
type BatchedQuery struct {
	// ID names the query in its fabric for ever: the same ID resumes it, and does nothing once it is done.
	ID   string         `json:"id"`
	Text string         `json:"query"`
	Bind map[string]any `json:"bindVars,omitempty"`
	// BatchSize is how many documents of the loop share a commit. Zero leaves it to the server.
	BatchSize     int  `json:"batchSize,omitempty"`
	FailOnWarning bool `json:"failOnWarning,omitempty"`
}

// BatchedProgress is what a batched query has committed since it began.
type BatchedProgress struct {
	State          string         `json:"state"` // running, done or cancelled
	Scanned        int64          `json:"scanned"`
	Total          int64          `json:"total"` // an estimate of Scanned at the end; 0 if unknown
	WritesExecuted int64          `json:"writesExecuted"`
	WritesIgnored  int64          `json:"writesIgnored"`
	Warnings       []QueryWarning `json:"warnings"` // of the latest request
}

// ErrBatchedCancelled is the error of RunBatched for a query that CancelBatched has ended.
var ErrBatchedCancelled = errors.New("the batched query was cancelled")

// RunBatched runs a query to its end, and calls report, unless that is nil, about once a second. After an error or the end of the
// context, the same call resumes the query.
func (c *Client) RunBatched(ctx context.Context, q BatchedQuery, report func(BatchedProgress)) (last BatchedProgress, err error) {
	for {
		p, err := c.sendBatched(ctx, q)
		if err != nil {
			return last, err
		}
		if last = p; report != nil {
			report(p)
		}
		switch p.State {
		case "running":
		case "cancelled":
			return p, ErrBatchedCancelled
		default:
			return p, nil
		}
	}
}

// CancelBatched ends a batched query for good. Its committed batches stay.
func (c *Client) CancelBatched(ctx context.Context, id string) (BatchedProgress, error) {
	return c.sendBatched(ctx, map[string]any{"id": id, "cancel": true})
}

func (c *Client) sendBatched(ctx context.Context, body any) (p BatchedProgress, err error) {
	err = c.do(ctx, &call{method: http.MethodPost, path: "/query/batched", body: body, repeat: repeatSafe}, &p)
	return p, err
}
