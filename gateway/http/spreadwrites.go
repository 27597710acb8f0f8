package http

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/spread"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be partitioned into regions: separate databases for rows that only certain locations may store. One bulk write
// may then hold rows for both eu and us. The handlers in this file split ("spread") such a request, send each region its share, and
// merge the replies. No transaction spans regions, so an all-or-nothing write must stay within one.

// locator returns a function that finds the region of an item.
func (s *spreadRequest) locator(op api.Op) spread.Locator {
	return func(item value.Value) (string, error) { return s.rows.RegionOfItem(op, item) }
}

// readArray reads a body that is an array.
func (s *spreadRequest) readArray(limit int) ([]value.Value, error) {
	body, err := s.q.json()
	if err != nil {
		return nil, err
	}
	if body.Kind() != value.KindArray {
		return nil, api.Fail(api.BadParameter, "the body is %s, want an array", body.Kind())
	}
	return body.Items(), checkItemCount(body.Len(), limit)
}

func (s *spreadRequest) writeDocuments(op api.Op) error {
	q := s.q
	o, err := q.writeOptions(op)
	if err = cmp.Or(err, q.unconditional()); err != nil { // bulk writes refuse If-Match and If-None-Match
		return err
	}
	items, err := s.readArray(q.server.service.Limits().Items)
	if err != nil {
		return err
	}
	write := s.regions.WriteEach
	if q.query.get("transaction") == "all" {
		write = s.regions.WriteAtomically
	}
	done, err := write(q.ctx, s.template, items, s.locator(op)) // template is the client's request without its body
	if err != nil {
		return err
	}
	return s.sendItems(written(op, o.Sync), done, o.Silent) // written chooses the HTTP status
}

// sendItems replies with the per-item results of the regions, like request.items. With silent it lists only the failures.
func (s *spreadRequest) sendItems(status int, done []spread.Item, silent bool) error {
	q := s.q
	var nums []int
	for _, item := range done {
		if item.Err != nil {
			nums = append(nums, item.Err.Num)
		}
	}
	if q.errorCodes(nums); silent && nums == nil {
		return q.plain(status, value.Object())
	}
	if silent {
		done = slices.DeleteFunc(done, func(item spread.Item) bool { return item.Err == nil })
	}
	q.out = spread.AppendItems(q.out[:0], done)
	return q.send(status, q.out)
}

func (s *spreadRequest) setValues() error    { return s.writeValues(api.OpInsert) }
func (s *spreadRequest) removeValues() error { return s.writeValues(api.OpRemove) }

// writeValues sets or removes entries of a key-value collection.
func (s *spreadRequest) writeValues(op api.Op) error {
	q := s.q
	sync, err := q.sync()
	if err = cmp.Or(err, s.rows.CheckKeyValues()); err != nil {
		return err
	}
	items, err := q.list()
	if op == api.OpRemove {
		items = keysToRemove(items)
	}
	if err = cmp.Or(err, checkItemCount(len(items), q.server.service.Limits().Items)); err != nil {
		return err
	}
	done, err := s.regions.WriteEach(q.ctx, s.template, items, s.locator(op))
	if err != nil {
		return err
	}
	outcomes := make([]api.Item, len(done))
	for i := range done {
		outcomes[i].Err = done[i].Err
	}
	if e := allFailed(outcomes); e != nil && e.Code != api.KeyNotFound {
		return q.refusedItems(e, outcomes)
	}
	return s.sendItems(written(op, sync), done, false)
}

// insertPoints writes time-series points, and replies with their total and the highest revision.
func (s *spreadRequest) insertPoints() error {
	q := s.q
	sync, err := q.sync()
	if err != nil {
		return err
	}
	series, err := q.list()
	if err != nil {
		return err
	}
	parts, err := s.regions.WriteByRegion(q.ctx, s.template, series, s.locator(api.OpInsert))
	if err != nil {
		return err
	}
	points, newest := int64(0), ""
	for i := range parts {
		var reply struct {
			Points int64
			Rev    string `json:"_rev"`
		}
		if err := json.Unmarshal(parts[i].Reply, &reply); err != nil {
			return err
		}
		points, newest = points+reply.Points, max(newest, reply.Rev)
	}
	return q.ok(written(api.OpInsert, sync), member("points", value.Int(points)), str("_rev", newest))
}

func (s *spreadRequest) publishMessage() error {
	q, r := s.q, s.template
	key := q.query.get("key")
	name, err := s.rows.RegionOfMessage(key)
	if err != nil {
		return err
	}
	r.Query.Set("key", key) // set again, because net/url drops a parameter that contains a semicolon
	if _, err = q.read(); err != nil {
		return err
	}
	r.Body = q.body
	reply, err := s.regions.SendToRegion(q.ctx, name, r)
	if err != nil {
		return err
	}
	return q.send(http.StatusAccepted, reply)
}

func (s *spreadRequest) publishMessages() error {
	q := s.q
	messages, err := s.readArray(q.server.service.Limits().Streams.Messages)
	if err != nil {
		return err
	}
	if len(messages) == 0 {
		return q.publishMessages() // the ordinary handler refuses an empty array
	}
	parts, err := s.regions.WriteByRegion(q.ctx, s.template, messages, func(item value.Value) (string, error) {
		m, err := publication(item)
		if err != nil {
			return "", err
		}
		return s.rows.RegionOfMessage(m.Key)
	})
	if err != nil {
		return err
	}
	ids, err := spread.InOrder(parts)
	if err != nil {
		return err
	}
	return q.result(http.StatusAccepted, value.Lazy(spread.AppendItems(nil, ids)))
}

// importWriter returns the function that writes the batches of a file import to their regions, or nil if the import is not split.
func (r regionRelay) importWriter(q *request) api.ImportWriter {
	s, err := r.newSpreadRequest(q)
	if err != nil {
		return func(context.Context, *api.ImportRequest, []value.Value) ([]api.Item, error) { return nil, err }
	}
	if s != nil {
		return s.importBatch
	}
	return nil
}

// importBatch writes one batch of an import to its regions. r.Batch counts the earlier batches, and r.Complete means all or nothing.
func (s *spreadRequest) importBatch(ctx context.Context, r *api.ImportRequest, documents []value.Value) ([]api.Item, error) {
	name := url.PathEscape(r.Collection)
	if r.Overwrite {
		if err := s.regions.WriteEverywhere(ctx, spread.Request{Method: http.MethodPut, Path: "/collection/" + name + "/truncate"}); err != nil {
			return nil, err
		}
	}
	insert, write := spread.Request{Method: http.MethodPost, Path: "/document/" + name, Query: url.Values{}, Batch: r.Batch}, s.regions.WriteEach
	// With overwriteMode=ignore, only the reply of transaction=all distinguishes a skipped row from a new one.
	if r.OnDuplicate == "update" || r.OnDuplicate == "replace" || r.OnDuplicate == "ignore" && r.Complete {
		insert.Query.Set("overwriteMode", r.OnDuplicate)
	}
	if r.Complete {
		insert.Query.Set("transaction", "all")
		write = s.regions.WriteAtomically
	}
	done, err := write(ctx, insert, documents, s.locator(api.OpInsert))
	if err != nil && r.Batch > 0 && api.AsError(err).Code == api.OutsideRegion {
		// Fail the rows, not the request: a client would retry that at another location, and repeat the earlier batches.
		return slices.Repeat([]api.Item{{Err: api.AsError(err)}}, len(documents)), nil
	}
	items := make([]api.Item, len(done))
	for i, item := range done {
		var reply struct {
			OldRev  string `json:"_oldRev"`
			Ignored bool   `json:"ignored"`
		}
		if item.Err == nil {
			err = cmp.Or(err, json.Unmarshal(item.Text, &reply))
			items[i].Reply = api.WriteReply{OldRev: reply.OldRev, Created: reply.OldRev == "" && !reply.Ignored}
		} else if r.OnDuplicate != "ignore" || item.Err.Code != api.DuplicateKey {
			items[i].Err = item.Err
		}
	}
	return items, err
}

// checkDiskAllowed returns an error if this location may not store the request's rows, even in a temporary file.
func (r regionRelay) checkDiskAllowed(q *request) error {
	if s, err := r.newSpreadRequest(q); err != nil || s == nil || s.rows.MayStore() {
		return err
	}
	return api.Fail(api.WrongScope, "this file needs a temporary copy on disk, and this location is outside a region of the collection").
		WithHelp("Use JSON Lines, or the commands `selvedge import` and `selvedge export`, or name one region in the header `Selvedge-Region`.")
}
