package spread

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// For data residency, a collection can be partitioned into regions, such as "eu" and "us", each stored only at certain locations.
// To list the collection, this machine reads the regions that it stores, and fetches the others from machines that have them.

const (
	pageRows = 2000
	// maxKeylessRows bounds the time-series points or messages fetched from a region. They have no key after which a second page could begin.
	maxKeylessRows = 10_000
)

// Rows visits rows as JSON text, which is valid during the visit only. It stops at the first error and returns it.
type Rows func(ctx context.Context, visit func(row []byte) error) error

// Listing is a range of the rows of a partitioned collection. Keys begin with the name of their region, so reading the regions one
// after another gives key order.
type Listing struct {
	Collection    *Collection
	Request       Request // fetches a page, given the parameters limit and after
	Offset, Limit int     // a negative limit means all
	Descending    bool
	Keyless       bool            // the rows are time-series points or stream messages
	Snapshots     map[string]Rows // read views of the regions that this machine stores; the others are fetched in pages
}

// Check detects in advance that a listing would fail partway through, because no error can be sent once the reply has begun.
func (l *Listing) Check(ctx context.Context) error {
	if name := l.FirstWithoutSnapshot(); name != "" && l.Keyless && (l.Limit < 0 || l.Offset+l.Limit > maxKeylessRows) {
		return errcode.Fail(errcode.WrongScope, "only the first %d points or messages can be fetched from region %s", maxKeylessRows, name).
			WithHelp("Export each region at one of its members, with the header `Selvedge-Region` or the flag `--region`.")
	}
	if l.Limit >= 0 && l.Limit <= pageRows { // a short listing may not reach all regions
		return nil
	}
	var probes []Part
	for _, name := range l.Collection.Regions {
		if l.Snapshots[name] == nil {
			probes = append(probes, Part{Region: name, Request: l.Request.withParameter("limit", "1")})
		}
	}
	l.Collection.Send(ctx, probes)
	for i := range probes {
		if e := probes[i].failure(); e != nil {
			return e
		}
	}
	return nil
}

// FirstWithoutSnapshot returns the first region that has no local snapshot and must be fetched, or "" if there is none.
func (l *Listing) FirstWithoutSnapshot() string {
	for _, name := range l.Collection.Regions {
		if l.Snapshots[name] == nil {
			return name
		}
	}
	return ""
}

var errLimitReached = errors.New("the listing has reached its limit")

// Each visits the rows in the listing's range. It has the signature of Rows.
func (l *Listing) Each(ctx context.Context, visit func(row []byte) error) error {
	if l.Limit == 0 {
		return nil
	}
	seen := 0
	inRange := func(row []byte) error {
		if seen++; seen <= l.Offset {
			return nil
		}
		if err := visit(row); err != nil || seen-l.Offset != l.Limit {
			return err
		}
		return errLimitReached
	}
	for _, name := range inKeyOrder(l.Collection.Regions, l.Descending) {
		var err error
		if snapshot := l.Snapshots[name]; snapshot != nil {
			err = snapshot(ctx, inRange)
		} else {
			err = l.fetch(ctx, name, l.pageSize(seen), inRange)
		}
		if errors.Is(err, errLimitReached) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (l *Listing) pageSize(seen int) int {
	if missing := l.Offset + l.Limit - seen; l.Limit > 0 && (l.Keyless || missing < pageRows) {
		return missing
	}
	return pageRows
}

// fetch visits the rows of a region. Each page begins after the last key, so a concurrent write neither repeats nor hides another row.
func (l *Listing) fetch(ctx context.Context, region string, size int, visit func(row []byte) error) error {
	r := l.Request
	for {
		page := []Part{{Region: region, Request: r.withParameter("limit", strconv.Itoa(size))}}
		l.Collection.Send(ctx, page)
		rows, err := page[0].rows()
		if err != nil && errcode.From(err).Code == errcode.ResourceLimit && size > 1 && !l.Keyless {
			size = max(size/8, 1) // the reply was too long to forward
			continue
		} else if err != nil {
			return err
		}
		for _, row := range rows {
			if err := visit(row); err != nil {
				return err
			}
		}
		if len(rows) < size {
			return nil
		}
		r = r.withParameter("after", keyOf(rows[len(rows)-1]))
	}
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

// Names sends a request whose result is a list of strings to all regions, and concatenates the lists.
func (c *Collection) Names(ctx context.Context, r Request) (names []string, _ error) {
	parts := c.broadcast(ctx, r)
	for i := range parts {
		rows, err := parts[i].rows()
		if err != nil {
			return nil, c.withRegionHelp(*errcode.From(err))
		}
		for _, row := range rows {
			names = append(names, keyOf(row))
		}
	}
	return names, nil
}
