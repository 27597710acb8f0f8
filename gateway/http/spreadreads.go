package http

import (
	"cmp"
	"net/http"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/gateway/spread"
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
		return q.getValues()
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
