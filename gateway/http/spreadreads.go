package http

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/gateway/spread"
	"github.com/selvedge-db/selvedge/rowfile"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be partitioned so that, say, European customers are stored only at EU locations and American ones only in the US.
// Each partition is in a separate database, called a region. The handlers in this file scatter a read over the regions, and merge the
// replies. s.rows describes the collection, and s.regions sends the requests. Most are built from s.template, the client's request
// without its body.

// locateKey returns the region that stores a key.
func (s *spreadRequest) locateKey(key value.Value) (string, error) {
	return s.rows.RegionOfKey(key.Str())
}

func (s *spreadRequest) readDocuments() error {
	q := s.q
	body, err := q.json()
	if err != nil {
		return err
	}
	keys, err := keysToRead(body, s.rows.Name)
	if err = cmp.Or(err, q.refuseReadRevisions(body), checkItemCount(len(keys), q.server.service.Limits().Items)); err != nil {
		return err
	}
	docs, err := s.regions.ReadEach(q.ctx, s.template, textArray(keys).Items(), s.locateKey)
	if err != nil {
		return err
	}
	q.out = spread.AppendItems(q.out[:0], docs)
	return q.send(http.StatusOK, q.out)
}

func countField(total value.Value) int64 {
	count, _ := total.Get("count")
	n, _ := count.Int64()
	return n
}

// countDocuments also answers getCollectionFigures, the request for a collection's statistics.
func (s *spreadRequest) countDocuments() error {
	q := s.q
	total, err := s.regions.Sum(q.ctx, s.template)
	if err != nil {
		return err
	}
	c, err := q.server.service.Collection(q.ctx, &q.call, s.rows.Name)
	count := member("count", value.Int(countField(total)))
	if q.operation.ID != "getCollectionFigures" {
		return q.collection(c, err, count)
	}
	sums, ok := total.Get("figures")  // the API calls the statistics "figures"
	if !ok || c.TimeSeries.IsNull() { // all regions have the same indexes
		sums = figures(&c, countField(total), nil)
	}
	return q.collection(c, err, count, member("figures", sums))
}

func (s *spreadRequest) countKeyValues() error {
	total, err := s.regions.Sum(s.q.ctx, s.template)
	if err != nil {
		return err
	}
	return s.q.ok(http.StatusOK, str("name", s.rows.Name), member("count", value.Int(countField(total))))
}

func (s *spreadRequest) listKeysOfValues() error {
	return s.listValues(func(d *api.Document, dst []byte) []byte { return api.AppendText(dst, d.Key) })
}

func (s *spreadRequest) listValues(encode func(*api.Document, []byte) []byte) error {
	page, err := s.q.entryPage()
	if err = cmp.Or(err, s.rows.CheckKeyValues()); err != nil {
		return err
	}
	return s.withListing(page, encode, s.sendListing)
}

// getValues reads the given keys of a key-value collection, or a page of all its entries if the body names no keys.
func (s *spreadRequest) getValues() error {
	q := s.q
	body, err := q.jsonOr(value.Null())
	if err != nil {
		return err
	}
	keys, err := keysOfValues(body)
	if err = cmp.Or(err, s.rows.CheckKeyValues(), checkItemCount(len(keys), q.server.service.Limits().Items)); err != nil {
		return err
	}
	if len(keys) == 0 {
		return s.listValues((*api.Document).AppendServed)
	}
	for i, key := range keys {
		keys[i] = regional.StoredKey(s.rows.Placement, key) // adds the shard prefix if the collection is sharded by _key
	}
	found, err := s.regions.ReadFound(q.ctx, s.template, textArray(keys).Items(), s.locateKey)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Lazy(spread.AppendItems(nil, found)))
}

func (s *spreadRequest) exportCollection() error {
	q := s.q
	file, err := q.newFileExport()
	if err != nil {
		return err
	}
	page, err := exportPage(q.page, file != nil)
	if err != nil {
		return err
	}
	if file == nil {
		return s.withListing(page, appendExported, s.sendListing)
	}
	return s.withListing(page, appendExported, func(list *spread.Listing) error {
		format := q.query.choice("format")
		// Parquet needs a temporary file, and a location that may not store the rows may not write them to its disk either.
		if err := q.server.regions.checkDiskAllowed(q); err != nil && format == "parquet" {
			return err
		}
		// CSV reads the rows twice, first to find the columns. Without a snapshot it would drop a field that is added in between.
		if name := list.FirstWithoutSnapshot(); name != "" && format == rowfile.CSV && len(file.csv.Columns) == 0 {
			return api.Fail(api.WrongScope, "format=csv needs a snapshot to find the columns, and this machine has none of region %s", name).
				WithHelp("Add `columns`, use `selvedge export`, or name one region in the header `Selvedge-Region`.")
		}
		return file.send(list.Each)
	})
}

// withListing passes one page of the rows of all regions to send. It reads a region from a local snapshot if possible,
// and fetches it otherwise. Fetched rows come from the operation's ordinary reply, so encode must produce the same form.
func (s *spreadRequest) withListing(page api.Page, encode func(*api.Document, []byte) []byte, send func(*spread.Listing) error) error {
	q := s.q
	if err := s.regions.AdmitAll(); err != nil { // each region's policy must let this location handle its rows
		return err
	}
	fetch := spread.Request{Method: s.template.Method, Query: url.Values{}}
	for _, name := range []string{"order", "after", "consistency", groupParameter} {
		fetch.Query.Set(name, q.query.get(name))
	}
	list := &spread.Listing{Collection: &s.regions, Request: fetch, Offset: page.Offset, Limit: page.Limit, Descending: page.Descending,
		Keyless: s.rows.Keyless, Snapshots: map[string]spread.Rows{}}
	page.Offset, page.Limit = 0, -1
	for _, name := range s.regions.Regions {
		snapshot, err := s.rows.List(q.ctx, name, page)
		if err != nil {
			return err
		}
		if snapshot != nil {
			defer snapshot.Close()
			list.Snapshots[name] = encodedRows(snapshot, encode)
		}
	}
	if err := list.Check(q.ctx); err != nil { // finds errors now, because none can be sent once the reply has begun
		return err
	}
	return send(list)
}

func (s *spreadRequest) sendListing(list *spread.Listing) error {
	return s.q.chunks(s.q.ctx, func(ctx context.Context, emit func(func([]byte) []byte) error) error {
		return list.Each(ctx, func(row []byte) error { return emit(func(dst []byte) []byte { return append(dst, row...) }) })
	})
}
