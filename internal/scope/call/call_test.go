package call_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// receiver is the location fra, which has the region eu together with lon.
type receiver struct {
	info     call.Info
	endpoint call.Endpoint
	from     string
}

func newReceiver(policy region.Policy, from string) *receiver {
	return &receiver{info: call.Info{Region: region.Region{Name: "eu", Locations: []string{"fra", "lon"}, Outside: policy}, Member: true}, from: from}
}

func (r *receiver) List(_, _ string) ([]call.Info, error) { return []call.Info{r.info}, nil }
func (r *receiver) URLs(call.Ref) []string                { return []string{"https://fra"} }
func (r *receiver) Register(e call.Endpoint)              { r.endpoint = e }

func (r *receiver) CallAt(ctx context.Context, _ string, ref call.Ref, _ string, body []byte) ([]byte, error) {
	outsider := ref.Region != "" && !slices.Contains(r.info.Locations, r.from)
	return r.endpoint.Serve(ctx, call.Inbound{Ref: ref, From: r.from, Local: r.from == "fra", Outsider: outsider, Body: body})
}

func ref(name string) call.Ref { return call.Ref{Tenant: "demo", Fabric: "shop", Region: name} }

func codeOf(err error) errcode.Code {
	if err == nil {
		return ""
	}
	return errcode.From(err).Code
}

func TestSenderTargetAndPolicy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from          call.Sender
		to            call.Target
		shows         region.Data
		policy        region.Policy
		sender, scope string
		want          errcode.Code
	}{
		{call.AnyLocation, call.Region, region.RowData, region.Refuse, "lon", "eu", ""},
		{call.AnyLocation, call.Region, region.RowData, region.Forward, "nyc", "eu", ""},
		{call.AnyLocation, call.Region, region.RowData, region.Aggregates, "nyc", "eu", errcode.OutsideRegion},
		{call.AnyLocation, call.Region, region.RowData, "later", "nyc", "eu", errcode.OutsideRegion},
		{call.AnyLocation, call.Region, region.AggregateData, region.Aggregates, "nyc", "eu", ""},
		{call.AnyLocation, call.Region, region.AggregateData, region.Refuse, "nyc", "eu", errcode.OutsideRegion},
		{call.AnyLocation, call.Region, region.AggregateData, "", "nyc", "eu", errcode.OutsideRegion},
		{call.AnyLocation, call.Region, region.HashData, region.Refuse, "nyc", "eu", ""},
		{call.AnyLocation, call.Region, region.NoData, region.Refuse, "nyc", "eu", ""},
		{call.AnyLocation, call.Region, region.NoData, region.Refuse, "nyc", "us", errcode.RegionNotFound},
		{call.AnyLocation, call.Region, region.NoData, region.Forward, "fra", "", errcode.Forbidden},
		{call.AnyLocation, call.Parent, region.NoData, region.Forward, "fra", "eu", errcode.Forbidden},
		{call.AnyLocation, call.Parent | call.Region, region.RowData, region.Refuse, "nyc", "", ""},
		{call.Members, call.Region, region.NoData, region.Forward, "lon", "eu", ""},
		{call.Members, call.Region, region.NoData, region.Forward, "nyc", "eu", errcode.Forbidden},
		{call.ThisLocation, call.Region, region.NoData, region.Forward, "fra", "eu", ""},
		{call.ThisLocation, call.Parent, region.NoData, region.Forward, "lon", "", errcode.Forbidden},
	} {
		q, r := call.Call[int, int]{Method: "double", From: c.from, To: c.to, Shows: c.shows}, newReceiver(c.policy, c.sender)
		q.Handle(r, func(_ context.Context, _ call.Inbound, n int) (int, error) { return 2 * n, nil })
		if got, err := q.Send(t.Context(), r, ref(c.scope), 21); codeOf(err) != c.want || (got == 42) != (c.want == "") {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}

type readRequest struct {
	Caller []byte
	Close  bool
}

func TestCallAsCaller(t *testing.T) {
	t.Parallel()
	q := call.Call[readRequest, string]{Method: "read", From: call.AnyLocation, To: call.Region, Shows: region.RowData, Reply: call.Text(),
		As:       func(r *readRequest) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
		ShowsFor: func(r *readRequest) region.Data { return call.Unless(r.Close, region.RowData) }}
	send := func(r *receiver, request readRequest, duringWait func()) (string, error) {
		resume := func(_ context.Context, _ call.Inbound, c *call.Caller) (string, error) {
			duringWait()
			return c.Session, nil
		}
		call.HandleAs(q, r, resume, func(_ context.Context, session string, in call.Inbound, _ readRequest) (string, error) {
			if !in.MayShow(region.RowData) {
				return "redacted", nil
			}
			return session, nil
		})
		return q.Send(t.Context(), r, ref("eu"), request)
	}
	direct, relayed := call.Caller{Session: "s"}.Encode(), call.Caller{Session: "s", Via: "nyc"}.Encode()
	if got, err := send(newReceiver(region.Refuse, "lon"), readRequest{Caller: direct}, func() {}); got != "s" {
		t.Errorf("from a member: %q, %v", got, err)
	}
	if _, err := send(newReceiver(region.Refuse, "lon"), readRequest{Caller: relayed}, func() { t.Error("waited before a refusal") }); codeOf(err) != errcode.OutsideRegion {
		t.Errorf("from a member that answers an outsider: %v", err)
	}
	if got, err := send(newReceiver(region.Refuse, "lon"), readRequest{relayed, true}, func() {}); got != "redacted" {
		t.Errorf("a request without rows: %q, %v", got, err)
	}
	if _, err := send(newReceiver(region.Forward, "lon"), readRequest{Caller: []byte("x")}, func() {}); codeOf(err) != errcode.BadParameter {
		t.Errorf("a malformed caller: %v", err)
	}
	r := newReceiver(region.Forward, "nyc")
	if _, err := send(r, readRequest{Caller: direct}, func() { r.info.Outside = region.Refuse }); codeOf(err) != errcode.OutsideRegion {
		t.Errorf("a policy that changes during the wait: %v", err)
	}
	r = newReceiver(region.Refuse, "lon")
	if _, err := send(r, readRequest{Caller: direct}, func() { r.info.Member, r.info.Locations = false, []string{"lon"} }); !errors.Is(err, call.ErrNotMember) {
		t.Errorf("a receiver that leaves during the wait: %v", err)
	}
}
