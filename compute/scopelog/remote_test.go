package scopelog_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// registry is a location with one region and one call.
type registry struct {
	call.Endpoint
	info call.Info
}

func (r *registry) Register(e call.Endpoint)              { r.Endpoint = e }
func (r *registry) List(_, _ string) ([]call.Info, error) { return []call.Info{r.info}, nil }
func (r *registry) URLs(call.Ref) []string                { return nil }

func TestOnlyShardsSendRowsToOutsiders(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err = f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "people", Type: fabric.DocumentCollection}, nil); err == nil {
		_, err = f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "people", "ana", value.Object())}})
	}
	if err != nil {
		t.Fatal(err)
	}
	const (
		watch     = `{"Collections":["people"],"Position":"start","Wait":true,"Scan":"people"}`
		scan      = `{"Collections":["people"],"Documents":true,"Scan":"people","After":"a"}`
		nameAlone = `"Changes":[{"Type":"","Collection":"people","Key":"","Before":null,"Document":null}],"Scanned":null`
	)
	for _, c := range []struct {
		name       string
		policy     region.Policy
		call, want string
	}{
		{"s1of2", region.Forward, watch, `"Key":"ana"`},
		{"s1of2", region.Forward, scan, `"Key":"ana"`},
		{"s1of2", region.Refuse, scan, string(errcode.OutsideRegion)},
		{"eu", region.Forward, scan, string(errcode.OutsideRegion)},
		{"eu", region.Forward, watch, nameAlone},
		{"eu", region.Aggregates, watch, nameAlone},
		{"eu", region.Refuse, watch, string(errcode.OutsideRegion)},
		{"eu", region.Forward, `{"Position":"?"}`, `"Gap":true`},
		{"eu", region.Forward, `[`, string(errcode.BadParameter)},
	} {
		member := &registry{info: call.Info{Region: region.Region{Name: c.name, Outside: c.policy}, Member: true}}
		scopelog.Call.Handle(member, scopelog.Serve)
		reply, err := member.Serve(t.Context(), call.Inbound{Ref: call.Ref{Region: c.name}, Fabric: f, From: "syd", Outsider: true, Body: []byte(c.call)})
		if err != nil {
			reply = []byte(errcode.From(err).Code)
		}
		if !strings.Contains(string(reply), c.want) {
			t.Errorf("%+v: %s", c, reply)
		}
	}
}

func TestReaderDecodesVersion1(t *testing.T) {
	t.Parallel()
	reply := `{"Changes":[{"Type":"write","Collection":"c","Key":"k","Before":"","Document":"e30="}],"Scanned":null,"ScanDone":true,` +
		`"Position":"p","Order":1,"Newest":2,"ReadAhead":true,"Gap":false}`
	r := scopelog.Reader{Input: scopelog.Input{Call: func(context.Context, []byte) ([]byte, error) { return []byte(reply), nil }}}
	page, err := r.Read(t.Context(), scopelog.Request{})
	if again, _ := json.Marshal(page); err != nil || string(again) != reply {
		t.Errorf("%s, %v", again, err)
	}
	reply = `{"Gap":true}`
	if _, err := r.Read(t.Context(), scopelog.Request{}); !errors.Is(err, scopelog.ErrGap) || r.Position != "p" {
		t.Errorf("at %q: %v", r.Position, err)
	}
}
