package node_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// The client's trace and span IDs, and a marker for data that must never appear in a span.
const (
	clientTrace  = "0af7651916cd43dd8448eb211c80319c"
	clientSpan   = "b7ad6b7169203331"
	confidential = "confidential"
)

// spanCollector is a mock of an OTLP/HTTP collector.
type spanCollector struct {
	t     *testing.T
	spans sync.Map // collectedSpan by id
}

type collectedSpan struct{ parent, label string }

func (c *spanCollector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the location is stopping
	}
	var data otlp.TracesData
	if err := proto.Unmarshal(body, &data); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("X-Key") != confidential {
		c.t.Errorf("an export to %s with %v: %v", r.URL, r.Header, err)
	}
	if bytes.Contains(body, []byte(confidential)) || bytes.Contains(body, []byte(key)) {
		c.t.Errorf("the spans hold data or a credential: %s", &data)
	}
	for _, resource := range data.ResourceSpans {
		var location string
		for _, a := range resource.Resource.Attributes {
			if a.Key == "selvedge.location" {
				location = a.Value.GetStringValue()
			}
		}
		for _, span := range resource.ScopeSpans[0].Spans {
			label := location + " " + span.Name
			if span.Status.GetCode() == otlp.Status_STATUS_CODE_ERROR {
				label += " failed"
			}
			if hex.EncodeToString(span.TraceId) != clientTrace {
				c.t.Errorf("%s is in another trace", label)
			}
			c.spans.Store(hex.EncodeToString(span.SpanId), collectedSpan{hex.EncodeToString(span.ParentSpanId), label})
		}
	}
}

// chain returns the labels from the client's span down to one span, or nil while one of them is missing.
func (c *spanCollector) chain(id string) (labels []string) {
	for id != clientSpan {
		found, _ := c.spans.Load(id)
		span, ok := found.(collectedSpan)
		if !ok {
			return nil
		}
		labels, id = slices.Insert(labels, 0, span.label), span.parent
	}
	return labels
}

// await waits for a span whose chain of labels, joined by ", ", equals chain, and returns its id.
func (c *spanCollector) await(chain string) (id string) {
	c.t.Helper()
	testplanet.Await(c.t, chain, func() bool {
		for candidate := range c.spans.Range {
			if id = candidate.(string); strings.Join(c.chain(id), ", ") == chain {
				return true
			}
		}
		return false
	})
	return id
}

// startTracedPair starts fra and tok with tracing, and creates the fabric shop at fra. tok is joining the fabric, but its
// snapshot transfer is held back, so it forwards requests to fra.
func startTracedPair(t *testing.T, collectorURL string) (p *testplanet.Planet, fra, tok caller) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	p = testplanet.New(t)
	p.Configure = func(c *node.Config) {
		c.Tracing = node.TracingConfig{Endpoint: collectorURL, Headers: []string{"X-Key=" + confidential}, MaxPerSecond: 100}
		c.Functions.Networks = []string{"127.0.0.0/8"}
	}
	p.Add("fra", "tok")
	p.AwaitContact()
	fra, tok = caller{t, p.Node("fra")}, caller{t, p.Node("tok")}
	check(fra.to.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}))
	makeCollection(t, p.Fabric("fra", "shop"), "gates")
	fra.expect(200, "", "POST", "collection", `{"name":"orders","events":true}`)
	join := node.HoldCopy(tok.to, "demo", "shop")
	check(fra.to.SetFabricLocations(p.Ctx(), "demo", "shop", p.Locations(), false))
	same(t, p.Fabric("fra", "_system"), p.Fabric("tok", "_system"))
	check(join(p.Ctx()))
	p.Await("the joining location is ready", func() bool { return tok.to.Health().Ready })
	return p, fra, tok
}

// The function keeps failing until fra, which committed the order, has left the fabric. It then runs at tok, which can have the
// trace context only through replication.
func TestOneTraceFromRequestToWebhook(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		spans := &spanCollector{t: t}
		collector := testnet.NewServer(t, spans)
		t.Cleanup(collector.Close)
		var received sync.Map
		webhook := testnet.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { received.Store(r.Header.Get("Traceparent"), true) }))
		t.Cleanup(webhook.Close)
		p, fra, tok := startTracedPair(t, collector.URL)
		code := fmt.Sprintf(`export default (event, db) => {
  if (!db.get('gates', 'open')) throw new Error(event.key)
  db.request('%s/' + event.key, {body: event.value, headers: {Authorization: event.key}})
}`, webhook.URL)
		fra.expect(200, "", "PUT", "functions/notify", fmt.Sprintf(`{"stream":"orders:events","attempts":100,"hosts":[%q],"code":%q}`, webhook.Listener.Addr(), code))

		tok.expectFrom("fra", 201, "", "POST", "document/orders?waitForSync=true", `{"_key":"`+confidential+`"}`, "Traceparent", "00-"+clientTrace+"-"+clientSpan+"-01")
		tok.to.Deafen("demo", "shop", false) // lets tok's snapshot transfer proceed
		const committed = "tok insertDocuments, tok forward, fra insertDocuments, fra commit, "
		spans.await(committed + "fra process orders:events failed, fra function notify failed")
		same(t, p.Fabric("fra", "shop"), p.Fabric("tok", "shop"))
		p.Await("fra leaves the fabric", func() bool { return fra.to.Leave(p.Ctx(), "demo", "shop", true) == nil })
		put(t, p.Fabric("tok", "shop"), "gates", "open", 1)

		spans.await(committed + "tok process orders:events, tok function notify")
		post := spans.await(committed + "tok process orders:events, tok commit, tok process notify-requests, tok POST")
		if _, ok := received.Load("00-" + clientTrace + "-" + post + "-01"); !ok {
			t.Error("the webhook did not get the span of its request as traceparent")
		}
	})
}

// A 404 fails the span of the client that receives it, but not that of the server that sends it.
func TestTraceOfAFetchAndOfAMissingDocument(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		spans := &spanCollector{t: t}
		collector := testnet.NewServer(t, spans)
		t.Cleanup(collector.Close)
		var received sync.Map
		receiver := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if received.Store(r.Method, r.Header.Get("Traceparent")); r.Method == http.MethodGet {
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(receiver.Close)
		_, fra, tok := startTracedPair(t, collector.URL)
		code := fmt.Sprintf(`export default async () => {
  await fetch('%[1]s/%[2]s')
  await fetch('%[1]s', {method: 'PUT', headers: {traceparent: 'own'}})
}`, receiver.URL, confidential)
		fra.expect(200, "", "PUT", "functions/ask", fmt.Sprintf(`{"action":true,"hosts":[%q],"code":%q}`, receiver.Listener.Addr(), code))
		const parent = "00-" + clientTrace + "-" + clientSpan + "-01"
		fra.expect(200, "", "POST", "functions/ask/call", "{}", "Traceparent", parent)
		fra.expect(404, "", "GET", "document/orders/"+confidential, "", "Traceparent", parent)
		tok.expectFrom("fra", 404, "", "GET", "document/orders/"+confidential, "", "Traceparent", parent)

		spans.await("fra getDocument")
		spans.await("tok getDocument")
		spans.await("fra callFunction, fra function ask, fra PUT")
		get := spans.await("fra callFunction, fra function ask, fra GET failed")
		for method, want := range map[string]string{"GET": "00-" + clientTrace + "-" + get + "-01", "PUT": "own"} {
			if got, _ := received.Load(method); got != want {
				t.Errorf("%s has the traceparent %v, want %s", method, got, want)
			}
		}
	})
}
