package query_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// fakeMachine runs the regions eu and s1of2, if its location is a member.
type fakeMachine struct {
	scopequery.Machine // the methods that no test calls
	*fakeRegions
}

func (m fakeMachine) Sample(ctx context.Context, name string) rows.Snapshot {
	if name != "eu" && name != "s1of2" || !m.regions[slices.Index(regionNames, name)].Member {
		return nil
	}
	snapshot, _ := m.data[name].Snapshot(ctx)
	return snapshot
}

func (m fakeMachine) Open(ctx context.Context, name string, _ []string, _ scopequery.Hint) (*scopequery.Scope, error) {
	if snapshot := m.Sample(ctx, name); snapshot != nil {
		return &scopequery.Scope{Snapshot: snapshot, Check: m.checkIn(name)}, nil
	}
	return nil, nil
}

func (fakeMachine) Restrict(_ context.Context, s rows.Snapshot) (rows.Snapshot, error) { return s, nil }

// serveRows answers with pages of one or two rows.
func (p *fakeRegions) serveRows(ctx context.Context, _ call.None, in call.Inbound, r scopequery.RowsRequest) (none scopequery.RowsReply, _ error) {
	name := in.Region
	if r.Collection == "" {
		return scopequery.RowsReply{Location: "far"}, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.received[name] += "\n"; r.Bounds.Upper != nil || !strings.HasSuffix(string(r.Bounds.Lower), "\x00") { // not a position that the region has sent
		p.received[name] += fmt.Sprintf("%q %q %v", r.Bounds.Lower, r.Bounds.Upper, r.Series)
	}
	snapshot, err := p.data[name].Snapshot(ctx)
	if err != nil {
		return none, err
	}
	scope := scopequery.Scope{Snapshot: snapshot, Check: p.checkIn(name)}
	defer func() { _ = scope.Close() }()
	r.PageBytes = 100
	return scope.Read(ctx, &r)
}

func TestAnyShapeRunsOverTheUnion(t *testing.T) {
	t.Parallel()
	for _, policy := range []region.Policy{region.Refuse, region.Forward} {
		p := newFakeRegions(t, policy).joinAll()
		for text := range strings.Lines(`FOR a IN customers FOR b IN customers FILTER b._key == a.friend RETURN [a.lat, b.lat]
FOR a IN clicks FOR b IN customers FILTER b.lat == a.user RETURN [a._key, b._key]
FOR a IN customers FOR o IN orders FILTER o.customer == DOCUMENT(customers, o.customer)._key RETURN o._key
FOR p IN products RETURN SORTED(FOR o IN orders FILTER o.product == p._key RETURN o._key)
FOR p IN products RETURN (FOR o IN orders FILTER o.n <= p.price SORT o.n DESC LIMIT 4 RETURN o.n)
FOR p IN products RETURN (FOR o IN orders FILTER o.n >= p.price SORT o.n LIMIT 4 RETURN o.n)
FOR p IN products RETURN (FOR o IN orders FILTER o.product != p._key SORT o._key DESC LIMIT 4 RETURN o._key)
FOR i IN 1..200 RETURN [i, SORTED(FOR o IN orders FILTER o.n == i % 5 RETURN o._key)]
FOR c IN customers FOR v IN INBOUND c knows RETURN v._key
FOR v IN ANY SHORTEST_PATH "customers/ap:li" TO "customers/eu:ana" knows RETURN v._key
FOR c IN customers RETURN DOCUMENT(customers, c.friend).lat
FOR v, e IN 2 OUTBOUND "customers/eu:ana" knows RETURN e._key
FOR c IN customers FILTER c.friend != @key RETURN c._key
FOR i IN 1..2 RETURN [NEAR(customers, 0, 0, i)[*]._key, FULLTEXT(customers, "bio", "likes", i)[*]._key]
FOR c IN customers FOR r IN readings FILTER r.at > c.lat && r.at < 2000 RETURN [c._key, r]
FOR c IN customers FOR r IN readings FILTER r.device == c.friend RETURN [c._key, r]`) {
			if err := p.compareWithNaive(text, false, false); err != nil {
				t.Errorf("%s: %v", text, err)
			}
			if policy == region.Refuse {
				p.checkIsolation(text)
			}
		}
	}
}

func TestUnionObeysThePolicies(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.regions[0].Outside = region.Aggregates
	const join = `FOR a IN customers FOR b IN customers FILTER a.lat < b.lat %s RETURN [a._key, b._key]`
	if p.wantRefused(fmt.Sprintf(join, ""), query.Options{}, errcode.OutsideRegion, "region ap"); len(p.received) > 0 {
		t.Errorf("sent %v", p.received)
	}
	p.must(p.compareWithNaive(fmt.Sprintf(join, `&& a.region == "eu" && b.region == "us"`), false, false))
}

func (p *fakeRegions) checkIn(name string) func(string) (bool, error) {
	return func(collection string) (bool, error) { return name+"/"+collection == p.incomplete, nil }
}

func TestUnionWarnsOfIncompleteViews(t *testing.T) {
	t.Parallel()
	const join = `FOR a IN customers FOR b IN customers FILTER a.lat < b.lat RETURN 1`
	for _, view := range []string{"eu/customers", "us/customers"} { // on this machine, and on another
		p := newFakeRegions(t, region.Forward).joinAll()
		p.incomplete = view
		if w := p.run(join, query.Options{}).Warnings(); len(w) != 1 || w[0].Number != errcode.Lookup(errcode.IncompleteRows).Num {
			t.Errorf("%s: %v", view, w)
		}
		p.wantRefused(join, query.Options{FailOnWarning: true}, errcode.IncompleteRows, "customers")
	}
}

func TestRoundTripsOfAJoinDoNotGrowWithItsRows(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.must(p.compareWithNaive(`FOR i IN 1..500 RETURN DOCUMENT(CONCAT("customers/us:", i % 2 ? "joe" : i)).lat`, true, false))
	if calls := strings.Count(p.received["us"], "\n"); calls == 0 || calls > 10 {
		t.Errorf("%d calls", calls)
	}
}

func TestJoinsAcrossScopesStayLinear(t *testing.T) {
	t.Parallel()
	const documents = 200
	p := newFakeRegions(t, region.Refuse).joinAll()
	for collection, scopes := range map[string][2]string{"visits": {"eu", "us"}, "clicks": {"s1of2", "s2of2"}} {
		for i := range documents {
			p.put(scopes[i%2], collection, fmt.Sprintf(`{"_key":"%s:k%03d","email":%d}`, scopes[i%2], i, i/2))
		}
		for _, op := range []string{"<", ">"} {
			text := fmt.Sprintf("FOR a IN %s FILTER a.email != null FOR b IN %[1]s FILTER a.email == b.email AND a._key %s b._key RETURN [a._key, b._key]", collection, op)
			run := p.run(text, query.Options{})
			if pairs, s := len(p.result(run)), run.Stats(); pairs != documents/2 || s.ScannedFull+s.ScannedIndex > 15*documents {
				t.Errorf("%s: %d pairs, %+v", text, pairs, s)
			}
			p.checkIsolation(text)
		}
	}
}

// Locations of other versions send these texts.
func TestRowsFormat(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.received = map[string]string{}
	caller, _ := json.Marshal(call.Caller{}.Encode())
	reply, err := p.CallAt(t.Context(), "", call.Ref{Region: "us"}, "rows.1",
		fmt.Appendf(nil, `{"Op":"scan","Caller":%s,"Lease":"1","Collection":"customers","Bounds":{"Lower":"dXM6Yw=="}}`, caller))
	if p.must(err); !strings.HasPrefix(string(reply), `{"Items":[{"p":"dXM6am9l","c":"ey`) {
		t.Errorf("got %s", reply)
	}
}
