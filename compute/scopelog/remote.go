package scopelog

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// Call asks a member for a page. The number in its method is the version of the JSON. Without documents, an outsider that may not have
// rows learns only which collections have changed.
var Call = call.Call[Query, Page]{Method: "scopelog.1", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
	ShowsFor: func(q *Query) region.Data {
		if q.Documents {
			return region.RowData
		}
		return region.AggregateData
	},
	Reply: call.Codec[Page]{Encode: func(page Page) ([]byte, error) {
		reply, err := json.Marshal(page)
		if len(reply) > maxReplyBytes {
			return json.Marshal(Page{Gap: true})
		}
		return reply, err
	}},
}

const (
	callTimeout = 10 * time.Second
	// maxReplyBytes keeps a reply within what the mesh carries. A reader scans again instead of getting a larger transaction.
	maxReplyBytes = 24 << 20
)

// Query is a Request with the state of its Reader.
type Query struct {
	Request
	Collections []string
	Position    string
}

func (r *Reader) ask(ctx context.Context, q Request) (page Page, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	page, err = Call.Over(Query{q, r.Collections, r.Position}, func(_ string, body []byte) ([]byte, error) { return r.Call(ctx, body) })
	if page.Gap {
		return Page{}, ErrGap
	}
	return page, err
}

// Serve answers a Reader at another location or replica set.
func Serve(ctx context.Context, in call.Inbound, q Query) (Page, error) {
	rest, isShard := region.CutShard(in.Region)
	sendsRows := !in.Outsider || isShard && rest == "" && in.MayShow(region.RowData)
	if !sendsRows && q.Documents {
		return Page{}, errcode.Fail(errcode.OutsideRegion, "the changes of region %s stay at its locations", in.Region)
	}
	q.Estimate = q.Estimate && !in.Outsider
	open := func(context.Context) (*fabric.Fabric, error) { return in.Fabric, nil }
	r := Reader{Input: Input{Collections: q.Collections, Open: open}, Position: q.Position}
	page, err := r.Read(ctx, q.Request)
	switch {
	case errors.Is(err, ErrGap):
		page = Page{Gap: true}
	case err != nil: // its text may quote a key
		return Page{}, errcode.Fail(errcode.RegionUnreachable, "a member cannot read the changes of region %s: %s", in.Region, errcode.From(err).Code)
	case !sendsRows:
		page.Changes = collectionsOf(page.Changes)
	}
	return page, nil
}

// collectionsOf returns one change without key and contents for each changed collection.
func collectionsOf(changes []Change) (out []Change) {
	for _, c := range changes {
		if !slices.ContainsFunc(out, func(have Change) bool { return have.Collection == c.Collection }) {
			out = append(out, Change{Collection: c.Collection})
		}
	}
	return out
}
