package reshard

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestMain(m *testing.M) { testnet.Main(m) }

// location is one location of a planet, as one test uses it.
type location struct {
	*testplanet.Planet
	machine string
	key     string
	// intercept, unless nil, sees each request of a client as "METHOD PATH BODY". A result other than "" is the body of a 410.
	intercept func(request string) string
}

// firstOf returns the first location of a planet, once all have joined.
func firstOf(p *testplanet.Planet) location {
	p.Settle("_system")
	return location{Planet: p, machine: p.Find("")[0].Name, key: testplanet.Key}
}

// runAll gives each case a location of its own, which has two shards.
func runAll(t *testing.T, cases map[string]func(location)) {
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				l := firstOf(testplanet.New(t, "fra"))
				l.send(`POST /collection {"name":"first","placement":{"shardBy":"_key","shards":2}}`)
				run(l)
			})
		})
	}
}

func (l location) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.intercept != nil {
		var body []byte
		if r = r.Clone(r.Context()); r.Body != nil {
			body, _ = io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		_, path, _ := strings.Cut(r.URL.RequestURI(), "/_api")
		if reply := l.intercept(r.Method + " " + path + " " + string(body)); reply != "" {
			return &http.Response{StatusCode: http.StatusGone, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(reply)), Request: r}, nil
		}
	}
	return http.DefaultTransport.RoundTrip(r)
}

// before returns a location whose clients call do before their first request that contains text.
func (l location) before(text string, do func()) location {
	l.intercept = func(request string) string {
		if strings.Contains(request, text) && do != nil {
			do()
			do = nil
		}
		return ""
	}
	return l
}

func (l location) client() *client.Client {
	c, err := client.New(client.Config{URL: l.URL(l.machine), APIKey: l.key, HTTP: &http.Client{Transport: l}})
	l.Must(err)
	return c
}

// try sends "METHOD PATH BODY", and returns the reply.
func (l location) try(line string) string {
	l.Helper()
	parts := append(strings.SplitN(line, " ", 3), "")
	request, err := http.NewRequestWithContext(l.Context(), parts[0], l.URL(l.machine)+"/_api"+parts[1], strings.NewReader(parts[2]))
	l.Must(err)
	request.Header.Set("Authorization", "apikey "+l.key)
	response, err := http.DefaultClient.Do(request)
	l.Must(err)
	reply, err := io.ReadAll(response.Body)
	l.Must(err)
	l.Must(response.Body.Close())
	return string(reply)
}

func (l location) send(lines ...string) {
	l.Helper()
	for _, line := range lines {
		if reply := l.try(line); strings.Contains(reply, `"error":true`) {
			l.Fatalf("%.200s: %.400s", line, reply)
		}
	}
}

func (l location) expect(line, want string) {
	l.Helper()
	if reply := l.try(line); !strings.Contains(reply, want) {
		l.Errorf("%s: %.600s, want %s", line, reply, want)
	}
}

func (l location) await(line, want string) {
	l.Helper()
	l.Eventually(func() error {
		if reply := l.try(line); !strings.Contains(reply, want) {
			return fmt.Errorf("%s: %.600s, want %s", line, reply, want)
		}
		return nil
	})
}

func options(source, field string) Options {
	return Options{Source: source, Target: source + "2", ShardBy: field, Shards: 2, Progress: io.Discard}
}

func (l location) start(o Options) {
	l.Helper()
	_, err := Copy(l.Context(), l.client(), o)
	l.Must(err)
}

func (l location) refused(o Options, want string) {
	l.Helper()
	o.Finish = true
	if _, err := Copy(l.Context(), l.client(), o); err == nil || !strings.Contains(err.Error(), want) {
		l.Errorf("copy of %s: %v, want %s", o.Source, err, want)
	}
}

// finish also compares the rows and definitions, without the code of the package.
func (l location) finish(o Options) {
	l.Helper()
	o.Finish = true
	result, err := Copy(l.Context(), l.client(), o)
	l.Must(err)
	if from, to := l.dump(o.Source), l.dump(o.Target); !slices.Equal(from, to) || !result.Finished || result.Rows != int64(len(from)-1) {
		l.Fatalf("%+v\nsource %.900s\ntarget %.900s", result, fmt.Sprint(from), fmt.Sprint(to))
	}
	l.expect("GET /collection/"+o.Source, `"readOnly":true`)
}

func (l location) dump(name string) []string {
	d, err := l.client().Definition(l.Context(), name)
	l.Must(err)
	d.Name = ""
	delete(d.Properties, "placement")
	text, err := json.Marshal(d)
	l.Must(err)
	lines, shard := []string{" " + string(text)}, regexp.MustCompile(`"_key":"s\d+of\d+:`)
	l.Must(l.client().ExportEach(l.Context(), name, func(document json.RawMessage) error {
		for _, file := range client.FilesOf(document) {
			document = []byte(strings.Replace(string(document), file.ID, "", 1))
		}
		lines = append(lines, shard.ReplaceAllString(string(document), `"_key":"`))
		return nil
	}))
	slices.Sort(lines)
	return lines
}
