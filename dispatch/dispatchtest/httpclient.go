package dispatchtest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// HTTP returns the gateway of the REST API. The suite also uses that API to arrange its places.
func HTTP() Gateway {
	return Gateway{Name: "http", Dial: func(_ context.Context, login Login) (Client, error) { return newHTTPClient(login), nil }}
}

type httpClient struct {
	login     Login
	transport http.Transport

	session, cursor, transaction string
}

func newHTTPClient(login Login) *httpClient {
	return &httpClient{login: login, transport: http.Transport{DialContext: testnet.Dial}, session: login.Session}
}

// Session implements Client.
func (c *httpClient) Session() string { return c.session }

// Close implements Client.
func (c *httpClient) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}

// route is the HTTP form of a request.
type route struct {
	method, path, body string
	result             string // the member of the reply that is the result, or wholeReply
}

const wholeReply = "."

func (c *httpClient) routeOf(r Request) route {
	body := r.Argument.String()
	key := "/" + url.PathEscape(cmp.Or(field(r.Argument, "_key").Str(), r.Argument.Str()))
	page := "?limit=" + field(r.Argument, "limit").String()
	if after := field(r.Argument, "after").Str(); after != "" {
		page += "&after=" + url.QueryEscape(after)
	}
	documents, values := "/document/"+r.Collection, "/kv/"+r.Collection
	return map[Command]route{
		Get:            {"GET", documents + key, "", wholeReply},
		Insert:         {"POST", documents, body, wholeReply},
		Update:         {"PATCH", documents + key, body, wholeReply},
		Replace:        {"PUT", documents + key, body, wholeReply},
		Remove:         {"DELETE", documents + key, "", wholeReply},
		GetMany:        {"PUT", documents + "?onlyget=true", body, wholeReply},
		UpdateMany:     {"PATCH", documents, body, wholeReply},
		RemoveMany:     {"DELETE", documents, body, wholeReply},
		Atomic:         {"POST", "/batch/atomic", `{"operations":` + body + `}`, "result"},
		List:           {"GET", "/export/" + r.Collection + page, "", "result"},
		Count:          {"GET", "/collection/" + r.Collection + "/count", "", "count"},
		Truncate:       {"PUT", "/collection/" + r.Collection + "/truncate", "", ""},
		GetValue:       {"GET", values + "/value" + key, "", wholeReply},
		GetValues:      {"POST", values + "/values", body, "result"},
		SetValues:      {"PUT", values + "/value", body, wholeReply},
		RemoveValue:    {"DELETE", values + "/value" + key, "", wholeReply},
		RemoveValues:   {"DELETE", values + "/values", body, wholeReply},
		ListKeys:       {"GET", values + "/keys" + page, "", "result"},
		CountValues:    {"GET", values + "/count", "", "count"},
		TruncateValues: {"PUT", values + "/truncate", "", ""},
		Points:         {"POST", "/timeseries/" + r.Collection, body, "points"},
		Publish:        {"POST", "/streams/" + r.Collection + "/messages", body, "result"},
		Query:          {"POST", "/cursor", body, wholeReply},
		Next:           {"PUT", "/cursor/" + c.cursor, "", wholeReply},
		Close:          {"DELETE", "/cursor/" + c.cursor, "", ""},
		Begin:          {"POST", "/transaction/begin", `{"collections":{"write":` + body + `}}`, ""},
		Commit:         {"PUT", "/transaction/" + c.transaction, "", ""},
		Abort:          {"DELETE", "/transaction/" + c.transaction, "", ""},
	}[r.Command]
}

// Do implements Client.
func (c *httpClient) Do(ctx context.Context, r Request) (value.Value, error) {
	to := c.routeOf(r)
	if r.Command == Commit || r.Command == Abort {
		c.transaction = ""
	}
	reply, err := c.send(ctx, to.method, to.path, to.body, map[string]string{
		region.Header: r.Region, "Idempotency-Key": r.IdempotencyKey, "Selvedge-Deadline": r.Deadline.String(), "X-Gdn-Trxid": c.transaction,
	})
	if err != nil {
		return value.Null(), err
	}
	switch r.Command {
	case Begin:
		c.transaction = field(field(reply, "result"), "id").Str()
	case Query, Next:
		c.cursor = cmp.Or(field(reply, "id").Str(), c.cursor)
		return value.Object().With("result", field(reply, "result")).With("hasMore", field(reply, "hasMore")), nil
	case Publish:
		return value.Int(int64(len(field(reply, to.result).Items()))), nil
	}
	if to.result == wholeReply {
		return reply, nil
	}
	return field(reply, to.result), nil
}

func (c *httpClient) send(ctx context.Context, method, path, body string, headers map[string]string) (value.Value, error) {
	if !strings.HasPrefix(path, "/_open/") {
		path = "/_fabric/" + c.login.Fabric + "/_api" + path
	}
	if c.login.Tenant != "" {
		path = "/_tenant/" + c.login.Tenant + path
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.login.Address+path, strings.NewReader(body))
	if err != nil {
		return value.Null(), err
	}
	request.GetBody = nil // net/http would repeat a request that has an idempotency key
	request.Header.Set("Authorization", "apikey "+c.login.APIKey)
	request.Header.Set("Selvedge-Session", c.session)
	for name, text := range headers {
		if text != "" {
			request.Header.Set(name, text)
		}
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return value.Null(), err
	}
	defer response.Body.Close()
	c.session = cmp.Or(response.Header.Get("Selvedge-Session"), c.session)
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return value.Null(), err
	}
	reply, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return value.Null(), fmt.Errorf("reply %q with status %d: %w", text, response.StatusCode, err)
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return value.Null(), ParseError(reply)
	}
	return reply, nil
}

// ParseError reads those details of an errcode.Error's JSON form that the suite checks.
func ParseError(v value.Value) *errcode.Error {
	e := errcode.Fail(errcode.Code(field(v, "errorCode").Str()), "")
	e.Message, e.Region = field(v, "errorMessage").Str(), field(v, "region").Str()
	e.InDoubt = field(v, "inDoubt").String() == "true"
	if index, ok := field(v, "index").Int64(); ok {
		e.Index = int(index)
	}
	for _, address := range field(v, "urls").Items() {
		e.URLs = append(e.URLs, address.Str())
	}
	return e
}

// field returns a member of an object, or null.
func field(v value.Value, name string) value.Value {
	member, _ := v.Get(name)
	return member
}
