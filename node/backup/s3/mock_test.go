package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/backup"
)

type noNetwork struct{ env.Net }

func (noNetwork) Dial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("the test has no network")
}

// mockStore answers requests without a connection. A nil response is a network error.
type mockStore func(*http.Request) *http.Response

func (m mockStore) RoundTrip(r *http.Request) (*http.Response, error) {
	if response := m(r); response != nil {
		return response, nil
	}
	return nil, errors.New("connection refused")
}

func openMock(t *testing.T, m mockStore) *Bucket {
	b, err := Open("s3://bucket/shop", Config{Endpoint: "http://127.0.0.1", Region: "here", AccessKey: "id", SecretKey: "s"}, noNetwork{})
	if err != nil {
		t.Fatal(err)
	}
	b.transport.RegisterProtocol("http", m)
	return b
}

func reply(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body)), Header: http.Header{"Last-Modified": {"Sat, 01 Jan 2000 00:00:00 GMT"}}}
}

func refusal(status int, code string) *http.Response {
	return reply(status, "<Error><Code>"+code+"</Code></Error>")
}

func TestRetries(t *testing.T) {
	t.Parallel()
	slowDown := func() *http.Response { return refusal(503, "SlowDown") }
	unreachable := func() *http.Response { return nil }
	broken := func() *http.Response {
		r := reply(200, "")
		r.Body = io.NopCloser(io.MultiReader(strings.NewReader("da"), iotest.ErrReader(io.ErrUnexpectedEOF)))
		return r
	}
	for name, c := range map[string]struct {
		fail                      func() *http.Response
		failures, maxRequests     int
		answered, cancel, noRetry bool
		want                      string
	}{
		"throttled":      {fail: slowDown, failures: 80, maxRequests: 81, want: "data<nil>"},
		"broken":         {fail: broken, failures: 80, maxRequests: 81, want: "data<nil>"},
		"outage":         {fail: unreachable, answered: true, failures: 80, maxRequests: 81, want: "data<nil>"},
		"lasting":        {fail: slowDown, failures: 999, maxRequests: 200, want: "has failed for 10m"},
		"cancelled":      {fail: slowDown, cancel: true, failures: 80, maxRequests: maxAttempts, want: "canceled"},
		"shipper":        {fail: slowDown, noRetry: true, failures: 80, maxRequests: maxAttempts, want: "download"},
		"wrong endpoint": {fail: unreachable, failures: 80, maxRequests: maxAttempts, want: "refused"},
		"denied":         {fail: func() *http.Response { return refusal(403, "AccessDenied") }, answered: true, failures: 1, maxRequests: 1, want: "Denied"},
		"missing":        {fail: func() *http.Response { return refusal(404, "NoSuchKey") }, answered: true, failures: 1, maxRequests: 1, want: "not exist"},
		"archived":       {fail: func() *http.Response { return refusal(403, "InvalidObjectState") }, answered: true, failures: 1, maxRequests: 1, want: backup.ErrArchived.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var requests, reports int
			b := openMock(t, func(*http.Request) *http.Response {
				if requests++; requests <= c.failures {
					return c.fail()
				}
				return reply(200, "data")
			})
			if b.answered.Store(c.answered); !c.noRetry {
				b.RetryReads(env.RealClock(), func(error, time.Duration) {
					if reports++; c.cancel {
						cancel()
					}
				})
			}
			data, err := b.Get(ctx, "a")
			if got := fmt.Sprint(string(data), err); !strings.Contains(got, c.want) || requests > c.maxRequests || (reports > 1) != (requests > maxAttempts) {
				t.Errorf("%s: %s, after %d requests and %d reports", name, got, requests, reports)
			}
		})
	}
}

func TestListingContinuesAfterThrottling(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		b := openMock(t, func(r *http.Request) *http.Response {
			if requests++; requests == 1 {
				return reply(200, "<R><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken><Contents><Key>shop/a</Key></Contents></R>")
			}
			if requests < 40 || r.URL.Query().Get("start-after") != "shop/a" {
				return refusal(503, "SlowDown")
			}
			return reply(200, "<R><Contents><Key>shop/b</Key><StorageClass>GLACIER</StorageClass></Contents></R>")
		})
		b.RetryReads(env.RealClock(), func(error, time.Duration) {})
		if got, err := b.List(t.Context(), ""); err != nil || len(got) != 2 || got[0].Archived || !got[1].Archived {
			t.Fatal(got, err)
		}
	})
}

func TestVersioning(t *testing.T) {
	t.Parallel()
	const rule = "<Status>Enabled</Status><Filter><Prefix>shop/</Prefix></Filter><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
	const addRule = `"Prefix":"shop/"`
	for _, c := range []struct{ status, versionID, rule, want string }{
		{}, {status: "denied"}, {"denied", "v1", "", "grant"},
		{"Enabled", "v1", "", addRule}, {"Suspended", "null", "", addRule}, {"Enabled", "v1", rule, ""},
		{"Enabled", "v1", strings.Replace(rule, "shop/", "shop/log/", 1), addRule},
		{"Enabled", "v1", strings.Replace(rule, "Enabled", "Disabled", 1), addRule},
		{"Enabled", "v1", strings.Replace(rule, "<Prefix>shop/</Prefix>", "<ObjectSizeLessThan>9</ObjectSizeLessThan>", 1), addRule},
	} {
		b := openMock(t, func(r *http.Request) *http.Response {
			switch {
			case r.Method == http.MethodPut:
				response := reply(200, "")
				response.Header.Set("X-Amz-Version-Id", c.versionID)
				return response
			case c.status == "denied":
				return refusal(403, "AccessDenied")
			case r.URL.Query().Has("versioning"):
				return reply(200, "<VersioningConfiguration><Status>"+c.status+"</Status></VersioningConfiguration>")
			case c.rule == "":
				return refusal(404, "NoSuchLifecycleConfiguration")
			}
			return reply(200, "<LifecycleConfiguration><Rule>"+c.rule+"</Rule></LifecycleConfiguration>")
		})
		if err := b.Put(t.Context(), "a", []byte("x")); err != nil {
			t.Fatal(err)
		}
		if advice, err := b.CheckVersioning(t.Context()); err != nil || !strings.Contains(advice, c.want) || (advice == "") != (c.want == "") {
			t.Errorf("%+v: %q, %v", c, advice, err)
		}
	}
}

// Presigning builds the URL of a request without sending it.
func TestAddresses(t *testing.T) {
	t.Parallel()
	const amazon, other = "s3.eu-west-1.amazonaws.com", "store.invalid"
	for _, c := range []struct{ host, addressing, dualStack, want string }{
		{amazon, "", "", "//bucket.s3.dualstack.eu-west-1.amazonaws.com/a"},
		{amazon, "auto", "false", "//bucket." + amazon + "/a"},
		{amazon, "path", "true", "//s3.dualstack.eu-west-1.amazonaws.com/bucket/a"},
		{other, "auto", "auto", "//store.invalid/bucket/a"},
		{other, "virtual", "", "//bucket.store.invalid/a"},
		{other, "dns", "", "want auto, path"},
		{other, "", "yes", "want auto, true"},
		{other, "", "true", "applies only"},
		{"127.0.0.1", "virtual", "", "host name"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "false", "contradicts"},
	} {
		b, err := Open("s3://bucket", Config{Endpoint: "https://" + c.host, Region: "eu-west-1", AccessKey: "id", SecretKey: "s", Addressing: c.addressing, DualStack: c.dualStack}, noNetwork{})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(b.client.PresignedGetObject(t.Context(), "bucket", "a", time.Minute, nil))
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestRetriesNeedNoCallback(t *testing.T) {
	t.Parallel()
	var b Bucket
	b.RetryReads(env.RealClock(), nil)
	b.retrier.report(context.DeadlineExceeded, time.Minute)
}
