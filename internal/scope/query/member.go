package query

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the receiving side of a scatter-gather query. A region, such as "eu", holds rows that only certain locations, its
// members, may store. The location that runs a query (Coordinator) sends a subquery, the "regional part", to a member of each region
// that it needs, and reads the result in pages.

// PartCall runs a subquery in a region.
var PartCall = call.Call[Request, Page]{
	Method: "query", From: call.AnyLocation, To: call.Region, Shows: region.RowData, ShowsFor: (*Request).shows,
	As:    func(r *Request) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
	Reply: call.Codec[Page]{Encode: encodePage, Decode: decodePage},
}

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

func (r *Request) shows() region.Data {
	switch {
	case r.Close:
		return region.NoData
	case r.Aggregates: // Member.Prepare checks that the text has nothing else
		return region.AggregateData
	}
	return region.RowData
}

// Parameters returns the bind parameters of the subquery.
func (r *Request) Parameters() (bind value.Value, err error) {
	if r.Bind != nil {
		if bind, err = value.Parse(r.Bind, value.Limits{Bytes: len(r.Bind)}); err != nil {
			return bind, errcode.Fail(errcode.BadParameter, "the regional part of a query is malformed")
		}
	}
	return bind, nil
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

	array []byte // Rows in brackets, in a page that has arrived
}

// encodePage writes a line of JSON, then the rows as an array.
func encodePage(p Page) ([]byte, error) {
	head, err := json.Marshal(p)
	return slices.Concat(head, []byte("\n["), p.Rows, []byte("]")), err
}

func decodePage(reply []byte) (p Page, err error) {
	head, array, found := bytes.Cut(reply, []byte("\n"))
	if !found {
		return p, io.ErrUnexpectedEOF
	}
	err = json.Unmarshal(head, &p)
	p.array = array
	return p, err
}

// Member keeps a subquery within what its request has declared, if the region's policy lets only aggregates leave. Those are grouped by
// the fields in Region.Public.
type Member struct {
	*Request
	Region   region.Region
	Outsider bool // the reply passes through a location outside the region
	Mark     Mark // of the snapshot that the subquery reads
}

func (m *Member) isRestricted() bool { return m.Outsider && !m.Region.Releases(region.RowData) }

// Admit tells a sender whether the region will refuse the request regardless of its text, so that the text need not travel.
func (m *Member) Admit() error {
	switch {
	case !m.Outsider || m.Region.Releases(m.shows()):
		return nil
	case m.Region.Releases(region.AggregateData):
		return m.aggregatesOnlyError("the query needs its rows")
	}
	return errcode.Fail(errcode.OutsideRegion, "region %s lets nothing leave its locations", m.Region.Name)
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

// Reply returns what may leave of a page or an error. Error and warning texts can quote values, so they are redacted unless rows may leave the region.
func (m *Member) Reply(p Page, err error) (Page, error) {
	if err != nil {
		e := errcode.From(err)
		if !m.isRestricted() || e.Code == errcode.OutsideRegion {
			return Page{}, e
		}
		redacted := errcode.Fail(e.Code, redactedMessage)
		redacted.Num = e.Num
		return Page{}, redacted
	}
	if m.isRestricted() {
		for i := range p.Warnings {
			p.Warnings[i].Message = redactedMessage
		}
	}
	return p, nil
}
