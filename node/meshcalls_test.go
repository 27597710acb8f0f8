package node_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// planetWithFormerMember has the members fra and syd of the fabric shop, and has evicted tok.
func planetWithFormerMember(t *testing.T) (p *testplanet.Planet, shopID string) {
	p = testplanet.NewConnected(t, "fra", "syd", "tok")
	createFabrics(p, map[string][]string{"shop": {"fra", "syd", "tok"}})
	p.Stop("tok")
	p.Must(p.Node("fra").Evict(p.Ctx(), "demo", "_system", "tok"))
	p.Settle("_system", "shop")
	return p, p.Fabric("fra", "shop").Status().Members.Fabric()
}

// withTexts sets a request that is a string, or each string among its fields.
func withTexts(text string) func(reflect.Value) {
	return func(request reflect.Value) {
		if request.Kind() == reflect.String {
			request.SetString(text)
		}
		for i := 0; request.Kind() == reflect.Struct && i < request.NumField(); i++ {
			if field := request.Field(i); field.Kind() == reflect.String && field.CanSet() {
				field.SetString(text)
			}
		}
	}
}

func TestEveryCallOfLocationsKeepsItsDeclaration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, _ := planetWithFormerMember(t)
		// The names are those that 0.4.0 sends.
		want := map[string]meshcall.Sender{"join": meshcall.OnlyItself, "forward": meshcall.Tunnel, "region": meshcall.Tunnel}
		for from, methods := range map[meshcall.Sender]string{
			meshcall.Members:       "evict anchor eviction-order replace-set leave leave-forced leave-check voters-raft voters-swap",
			meshcall.FormerMembers: "eviction-survey survey-set",
			meshcall.Anyone:        "probe standing is-set-replaced scope-sizes enable-sets restore-poll restore-log restore-erasures",
		} {
			for method := range strings.FieldsSeq(methods) {
				want[method] = from
			}
		}
		got := map[string]meshcall.Sender{}
		for _, d := range p.Node("fra").MeshCalls() {
			got[d.Method] = d.From
			// Each sender, with the narrowest declaration that admits it.
			for from, least := range map[string]meshcall.Sender{"syd": meshcall.Members, "syd.b": meshcall.Members, "tok": meshcall.FormerMembers, "mars": meshcall.Anyone} {
				location, _, _ := strings.Cut(from, ".")
				for _, about := range []string{"other", location} {
					body, err := d.Example(withTexts(about))
					p.Must(err)
					ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
					_, err = p.Node("fra").Answer(ctx, from, d.Method, body)
					cancel()
					admitted := err == nil || !strings.Contains(err.Error(), "may not send the call")
					if admitted != (d.From >= least || d.HasAbout && about == location) {
						t.Errorf("%s from %s about %s: %v", d.Method, from, about, err)
					}
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("the calls are %v, want %v", got, want)
		}
	})
}

func TestOnlyMembersChangeOrReadAFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, id := planetWithFormerMember(t)
		fra := p.Node("fra")
		forwarded, err := call.Gob[locationroute.HolderCall]().Marshal(locationroute.HolderCall{Fabric: id})
		p.Must(err)
		toRegion := regioncall.Request{Tenant: "demo", Fabric: "shop", Region: "eu", Method: "request"}.Encode()
		for _, from := range []string{"tok", "mars"} {
			for method, body := range map[string]string{
				cluster.MethodEvict:          fmt.Sprintf(`{"Fabric":%q,"Location":"syd"}`, id),
				cluster.MethodAnchor:         fmt.Sprintf(`{"fabric":%q,"location":"syd"}`, id),
				"eviction-order":             fmt.Sprintf(`{"targets":["syd"],"fabrics":{%q:false}}`, id),
				membership.MethodLeave:       id,
				membership.MethodLeaveForced: id,
			} {
				_, err := fra.Answer(p.Ctx(), from, method, []byte(body))
				p.WantError(err, "may not send the call")
			}
			_, err := fra.Answer(p.Ctx(), from, locationroute.Method, forwarded)
			p.WantError(err, "does not know "+from+" as a member")
			reply, err := fra.Answer(p.Ctx(), from, "region", toRegion)
			p.Must(err)
			_, err = regioncall.DecodeReply(reply)
			p.WantError(err, "does not know "+from+" as a member")
		}
		if members := p.Fabric("fra", "shop").Status().Members; len(members.Remaining()) != 2 || membership.AnchorOf(members) != "fra" {
			t.Errorf("the members have changed: %+v", members.Members())
		}
		if _, err := fra.Answer(p.Ctx(), "syd", locationroute.Method, []byte("noise")); !membership.HasCode(err, locationroute.CodeDeclined) {
			t.Errorf("a malformed request must count as not run: %v", err)
		}
	})
}

func TestCallWaitsForTheJoinOfItsSender(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		answered := make(chan error, 1)
		p.Node("syd").Deafen("demo", "_system", true)
		p.Add("tok")
		go func() {
			_, err := p.Node("syd").Answer(p.Ctx(), "tok", membership.MethodLeaveCheck, []byte("none"))
			answered <- err
		}()
		p.Pass(100 * time.Millisecond)
		if len(answered) > 0 {
			t.Fatalf("answered before the join has arrived: %v", <-answered)
		}
		p.Node("syd").Deafen("demo", "_system", false)
		p.Must(<-answered)
	})
}
