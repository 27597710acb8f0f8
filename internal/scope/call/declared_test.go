package call_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

func TestMain(m *testing.M) { testnet.Main(m) }

// The regions of these tests are named after their policies. fra receives all calls.
var policies = []region.Policy{region.Refuse, region.Aggregates, region.Forward}

// secret is in every key, value and message of the regions, and in no request.
const secret = "zq7secret"

// origin is where a call comes from.
type origin struct {
	location string
	member   bool
	via      string // the location for which it calls
}

var origins = []origin{{"fra", true, ""}, {"lon", true, ""}, {"lon", true, "nyc"}, {"nyc", false, ""}, {"syd", false, ""}} // syd is a former member

// startDeclaring starts a planet, and returns the calls that its first location has registered.
func startDeclaring(t *testing.T, locations ...string) (*testplanet.Planet, map[string]call.Declaration) {
	p := testplanet.New(t)
	var mu sync.Mutex
	declared := map[string]call.Declaration{}
	p.Fixture.OnPart = func(c *node.Config, part any) {
		if d, ok := part.(*call.Declaration); ok && c.Location.Name == locations[0] {
			mu.Lock()
			defer mu.Unlock()
			if _, twice := declared[d.Method]; twice {
				t.Errorf("%s is declared twice", d.Method)
			}
			declared[d.Method] = *d
		}
	}
	p.AddInMemory(locations...)
	p.AwaitContact()
	mu.Lock()
	defer mu.Unlock()
	return p, maps.Clone(declared)
}

func createRegions(p *testplanet.Planet) {
	p.Call("fra", "_system", `POST /database {"name": "shop"}`)
	p.Await("all locations have the fabric", func() bool { return len(p.Fabric("fra", "shop").Status().Members.Remaining()) == 4 })
	p.Settle("_system", "shop")
	for _, policy := range policies {
		p.Call("fra", "shop", fmt.Sprintf(`POST /regions {"name": %q, "outside": %[1]q, "locations": ["fra", "lon", "syd"]}`, policy))
	}
	p.Call("fra", "shop", `POST /collection {"name": "people", "placement": {"by": "_key"}}`)
	p.Call("fra", "shop", `POST /streams/orders {"placement": {"by": "_key"}}`)
	for _, policy := range policies {
		p.Call("fra", "shop", fmt.Sprintf(`POST /document/people {"_key": "%s:%s", "people": %[2]q}`, policy, secret))
		p.Call("fra", "shop", fmt.Sprintf(`POST /streams/orders/messages [{"key": "%s:%s", "value": %[2]q}]`, policy, secret))
		p.Settle("_system", "shop."+string(policy))
		p.Call("fra", "shop", fmt.Sprintf(`PATCH /regions/%s {"locations": ["fra", "lon"]}`, policy))
	}
	p.Settle("_system", "shop")
}

// optionalFields stay empty, because a handler would stop at an arbitrary value before it reads rows.
var optionalFields = []string{"Session", "Consistency", "Cursor", "Position", "After", "Since", "Worker", "Bind", "Moves", "Options"}

// filler sets the fields of a request without knowing its type.
type filler struct {
	name   string // of a collection or stream; if it is empty, only the caller is set
	kind   string // for a field Kind, which must be one of a few words
	flags  bool
	caller call.Caller
	depth  int
}

func (f filler) fill(field string, v reflect.Value) {
	if f.depth++; f.depth > 6 || !v.CanSet() {
		return
	}
	switch to := v.Addr().Interface().(type) {
	case *call.Caller:
		*to = f.caller
	case *call.Continuation:
		*to = call.Continuation{Identity: f.caller.Identity, ReplyVia: f.caller.Via}
	case **call.Continuation:
		*to = &call.Continuation{Identity: f.caller.Identity, ReplyVia: f.caller.Via}
	case *[]byte:
		if field == "Caller" {
			*to = f.caller.Encode()
		}
	default:
		f.fillByKind(field, v)
	}
}

func (f filler) fillByKind(field string, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Type().Field(i).Name, v.Field(i))
		}
	case f.name == "", slices.Contains(optionalFields, field):
	case field == "Kind" && kind == reflect.String && f.kind != "":
		v.SetString(f.kind)
	case field == "Text" && kind == reflect.String:
		v.SetString("FOR p IN people RETURN p")
	case kind == reflect.String:
		v.SetString(f.name)
	case kind == reflect.Bool:
		v.SetBool(f.flags)
	case v.CanInt() && (field == "Limit" || strings.HasSuffix(field, "Bytes")):
		v.SetInt(1000)
	case v.CanInt() && f.flags:
		v.SetInt(1)
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(field, v.Elem())
	case kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(field, v.Index(0))
	}
}

// attempt is one call, and how it has ended.
type attempt struct {
	call.Declaration
	origin
	scope    string // a policy, or empty for the parent
	body     []byte
	shows    region.Data
	namesVia bool // the request has a place for origin.via

	reply []byte
	err   error
}

func attemptsOf(d call.Declaration) (all []*attempt) {
	root := access.Identity{Tenant: testplanet.Tenant, User: access.RootUser, Home: true}
	var scopes []string
	if d.To&call.Parent != 0 {
		scopes = []string{""}
	}
	for _, policy := range policies {
		if d.To != call.Parent {
			scopes = append(scopes, string(policy))
		}
	}
	for _, from := range origins {
		sent := map[string]bool{}
		for _, f := range []filler{{}, {name: "people"}, {name: "people", flags: true}, {name: "orders"}, {name: "people", kind: "run"}, {name: "people", kind: "step"}} {
			f.caller = call.Caller{Identity: root, Via: from.via}
			body, shows, ok := d.Example(func(request reflect.Value) { f.fill("", request) })
			namesVia := false
			if from.via != "" {
				f.caller.Via = ""
				direct, _, _ := d.Example(func(request reflect.Value) { f.fill("", request) })
				namesVia = string(direct) != string(body)
			}
			if !ok || sent[string(body)] || from.via != "" && !namesVia {
				continue
			}
			sent[string(body)] = true
			for _, scope := range scopes {
				all = append(all, &attempt{Declaration: d, origin: from, scope: scope, body: body, shows: shows, namesVia: namesVia})
			}
		}
	}
	return all
}

func (a *attempt) leaves() bool { return a.scope != "" && (!a.member || a.namesVia) }

// wanted says what the declaration demands, without the code that enforces it.
func (a *attempt) wanted() string {
	switch {
	case a.From == call.ThisLocation && a.location != "fra", a.From == call.Members && a.scope != "" && !a.member:
		return "wrong sender"
	case !a.leaves() || a.To&call.Region == 0 || a.Tunnel || a.scope == string(region.Forward):
	case a.shows == region.RowData, a.shows == region.AggregateData && a.scope == string(region.Refuse):
		return "policy"
	}
	return "handled"
}

func (a *attempt) outcome() string {
	if a.err == nil {
		return "handled"
	}
	switch e := errcode.From(a.err); {
	case e.Code == errcode.Forbidden && strings.Contains(e.Message, "may not send the call"):
		return "wrong sender"
	case e.Code == errcode.OutsideRegion && strings.Contains(e.Message, "its policy for other locations is"):
		return "policy"
	case strings.Contains(e.Message, "the call "+a.Method), strings.Contains(e.Message, "does not know the method"):
		return e.Message
	}
	return "handled" // the requests are arbitrary, so most handlers refuse them
}

// TestEveryCallKeepsItsDeclaration sends each call that a location registers to its real handler: from the location itself, a member,
// a member on behalf of an outsider, an outsider and a former member, under each policy.
func TestEveryCallKeepsItsDeclaration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, declared := startDeclaring(t, "fra", "lon", "nyc", "syd")
		createRegions(p)
		outcomes, showedRows := map[string]int{}, map[string]bool{}
		for _, method := range slices.Sorted(maps.Keys(declared)) {
			attempts := attemptsOf(declared[method])
			if len(attempts) == 0 {
				t.Errorf("%s: no example is a valid request; extend filler", method)
			}
			sendAll(p, attempts)
			for _, a := range attempts {
				outcomes[a.outcome()]++
				if a.outcome() != a.wanted() {
					t.Errorf("%s from %+v to %q: %s (%v), want %s; the request is %q", method, a.origin, a.scope, a.outcome(), a.err, a.wanted(), a.body)
					break
				}
				if !strings.Contains(fmt.Sprint(string(a.reply), a.err), secret) {
					continue
				}
				if showedRows[method] = true; a.leaves() && a.scope != string(region.Forward) {
					t.Errorf("%s shows a row of %s to %+v: %q, %v", method, a.scope, a.origin, a.reply, a.err)
				}
			}
		}
		t.Logf("%d calls: %v; with rows in a reply: %v", len(declared), outcomes, slices.Sorted(maps.Keys(showedRows)))
		if outcomes["policy"] == 0 || outcomes["wrong sender"] == 0 || len(showedRows) == 0 {
			t.Error("the examples miss a refusal, or read no rows")
		}
		for _, policy := range policies { // else the later calls have proved nothing
			p.Call("lon", "shop", fmt.Sprintf("GET /document/people/%s:%s", policy, secret))
		}
	})
}

func sendAll(p *testplanet.Planet, attempts []*attempt) {
	ctx, cancel := context.WithTimeout(p.Context(), 2*time.Second) // some handlers wait for changes
	defer cancel()
	var calls sync.WaitGroup
	for _, a := range attempts {
		regions, ref := p.Node(a.location).Service().Regions, call.Ref{Tenant: testplanet.Tenant, Fabric: "shop", Region: a.scope}
		calls.Go(func() { a.reply, a.err = regions.CallAt(ctx, "fra", ref, a.Method, a.body) })
	}
	calls.Wait()
}
