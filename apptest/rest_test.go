package apptest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// restClient sends plain HTTP requests to one location. Unlike the Go client it keeps no session and never retries, so a test
// sees each reply of the server.
type restClient struct {
	port    int
	prefix  string   // path prefix that selects a fabric other than _system
	headers []string // alternating names and values
}

// restTransport keeps enough idle connections for tests that send hundreds of requests at once. Some are dialled and never used.
// The server closes those after ten seconds, which could race with a new request, so the transport closes them first.
var restTransport = &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: 5 * time.Second}

// with returns a client that also sends the given headers.
func (c restClient) with(headers ...string) restClient {
	c.headers = append(c.headers[:len(c.headers):len(c.headers)], headers...)
	return c
}

func (c restClient) withoutHeaders() restClient {
	c.headers = nil
	return c
}

// restReply is a response. Status 0 means that none arrived, and body then has the error.
type restReply struct {
	status int
	header http.Header
	body   string
}

func (r restReply) String() string { return fmt.Sprintf("%d %s", r.status, strings.TrimSpace(r.body)) }

func (r restReply) ok() bool { return r.status/100 == 2 }

// decode fills out from the body. Callers check the members that they need, so a body of another shape is no error here.
func (r restReply) decode(out any) { _ = json.Unmarshal([]byte(r.body), out) }

// send makes a request below /_api. A body that is a string goes as it is, any other as JSON.
func (c restClient) send(method, path string, body any) restReply {
	text, raw := body.(string)
	if !raw && body != nil {
		text = jsonText(body)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, url(c.port)+c.prefix+"/_api"+path, strings.NewReader(text))
	if err != nil {
		return restReply{body: err.Error()}
	}
	request.Header.Set("Authorization", "apikey "+apiKey)
	for i := 0; i < len(c.headers); i += 2 {
		request.Header.Set(c.headers[i], c.headers[i+1])
	}
	response, err := restTransport.RoundTrip(request)
	if err != nil {
		return restReply{body: err.Error()}
	}
	defer func() { _ = response.Body.Close() }()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return restReply{body: err.Error()}
	}
	return restReply{response.StatusCode, response.Header, string(answer)}
}

// object is a JSON object.
type object = map[string]any

func jsonText(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// eventually polls a condition and reports whether it held before the timeout. Unlike until it does not fail the test, so any goroutine may call it.
func eventually(holds func() bool) bool {
	for began := time.Now(); !holds(); pauseAfter(began) {
		if time.Since(began) > patience {
			return false
		}
	}
	return true
}
