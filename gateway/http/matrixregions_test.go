package http_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// This file runs the authorization matrices on placed (geo-partitioned) collections, at a location that stores the region (a
// member) and at one that does not (an outsider). It uses the same lists of paths, streams and operations, so the completeness
// checks cover it: a new path must work in a region, or be listed here and be refused.

var euRegionHeader = []string{region.Header, "eu"}

// provision creates the streams of pipelines and functions in a region, as their runners do. It leaves out those that no region has.
func (m *readMatrix) provision(f *fabric.Fabric) {
	ctx := m.t.Context()
	m.good(400, "PUT", base+"/pipelines/ask", `{"text":`+value.String(connectorPipeline).String()+`}`) // the pipeline with HTTP and Kafka connectors is refused
	m.streams = slices.DeleteFunc(m.streams, func(s derivedStream) bool {
		return strings.HasPrefix(s.name, "ask-") || strings.HasPrefix(s.name, "function-")
	})
	m.good(202, "POST", base+"/document/members", `{"_key":"last"}`) // ends the feed of the parent
	m.good(200, "GET", base+"/collection/orders/count", "")          // copies the definitions
	defined, err := pipelinerunner.ListInherited(f)
	for _, d := range defined {
		program, bad := pipeline.Read(d.Text)
		if bad != nil {
			m.t.Fatal(bad)
		}
		for _, s := range pipelinerunner.Targets(d.Name, program) {
			if pipelinerunner.IsOwnStream(d.Name, s.Target) {
				err = errors.Join(err, stream.Ensure(ctx, f, s.Target, false))
			}
		}
		err = errors.Join(err, d.AddSources(ctx, f, program))
	}
	remind, missing := function.Find(ctx, f, "remind")
	if err := errors.Join(err, missing, trigger.Provision(ctx, env.RealClock(), f, &remind),
		stream.Ensure(ctx, f, "watch-faults", false), stream.AddSources(ctx, f, "watch-faults", "orders:events")); err != nil {
		m.t.Fatal(err)
	}
}

// Patterns for the names of read cases.
const (
	readsDefinitions = `saved quer|^(get|list)(Worker|Deployment|Pipeline|StreamApp)`
	needsMember      = `^followChanges|^(read|consume)BySocket|^MQTT|^pullMessages|^readMessages`
	needsHeader      = `^followChanges(BySocket)?$|^runQuery -retained`
	takesNoHeader    = `^takeJob`
)

func TestReadMatrixInRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t, heldRunners)
		w.placeShop() // stores the rows of the test collections in the region eu
		m := newReadMatrix(t, w.world, w.member.Service(), euRegionHeader...)
		paths := slices.DeleteFunc(readPaths(), func(p readPath) bool {
			// No region has keys of Redis.
			return regexp.MustCompile(readsDefinitions).MatchString(p.operation+" "+p.variant) || strings.HasPrefix(p.operation, "runRedis")
		})
		paths = append(paths, readPath{operation: "followChanges", variant: "a collection", filtersRows: true,
			read: viaEventStream("GET", "/changes?collection=orders&since=start", "", "the last change")}) // which viaCollectionStream has written
		// check expects that the cases whose names match refused fail even for root, and runs the matrix on the others.
		check := func(situation, refused string, header ...string) {
			t.Log(situation)
			m.sendUnchecked("DELETE", base+"/streams/mqtt", "") // a caller with topics has made it, and it would accept any filter
			m.allCallers[0].name += "x"                         // for subscriptions that have not been consumed

			m.allCallers[0].header = slices.Concat(m.allCallers[0].header[:2], header) // root's credentials, then the given header
			isRefused, refusal := regexp.MustCompile(refused), regexp.MustCompile(`wrong-scope|outside-region|^refused with|not-found`)
			checkReadCases(t, m, slices.DeleteFunc(m.readCases(paths), func(c readCase) bool {
				if !isRefused.MatchString(c.name) {
					return false
				}
				globalFeed := header == nil && strings.HasPrefix(c.name, "followChanges")
				closedAtOnce := c.root.status == 101 && c.root.answer.body == ""
				// c.root is the reply to root, and c.secrets lists the marker strings (canaries) of the test data that it contains.
				if slices.Contains(c.secrets, rowCanary) || !globalFeed && !closedAtOnce && c.root.status != 421 && !refusal.MatchString(c.root.answer.body) {
					t.Errorf("%s is not refused: %d %.300s", c.name, c.root.status, c.root.answer.body)
				}
				return true
			}), header...)
		}
		check("at a member, with the header", takesNoHeader, euRegionHeader...)
		m.streams = m.streams[:1] // without the header, the others are the parent's streams of the same names
		check("at a member, without the header", needsHeader)
		w.use(w.outsider)
		m.service = w.outsider.Service()
		m.address = m.listen()
		check("at an outsider, with the header", needsMember+`|^askStreamApp|`+takesNoHeader, euRegionHeader...)
		check("at an outsider, without the header", needsHeader)
		w.setPolicy("eu", region.Refuse) // the region now refuses requests through outsiders
		check("at a refused outsider, with the header", `.`, euRegionHeader...)
		w.setPolicy("us", region.Refuse) // otherwise readers of streams would wait for messages of us
		check("at a refused outsider, without the header", `.`)
	})
}

// TestMatrixOfWritesInRegions is TestMatrix for the operations that write rows. Requests name no region unless they must, so
// the server splits bulk requests by region.
func TestMatrixOfWritesInRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t, heldRunners)
		w.placeShop()
		m := newMatrixIn(w.world, slices.DeleteFunc(matrixCallers(), func(p *matrixCaller) bool {
			return !slices.Contains([]string{"root", "reader", "rows", "insert", "other"}, p.name)
		}))
		w.planet.Await("syd has joined the other fabric", func() bool { // later, that would look like the effect of a request
			return len(w.planet.Fabric("fra", fabricCanary).Status().Members.Remaining()) == 2
		})
		// Wait until all constraints (promises) are active: a later activation would look like the effect of a request.
		for attempt := 0; strings.Contains(m.tenantState(), `"state":"pending"`); attempt++ {
			if attempt == 20 {
				t.Fatal("promises are still pending:", m.sendUnchecked("GET", base+"/collection", "").Body)
			}
			for _, name := range []string{"_system", "_system.eu", "_system.us"} {
				f, err := w.first.Fabric("demo", name)
				if err != nil {
					t.Fatal(err)
				}
				for _, collection := range shopCollections {
					f.Promises().AwaitActive(t.Context(), collection)
				}
			}
		}
		for _, o := range openapi.All() {
			writes := o.Right == operation.Write || o.Right == operation.Admin && o.Transaction == operation.TxJoined
			if !writes || !o.Data || !o.Regional.TakesRegion() || o.Regional == operation.ByPath || o.Path == "" {
				continue
			}
			s := samples[o.ID]
			if o.ID == "sayInRoom" {
				s.header = slices.Concat(s.header, euRegionHeader)
			}
			m.checkOperation(&o, &s)
		}
	})
}

// regionalRows exports the region's rows to detect changes. Counting commits would not work, because regions activate their
// constraints in the background.
func (m *matrix) regionalRows() string {
	var all strings.Builder
	for _, name := range shopCollections {
		got := m.sendUnchecked("GET", base+"/export/"+name+"?limit=0", "", euRegionHeader...)
		if all.Write(got.Body.Bytes()); got.Code != 200 {
			m.t.Errorf("the export of %s: %d %s", name, got.Code, got.Body)
		}
	}
	return all.String()
}
