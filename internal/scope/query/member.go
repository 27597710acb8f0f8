package query

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the receiving side of a scatter-gather query. A region, such as "eu", holds rows that only certain locations, its
// members, may store. The location that runs a query (Coordinator) sends a subquery, the "regional part", to a member of each region
// that it needs, and reads the result in pages.

// Method is the RPC method under which a regional.Directory delivers a Request.
const Method = "query"

// PageRows limits the rows per page, because a decoded row takes more memory than its text.
const PageRows = 16384

// Request asks a member to run a subquery, or to continue or close its cursor.
type Request struct {
	Caller []byte // who runs the query, encoded by Coordinator.Caller
	Cursor string `json:",omitempty"`
	Close  bool   `json:",omitempty"`

	Text       string          `json:",omitempty"`
	Bind       json.RawMessage `json:",omitempty"`
	Aggregates bool            `json:",omitempty"` // return partial aggregates, which the coordinator merges
	Worker     string          `json:",omitempty"` // the saved query, if any
	Options    query.Options   `json:",omitzero"`
	NowMs      int64           `json:",omitempty"`
	Siblings   int             `json:",omitempty"` // see query.Part; older members ignore it
	PageBytes  int             `json:",omitempty"`
	TTL        time.Duration   `json:",omitempty"`
	Moves      *Hint           `json:",omitempty"` // set if the query reads rows that can move in several regions
}

// DecodeRequest returns a request with its parameters.
func DecodeRequest(body []byte) (r *Request, bind value.Value, err error) {
	r = &Request{}
	if err = json.Unmarshal(body, r); err == nil && r.Bind != nil {
		bind, err = value.Parse(r.Bind, value.Limits{Bytes: len(r.Bind)})
	}
	if err != nil {
		return nil, bind, errcode.Fail(errcode.BadParameter, "the regional part of a query is malformed")
	}
	return r, bind, nil
}

// Page is a member's reply. Its statistics and warnings include those of earlier pages.
type Page struct {
	Rows     []byte `json:"-"`          // JSON, with commas between
	Cursor   string `json:",omitempty"` // empty on the last page
	Location string // the location that holds the cursor
	Stats    query.Stats
	Warnings []query.Warning `json:",omitempty"`
	Moves    Mark            `json:",omitzero"` // on the first page
	Session  Session         `json:",omitzero"`
}

// encode writes a line of JSON, then the rows as an array.
func (p *Page) encode() []byte {
	head, _ := json.Marshal(p) // strings and finite numbers always encode
	return slices.Concat(head, []byte("\n["), p.Rows, []byte("]"))
}

func decodePage(reply []byte) (p Page, items []value.Value, err error) {
	head, array, found := bytes.Cut(reply, []byte("\n"))
	if !found || json.Unmarshal(head, &p) != nil {
		return p, nil, errcode.Fail(errcode.Internal, "the reply to the regional part of a query is malformed")
	}
	return p, value.Lazy(array).Items(), nil
}

// Member enforces a region's data residency policy (Region.Outside) on one request. The policy says what may leave the region's
// locations: rows (Forward), only aggregates grouped by the fields in Region.Public (Aggregates), or nothing.
type Member struct {
	*Request
	Region   region.Region
	Outsider bool // the reply passes through a location outside the region
	Mark     Mark // of the snapshot that the subquery reads
}

func (m *Member) isRestricted() bool { return m.Outsider && m.Region.Outside != region.Forward }

// Admit refuses a request that the policy forbids regardless of its text. It runs for each page, because the policy can change.
func (m *Member) Admit() error {
	switch {
	case !m.isRestricted() || m.Close:
	case m.Region.Outside != region.Aggregates:
		return errcode.Fail(errcode.OutsideRegion, "region %s lets nothing leave its locations", m.Region.Name)
	case !m.Aggregates:
		return m.aggregatesOnlyError("the query needs its rows")
	}
	return nil
}

func (m *Member) aggregatesOnlyError(reason string) error {
	return errcode.Fail(errcode.OutsideRegion, "region %s lets only COUNT, SUM and AVG leave, grouped by its public fields, and %s", m.Region.Name, reason)
}

// Prepare checks the text against the policy, and derives what the engine runs from it.
func (m *Member) Prepare(ctx context.Context, r *query.Request) error {
	definitions, err := r.Store.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = definitions.Close() }() // it was only read
	checked, err := r.Check(ctx, definitions)
	if err != nil {
		return err
	}
	if len(checked.Writes) > 0 {
		return errcode.Fail(errcode.WrongScope, "a query over regions must be read-only")
	}
	if m.isRestricted() {
		if err := distribute.CheckPublic(checked, m.Region.Public); err != nil {
			return m.aggregatesOnlyError(err.Error())
		}
	}
	r.Part = &query.Part{Checked: checked, NowMs: m.NowMs, Siblings: m.Siblings}
	if m.Aggregates || m.isRestricted() {
		return queryError(distribute.PartialAggregates(checked))
	}
	return nil
}

const redactedMessage = "the details stay in the region; run the query at a member to see them"

// Reply encodes a page or an error. Error and warning texts can quote values, so they are redacted unless rows may leave the region.
func (m *Member) Reply(p *Page, err error) ([]byte, error) {
	if err != nil {
		e := errcode.From(err)
		if !m.isRestricted() || e.Code == errcode.OutsideRegion {
			return nil, e
		}
		redacted := errcode.Fail(e.Code, redactedMessage)
		redacted.Num = e.Num
		return nil, redacted
	}
	if m.isRestricted() {
		for i := range p.Warnings {
			p.Warnings[i].Message = redactedMessage
		}
	}
	return p.encode(), nil
}
