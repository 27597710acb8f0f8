package client

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
)

// An older server ignores the keys of these calls, so only the caller may repeat them.
func TestQueriesAndGraphWritesCarryKeysAndAreSentOnce(t *testing.T) {
	t.Parallel()
	for path, send := range map[string]func(*Client) (any, error){
		"/cursor": func(c *Client) (any, error) {
			return c.Query(t.Context(), Query{Text: "INSERT {} INTO c", IdempotencyKey: "k"})
		},
		"/restql/execute/w": func(c *Client) (any, error) { return c.RunWorkerOnce(t.Context(), "w", nil, 0, "k") },
		"/graph/g/edge/e": func(c *Client) (any, error) {
			return c.GraphEdges("g", "e").Insert(t.Context(), struct{}{}, WriteOptions{IdempotencyKey: "k"})
		},
		"/graph/g/vertex/v/1": func(c *Client) (any, error) {
			return c.GraphVertices("g", "v").Remove(t.Context(), "1", WriteOptions{IdempotencyKey: "k"})
		},
	} {
		var attempts atomic.Int32
		c, _ := serve(t, Config{Retries: 3}, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Idempotency-Key") != "k" || r.URL.Path != "/_fabric/_system/_api"+path {
				t.Errorf("%s: %s %v", path, r.URL, r.Header)
			}
			switch attempts.Add(1) {
			case 1:
				answer(w, 504, `{"error":true,"code":504,"errorNum":30004,"errorMessage":"late","repeatable":true}`)
			case 2:
				hangUp(w)
			default:
				answer(w, 201, `{"edge":{"_key":"1"},"new":{}}`)
			}
		})
		_, err := send(c)
		if e, ok := errors.AsType[*Error](err); !ok || !e.Repeatable {
			t.Errorf("%s: %v", path, err)
		}
		if _, err := send(c); err == nil || attempts.Load() != 2 {
			t.Errorf("%s: %d attempts, %v", path, attempts.Load(), err)
		}
		result, err := send(c)
		if meta, ok := result.(Meta); err != nil || ok && (meta.Key != "1" || string(meta.New) != "{}") {
			t.Errorf("%s: %v, %v", path, result, err)
		}
	}
}
