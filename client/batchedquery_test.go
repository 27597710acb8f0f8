package client

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRunBatchedRepeatsUntilTheEnd(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	c, _ := serve(t, Config{Retries: 3}, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.TrimSpace(string(body)) != `{"id":"a","query":"q"}` {
			t.Errorf("the body is %s", body)
		}
		switch requests.Add(1) {
		case 1:
			answer(w, 200, `{"state":"running","scanned":1}`)
		case 2:
			hangUp(w)
		case 3:
			answer(w, 200, `{"state":"done","scanned":3}`)
		default:
			answer(w, 200, `{"state":"cancelled"}`)
		}
	})
	q, reports := BatchedQuery{ID: "a", Text: "q"}, 0
	if p, err := c.RunBatched(t.Context(), q, func(BatchedProgress) { reports++ }); err != nil || p.Scanned != 3 || reports != 2 {
		t.Errorf("%+v after %d reports: %v", p, reports, err)
	}
	if _, err := c.RunBatched(t.Context(), q, nil); !errors.Is(err, ErrBatchedCancelled) {
		t.Errorf("a cancelled query gives %v", err)
	}
}
