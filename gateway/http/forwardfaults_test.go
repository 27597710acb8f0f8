package http

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
)

func TestMemberRefusesAReadLabelledAsACount(t *testing.T) {
	t.Parallel()
	w := newRowsWorld(t, feature.Commands)
	w.good(202, "POST", base+"/document/c", `{"_key":"a","r":"eu"}`)
	encoded := func(operation string) []byte {
		c := command.NewEncoder(nil)
		start := len(c.Message())
		c.Strings(&operation)
		return c.Message()[start:]
	}
	serve := w.handlers["command"]
	w.handlers["command"] = func(ctx context.Context, in regional.Inbound) ([]byte, error) {
		w.policies.Store("eu", region.Aggregates)
		in.Body = bytes.Replace(in.Body, encoded("getDocument"), encoded("countDocuments"), 1)
		return serve(ctx, in)
	}
	w.expectReply("command is malformed", "GET /document/c/eu:a")
}

func TestFailedForwardingIsAudited(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{feature.Commands, feature.Commands - 1} {
		w := newRowsWorld(t, level)
		for method := range w.handlers {
			w.handlers[method] = func(context.Context, regional.Inbound) ([]byte, error) {
				return nil, api.Fail(api.RegionUnreachable, "no member answers")
			}
		}
		w.expectReply("no member answers", "PUT /collection/c/truncate", region.Header, "eu")
		if got := w.auditEntries("operation=truncateCollection"); len(got) != 1 {
			t.Errorf("level %d: want one entry: %q", level, got)
		}
	}
}

func TestPartsRunWhileTheirBackendDrains(t *testing.T) {
	t.Parallel()
	w := newRowsWorld(t, feature.Commands)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	serve := w.handlers["command"]
	w.handlers["command"] = func(ctx context.Context, in regional.Inbound) ([]byte, error) {
		w.outsider.backend.Drain(expired) // between the truncation and the inserts
		return serve(ctx, in)
	}
	w.expectReply(`"created":2`, `POST /import?collection=c&type=list&overwrite=true [{"r":"eu"},{"r":"us"}]`)
}

func TestOpaqueRequestToAFrozenOwnerMeetsItsDeadline(t *testing.T) {
	t.Parallel()
	w := newMachinesWorld(t)
	near, far := net.Pipe()
	w.machines[machineroute.Owner].proxy = peer.NewProxy(func(context.Context) (net.Conn, error) { return near, nil })
	rescue := time.AfterFunc(30*time.Second, func() { _ = far.Close() })
	got := w.sendUnchecked("POST", base+"/collection", `{"name":"c"}`, deadlineHeader, "700ms")
	if !rescue.Stop() {
		t.Error("the request has waited for the end of the connection")
	}
	if unsent := strings.Contains(got.Body.String(), "Nothing was written"); !unsent && !strings.Contains(got.Body.String(), `"inDoubt":true`) {
		t.Errorf("%d %s", got.Code, got.Body)
	}
}

func TestUntrustedCertificateIsNotVouchedFor(t *testing.T) {
	t.Parallel()
	w := newPublishWorld(t, feature.Commands)
	chain := []*x509.Certificate{w.certify("lamp")}
	device := credential.Certificate(w.authorities, chain, time.UnixMilli(w.server.service.Now()))
	if device.Proof().Holder.Scope == "" {
		t.Fatal("a trusted certificate has no proof")
	}
	if err := w.authorities[0].Load(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: w.certify("lamp").Raw})); err != nil {
		t.Fatal(err)
	}
	if proof := device.Proof(); *proof != (credential.Proof{}) {
		t.Errorf("the receiver would accept %+v", proof)
	}
}
