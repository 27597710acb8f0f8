package testplanet

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/value"
)

// URL returns where a machine serves clients.
func (p *Planet) URL(machine string) string { return "http://" + p.Find(machine)[0].Config.HTTP.Listen }

// Client returns a client that retries nothing, and sends no session token that could hide a stale read.
func (p *Planet) Client(machine, fabric string) *client.Client {
	c, err := client.New(client.Config{URL: p.URL(machine), APIKey: Key, Fabric: fabric, Retries: -1, Sessionless: true})
	p.Must(err)
	p.Cleanup(c.CloseIdle)
	return c
}

// Try sends "METHOD PATH BODY" to a machine as root, with headers such as "Name: value". The fabric of another tenant is TENANT/NAME.
// A status from 300 on is an error with the reply in its text.
func (p *Planet) Try(machine, fabric, request string, headers ...string) (value.Value, error) {
	body, _, err := p.Exchange(machine, fabric, request, headers...)
	return body, err
}

// Exchange is Try, and also returns the headers of the reply.
func (p *Planet) Exchange(machine, fabric, request string, headers ...string) (value.Value, http.Header, error) {
	words := append(strings.SplitN(request, " ", 3), "")
	path := "/_fabric/" + fabric
	if owner, name, found := strings.Cut(fabric, "/"); found {
		path = "/_tenant/" + owner + "/_fabric/" + name
	}
	hr, err := http.NewRequestWithContext(p.Context(), words[0], p.URL(machine)+path+"/_api"+words[1], strings.NewReader(words[2]))
	if err != nil {
		return value.Null(), nil, err
	}
	for _, header := range append([]string{"Authorization: apikey " + Key, "Selvedge-Deadline: 30s"}, headers...) {
		name, text, _ := strings.Cut(header, ": ")
		hr.Header.Set(name, text)
	}
	reply, err := http.DefaultClient.Do(hr)
	if err != nil {
		return value.Null(), nil, err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode >= 300 {
		err = &StatusError{reply.StatusCode, fmt.Sprintf("%.200s at %s: %d %s", request, machine, reply.StatusCode, body)}
	}
	parsed, _ := value.Parse(body, value.Limits{Bytes: len(body)})
	return parsed, reply.Header, err
}

// Call is Try, and fails the test on an error.
func (p *Planet) Call(machine, fabric, request string, headers ...string) value.Value {
	p.Helper()
	reply, err := p.Try(machine, fabric, request, headers...)
	p.Must(err)
	return reply
}

// Query returns the rows of a query as JSON.
func (p *Planet) Query(machine, fabric, text string) string {
	p.Helper()
	rows, _ := p.Call(machine, fabric, fmt.Sprintf(`POST /cursor {"query": %q}`, text)).Get("result")
	return string(value.AppendJSON(nil, rows))
}
