package http_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
)

func TestMemberRefusesAReadLabelledAsACount(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		w.good(202, "POST", base+"/document/c", `{"_key":"a","r":"eu"}`)
		encoded := func(operation string) []byte {
			c := command.NewEncoder(nil)
			start := len(c.Message())
			c.Strings(&operation)
			return c.Message()[start:]
		}
		w.intercept("command", func(ctx context.Context, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			w.setPolicy("eu", region.Aggregates)
			in.Body = bytes.Replace(in.Body, encoded("getDocument"), encoded("countDocuments"), 1)
			return serve(ctx, in)
		})
		w.expectReply("command is malformed", "GET /document/c/eu:a")
	})
}

func TestFailedForwardingIsAudited(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		w.interceptAll(func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			return nil, api.Fail(api.RegionUnreachable, "no member answers")
		})
		w.expectReply("no member answers", "PUT /collection/c/truncate", region.Header, "eu")
		if got := w.auditEntries("operation=truncateCollection"); len(got) != 1 {
			t.Errorf("want one entry: %q", got)
		}
	})
}

func TestAuditOfFailedForwardingHasTheNameFromTheBody(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t, copyingOutsider(locationroute.Config{Clock: &fastClock{Clock: env.RealClock()}, Holders: func() []mesh.Peer { return nil }}))
		w.use(w.outsider)
		w.expectReply("no other location", `POST /collection {"name":"orders"}`)
		if got := w.auditEntries("operation=createCollection"); len(got) != 1 || !strings.HasSuffix(got[0], " orders") {
			t.Errorf("want one entry with the name: %q", got)
		}
	})
}

func TestFollowerLeavesAFabricThatItLacksToTheOwner(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		s := w.server.Backend().Dispatcher.NewSession("")
		defer s.Close()
		s.Authorization, s.Fabric, s.Region = "apikey "+rootKey, "unopened", "eu"
		_, err := dispatch.Run(api.ViaOwner(t.Context()), s, command.Get{Collection: "c", Key: "eu:a"})
		if err == nil || api.AsError(err).Code != api.FabricNotFound || w.lastHop.Load() == nil || *w.lastHop.Load() != owner {
			t.Errorf("want the answer of the owner: %v", err)
		}
	})
}

func TestPartsRunWhileTheirBackendDrains(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		w.intercept("command", func(ctx context.Context, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			w.outsider.Backend().Drain(expired) // between the truncation and the inserts
			return serve(ctx, in)
		})
		w.expectReply(`"created":2`, `POST /import?collection=c&type=list&overwrite=true [{"r":"eu"},{"r":"us"}]`)
	})
}

func TestOpaqueRequestToAFrozenOwnerMeetsItsDeadline(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		const frozen = 30 * time.Second
		defer w.planet.Delay(followerC, owner, frozen)()
		began := time.Now()
		for _, request := range []string{`POST /collection {"name":"c"}`, `POST /import?collection=c&type=list [{}]`, `POST /batch -`, `GET /changes `} {
			words := strings.SplitN(request, " ", 3)
			got := w.sendUnchecked(words[0], base+words[1], words[2], deadlineHeader, "100ms")
			if time.Since(began) >= frozen {
				t.Fatalf("%s has waited for the end of the connection", request)
			}
			if unsent := strings.Contains(got.Body.String(), "Nothing was written"); !unsent && !strings.Contains(got.Body.String(), `"inDoubt":true`) {
				t.Errorf("%s: %d %s", request, got.Code, got.Body)
			}
		}
	})
}

func TestUntrustedCertificateIsNotVouchedFor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		chain := []*x509.Certificate{w.certify("lamp")}
		device := credential.Certificate(w.authorities, chain, time.UnixMilli(w.server.Service().Now()))
		if device.Proof().Holder.Scope == "" {
			t.Fatal("a trusted certificate has no proof")
		}
		if err := w.authorities[0].Load(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: w.certify("lamp").Raw})); err != nil {
			t.Fatal(err)
		}
		if proof := device.Proof(); *proof != (credential.Proof{}) {
			t.Errorf("the receiver would accept %+v", proof)
		}
	})
}
