package http

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/spread"
)

// A "placed" collection is partitioned into regions, such as "eu" and "us", each stored only at the locations that may hold its rows.
// The fabric that the client addresses (the parent) defines the collection. So a count must ask the regions and add up their replies,
// and a bulk insert must send each document to its region.

// spreadHandlers maps operation ids to such scatter-gather handlers. They replace the ordinary handler if the request names no region.
var spreadHandlers = map[string]func(*request) error{}

// maxConcurrentParts bounds the regions that one request uses at a time.
const maxConcurrentParts = 32

// spreadRequest is a request about a placed collection. It is split into one part per region.
type spreadRequest struct {
	q        *request
	rows     *api.PlacedRows
	regions  spread.Collection
	template spread.Request // the client's request without its body
}

// newSpreadRequest prepares to split a request over regions. It returns nil if the request runs wholly in the parent fabric or in one region.
func (r regionRelay) newSpreadRequest(q *request) (*spreadRequest, error) {
	if !q.api.Splits() {
		return nil, nil
	}
	rows := r.scopes.Placed(&q.call, q.api.Target.Collection) // nil unless the collection's rows are stored in regions
	if rows == nil {
		return nil, nil
	}
	rows.DelegateWaitsToRegions() // each part waits for consistency and durability in its own region
	s := &spreadRequest{q: q, rows: rows, template: spread.Request{Method: q.hr.Method, Query: q.hr.URL.Query()}}
	if s.template.Method == http.MethodHead {
		s.template.Method = http.MethodGet
	}
	names, err := rows.Regions()
	s.regions = spread.Collection{Regions: names, Send: s.send, Admit: rows.Admit}
	return s, err
}

func spreadHandler(handle func(*spreadRequest) error) func(*request) error {
	return func(q *request) error {
		s, err := q.server.regions.newSpreadRequest(q)
		if err != nil {
			return err
		}
		if s == nil {
			return q.operation.handle(q) // the collection has just been dropped
		}
		if err := s.passGroup(); err != nil {
			return err
		}
		return handle(s)
	}
}

// send runs each part in its region, and frees the request's processor slot meanwhile (api.WaitForClient). The replies are held
// in memory, so the parts of a read share one size limit.
func (s *spreadRequest) send(ctx context.Context, parts []spread.Part) {
	q := s.q
	maxBytes := 2 * q.server.service.Limits().BodyBytes
	var received atomic.Int64
	api.WaitForClient(ctx, &q.call, func() {
		var running sync.WaitGroup
		slots := make(chan struct{}, maxConcurrentParts)
		for i := range parts {
			p := &parts[i]
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				switch reply, err := q.server.regions.sendPart(ctx, q, p.Region, s.encode(&p.Request)); {
				case err != nil:
					p.Err = err
				case q.operation.ReadOnly() && received.Add(int64(len(reply.Body))) > maxBytes:
					p.Err = api.Fail(api.ResourceLimit, "the documents have more than %d bytes: ask for fewer at once", maxBytes)
				default:
					p.Status, p.Reply = reply.Status, reply.Body
				}
			})
		}
		running.Wait()
	})
}

// encode gives a part the headers of the client's request.
func (s *spreadRequest) encode(r *spread.Request) *peer.Request {
	q := s.q
	path, header := q.hr.URL.EscapedPath(), q.hr.Header.Clone()
	if r.Path != "" { // a batch of an import
		path = "/_tenant/" + url.PathEscape(q.call.Tenant) + "/_fabric/" + url.PathEscape(q.call.FabricName) + "/_api" + r.Path
		if header.Get("Selvedge-Deadline") == "" {
			header.Set("Selvedge-Deadline", importBatchTimeout.String())
		}
	}
	if key := header.Get("Idempotency-Key"); key != "" && r.Batch > 0 {
		header.Set("Idempotency-Key", fmt.Sprintf("%x-%d", sha256.Sum256([]byte(key)), r.Batch))
	}
	return &peer.Request{Method: r.Method, Target: path + "?" + r.Query.Encode(), Host: q.hr.Host, Remote: q.hr.RemoteAddr,
		Header: header, Body: r.Body, ReadOnly: q.isReadMethod() || q.operation.ReadOnly()}
}

// checkItemCount applies the limit of a bulk request to all parts together.
func checkItemCount(items, limit int) error {
	if items > limit {
		return api.Fail(api.BadParameter, "%d items: at most %d in one call", items, limit)
	}
	return nil
}
