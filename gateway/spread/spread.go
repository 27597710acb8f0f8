// Package spread does scatter-gather for requests to a geo-partitioned collection. Each partition is a region, such as "eu" or "us", which
// only certain locations (its members) may store. A key begins with its region, so a bulk insert of "eu:ana" and "us:bob" is split into two
// parts, one for each region, and their replies are merged.
//
// Each part is an ordinary HTTP request with the client's credential, so the region checks rights, data residency and consistency. The
// parts share no transaction and no snapshot. A read fails unless all its regions answer. A write reports what each region did.
package spread

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Request holds the fields in which the request to a region can differ from the client's request.
type Request struct {
	Method string
	Path   string // after the fabric's _api; empty for the client's own path
	Query  url.Values
	Body   []byte
	Batch  int // distinguishes the idempotency keys of several writes that one request sends to a region
}

// withParameter returns a copy with a query parameter set, or removed if the text is empty.
func (r Request) withParameter(parameter, text string) Request {
	query := url.Values{}
	maps.Copy(query, r.Query)
	if query.Set(parameter, text); text == "" {
		query.Del(parameter)
	}
	r.Query = query
	return r
}

// Part is a request to one region, and its outcome.
type Part struct {
	Region  string
	Request Request
	Status  int
	Reply   []byte
	Err     error // why there is no reply

	positions []int // of its items in the client's request
}

// failure returns the error of a part, or nil if it succeeded.
func (p *Part) failure() *errcode.Error {
	switch {
	case p.Err != nil:
		e := *errcode.From(p.Err)
		return &e
	case p.Status < http.StatusMultipleChoices:
		return nil
	}
	return p.decodeError(p.Reply)
}

// decodeError reads an error envelope, or a failed item of a bulk reply.
func (p *Part) decodeError(text []byte) *errcode.Error {
	body := struct {
		ErrorCode               errcode.Code
		ErrorMessage, ErrorHelp string
		Index                   int
		InDoubt                 bool
		Region, MovedTo         string
		URLs                    []string
		ID                      string `json:"_id"`
		Key                     string `json:"_key"`
		Rev                     string `json:"_rev"`
		Present                 json.RawMessage
	}{Index: -1}
	if json.Unmarshal(text, &body) != nil || body.ErrorCode == "" {
		return p.malformed()
	}
	e := errcode.Fail(body.ErrorCode, "")
	e.Message, e.Index, e.InDoubt = body.ErrorMessage, body.Index, body.InDoubt
	e.Region, e.URLs, e.MovedTo = body.Region, body.URLs, body.MovedTo
	e.ID, e.Key, e.Rev = body.ID, body.Key, body.Rev
	if len(body.Present) > 0 {
		var err error
		if e.Present, err = value.Parse(body.Present, value.DefaultLimits); err != nil {
			return p.malformed()
		}
	}
	if e.MayHaveWritten() { // the whole request gets its own advice
		return e
	}
	return e.WithHelp(body.ErrorHelp)
}

// malformed returns the error for an unreadable reply. It quotes none of it, because the error is logged, possibly outside the region.
func (p *Part) malformed() *errcode.Error {
	return errcode.Fail(errcode.Internal, "the reply of region %s, with status %d, has an unexpected form", p.Region, p.Status)
}

// elements returns the array that is the reply, or the reply's field "result".
func (p *Part) elements() ([]json.RawMessage, bool) {
	var body struct{ Result []json.RawMessage }
	var into any = &body
	if len(p.Reply) > 0 && p.Reply[0] == '[' {
		into = &body.Result
	}
	err := json.Unmarshal(p.Reply, into)
	return body.Result, err == nil && body.Result != nil
}

// Locator returns the region of an item of a request.
type Locator func(item value.Value) (region string, err error)

// Collection is a geo-partitioned collection, as one request sees it.
type Collection struct {
	Regions []string // all that can hold its rows
	// Send runs the parts concurrently and sets their outcomes.
	Send func(ctx context.Context, parts []Part)
	// Admit fails if a region's policy forbids this location to handle its rows. The region enforces that itself; checking first
	// keeps a request from taking effect in only some regions.
	Admit func(region string) error
}

// AdmitAll fails unless this location may handle the rows of all regions.
func (c *Collection) AdmitAll() error {
	for _, name := range c.Regions {
		if err := c.Admit(name); err != nil {
			return c.withRegionHelp(*errcode.From(err))
		}
	}
	return nil
}

// withRegionHelp replaces the help text of an OutsideRegion error, because a member of one region may be outside another.
func (c *Collection) withRegionHelp(e errcode.Error) error {
	if e.Code != errcode.OutsideRegion {
		return &e
	}
	return e.WithHelp(fmt.Sprintf("The request covers the regions %s. Send it to a member of each, with the header `Selvedge-Region` or the flag `--region`.",
		strings.Join(c.Regions, ", ")))
}

// SendToRegion sends a request to one region, and returns the body of its reply.
func (c *Collection) SendToRegion(ctx context.Context, region string, r Request) ([]byte, error) {
	parts := []Part{{Region: region, Request: r}}
	c.Send(ctx, parts)
	return parts[0].Reply, combinedError(parts)
}

func (c *Collection) broadcast(ctx context.Context, r Request) []Part {
	parts := make([]Part, len(c.Regions))
	for i, name := range c.Regions {
		parts[i] = Part{Region: name, Request: r}
	}
	c.Send(ctx, parts)
	return parts
}

// WriteEverywhere sends a write to all regions.
func (c *Collection) WriteEverywhere(ctx context.Context, r Request) error {
	if err := c.AdmitAll(); err != nil {
		return err
	}
	return combinedError(c.broadcast(ctx, r))
}

// combinedError returns nil if all parts of a write succeeded. Otherwise its error names the regions where the write took effect.
func combinedError(parts []Part) error {
	var done, failed []string
	var failures []*errcode.Error
	for i := range parts {
		p := &parts[i]
		e := p.failure()
		if e == nil {
			done = append(done, p.Region)
			continue
		}
		if e.Index >= 0 && e.Index < len(p.positions) {
			e.Index = p.positions[e.Index]
		}
		failed, failures = append(failed, p.Region), append(failures, e)
	}
	if failures == nil {
		return nil
	}
	e := pickError(failures)
	if done != nil {
		if e.Status == http.StatusMisdirectedRequest || e.Status == http.StatusTooManyRequests { // clients repeat these by themselves
			e = errcode.Fail(errcode.RegionUnreachable, "%s", e.Message)
		}
		e.WithHelp("Only the regions that failed lack the write.")
		e.Message += fmt.Sprintf("; the request failed in %s, and took effect in %s", strings.Join(failed, ", "), strings.Join(done, ", "))
		e.InDoubt, e.RetryAfter = true, 0 // the client must not retry it as if it had had no effect
	}
	return e
}

// pickError chooses the error to report. It prefers one after which the write may have taken effect.
func pickError(failures []*errcode.Error) *errcode.Error {
	i := slices.IndexFunc(failures, func(e *errcode.Error) bool {
		return e.InDoubt || e.Status == http.StatusGatewayTimeout || e.Code == errcode.DeadlineExceeded
	})
	return failures[max(i, 0)]
}

// rows returns the result of a read.
func (p *Part) rows() ([]json.RawMessage, error) {
	if e := p.failure(); e != nil {
		return nil, e
	}
	rows, ok := p.elements()
	if !ok {
		return nil, p.malformed()
	}
	return rows, nil
}

// keyOf returns the key of a row that is a document or a key.
func keyOf(row []byte) string {
	v, _ := value.Parse(row, value.Limits{Bytes: len(row)}) // cannot be malformed: one of our servers has encoded it
	if key, ok := v.Get("_key"); ok {
		return key.Str()
	}
	return v.Str()
}
