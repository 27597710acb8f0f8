package scopelog

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// Method is the RPC method that Serve answers. Its number is the version of the JSON in calls and pages.
const Method = "scopelog.1"

const (
	callTimeout = 10 * time.Second
	// maxWait is how long a member waits for a change.
	maxWait = time.Second
	// maxReplyBytes keeps a reply within what the mesh carries. A reader scans again instead of getting a larger transaction.
	maxReplyBytes = 24 << 20
)

// call is a Request with the state of its Reader.
type call struct {
	Request
	Collections []string
	Position    string
}

func (r *Reader) ask(ctx context.Context, q Request) (page Page, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, _ := json.Marshal(call{q, r.Collections, r.Position}) // strings and booleans always encode
	if body, err = r.Call(ctx, body); err == nil {
		err = json.Unmarshal(body, &page)
	}
	if page.Gap {
		return Page{}, ErrGap
	}
	return page, err
}

// Serve answers a Reader at another location or replica set. f is this member's copy of the region.
func Serve(ctx context.Context, f *fabric.Fabric, of region.Region, outsider bool, body []byte) ([]byte, error) {
	var c call
	if json.Unmarshal(body, &c) != nil {
		return nil, errcode.Fail(errcode.BadParameter, "the request for the changes of a region is malformed")
	}
	rest, isShard := region.CutShard(of.Name)
	sendsRows := !outsider || isShard && rest == "" && of.Outside == region.Forward
	if !sendsRows && (c.Documents || !TellsOutsiders(of)) {
		return nil, errcode.Fail(errcode.OutsideRegion, "the changes of region %s stay at its locations", of.Name)
	}
	c.Estimate = c.Estimate && !outsider
	open := func(context.Context) (*fabric.Fabric, error) { return f, nil }
	r := Reader{Input: Input{Collections: c.Collections, Open: open}, Position: c.Position, served: true}
	page, err := r.Read(ctx, c.Request)
	switch {
	case errors.Is(err, ErrGap):
		page = Page{Gap: true}
	case err != nil: // its text may quote a key
		return nil, errcode.Fail(errcode.RegionUnreachable, "a member cannot read the changes of region %s: %s", of.Name, errcode.From(err).Code)
	case !sendsRows:
		page.Changes = collectionsOf(page.Changes)
	}
	reply, err := json.Marshal(page)
	if len(reply) > maxReplyBytes {
		return json.Marshal(Page{Gap: true})
	}
	return reply, err
}

// TellsOutsiders reports whether other locations may learn that a collection has changed in a region.
func TellsOutsiders(r region.Region) bool {
	return r.Outside == region.Forward || r.Outside == region.Aggregates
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
