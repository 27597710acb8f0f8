package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// When a message of a key-shared subscription fails, later messages with the same key are released instead of acknowledged.
func TestConsumersKeepTheOrderOfKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, failure, want string }{
		{"key-shared", "handler", "done [1 4] failed [2] released [3]"},
		{"key-shared", "handler of a transaction", "done [1 4] failed [2] released [3]"},
		{"key-shared", "transaction", "done [1 4] failed [2] released [3]"},
		{"shared", "handler", "done [1 3 4] failed [2] released []"},
	} {
		var done, failed, released []string
		pulls := 0
		client, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			var request struct {
				IDs, Failed, Released []string
				Operations            []Operation
			}
			switch _ = json.Unmarshal(body, &request); { // a pull has no body
			case strings.HasSuffix(r.URL.Path, "/pull") && pulls > 0:
				answer(w, 404, `{"error":true,"code":404,"errorNum":30061,"errorMessage":"gone"}`)
			case strings.HasSuffix(r.URL.Path, "/pull"):
				pulls++
				answer(w, 200, `{"lease":"7","type":"`+c.kind+`","result":[{"id":"1","key":"a"},{"id":"2","key":"a"},{"id":"3","key":"a"},{"id":"4","key":"b"}]}`)
			case strings.HasSuffix(r.URL.Path, "/ack"):
				done, failed, released = append(done, request.IDs...), request.Failed, request.Released
				answer(w, 200, `{}`)
			case strings.Contains(string(body), `"key":"2"`):
				answer(w, 409, `{"error":true,"code":409,"errorNum":1210,"errorMessage":"taken"}`)
			default:
				done = append(done, request.Operations[len(request.Operations)-1].IDs...)
				answer(w, 202, `{"result":[]}`)
			}
		})
		handle := func(m StreamMessage) error {
			if m.ID == "2" && c.failure != "transaction" {
				return errors.New("not this one")
			}
			return nil
		}
		var err error
		if c.failure == "handler" {
			err = client.Stream("s").Consume(t.Context(), "work", handle)
		} else {
			err = client.Stream("s").ConsumeOnce(t.Context(), "work", func(m StreamMessage) ([]Operation, error) {
				return []Operation{{Op: "insert", Collection: "c", Key: m.ID}}, handle(m)
			})
		}
		if got := fmt.Sprint("done ", done, " failed ", failed, " released ", released); got != c.want || NumOf(err) != 30061 {
			t.Errorf("%+v: %s, ended with %v", c, got, err)
		}
	}
}
