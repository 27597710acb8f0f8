package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// routedFabric has two regions (geo-partitions). Other locations may forward requests to eu (fra and lon), but may read only
// aggregates from us (nyc).
type routedFabric struct{ regionFabric }

// expect checks the status of a request and a part of its reply. The request is "LOCATION METHOD PATH BODY".
func (f routedFabric) expect(status int, text, request string, header ...string) regionReply {
	f.t.Helper()
	parts := append(strings.SplitN(request, " ", 4), "")
	reply := f.send(parts[0], parts[1], parts[2], parts[3], header...)
	if reply.status != status || !strings.Contains(reply.body, text) {
		f.t.Errorf("%s %.40q: %d %s, want %d with %s", request, header, reply.status, reply.body, status, text)
	}
	return reply
}

// regionsRouting checks that each request reaches the region of its rows. The placement "by" takes a row's region from a field,
// and "here" from the receiving location. Collections without a placement are global: all locations store them.
func regionsRouting(t *testing.T, p *testplanet.Planet) {
	regions := euAndUS("forward")
	regions[1].Outside = "aggregates"
	f := routedFabric{createRegionFabric(p, "routing", regions...)}
	for _, spec := range []string{`"people","placement":{"by":"region"}`, `"visits","placement":{"here":["us"]}`, `"products"`,
		`"likes","type":3,"placement":{"by":"_from"}`} {
		f.expectStatus(200, "fra", "POST", "/collection", `{"name":`+spec+`}`)
	}
	f.expect(200, "", `fra POST /kv/carts {"placement":{"by":"_key"}}`)
	f.expect(200, "", `fra POST /kv/settings`)
	f.expect(202, "", `fra PUT /kv/settings/value {"_key":"tax","value":19}`)
	f.expect(202, "", `fra POST /document/products {"_key":"pen","team":"red"}`)
	f.expect(202, "", `fra POST /graph {"name":"g","edgeDefinitions":[{"collection":"likes","from":["people"],"to":["people","products"]}]}`)
	f.awaitReplication()
	f.checkRowRequests()
	f.checkRefusals()
	f.checkGraphs()
	f.checkTransactions()
	f.checkPermissions()
	f.checkIssuerTokens()
	f.checkNewMember()
	f.checkSubjectStates()
}

func (f routedFabric) checkRowRequests() {
	inserted := f.expect(202, `"eu:ana"`, `nyc POST /document/people {"_key":"ana","region":"eu","team":"red"}`)
	if to := inserted.header.Get("Location"); !strings.Contains(to, "/routing/_api/") {
		f.t.Errorf("Location: %s", to)
	}
	for _, location := range []string{"fra", "lon", "nyc"} {
		for _, route := range []string{"document", "why", "provenance"} {
			f.expect(200, "", location+" GET /"+route+"/people/eu:ana", "Selvedge-Session", inserted.header.Get("Selvedge-Session"))
		}
	}
	f.expect(202, `"us:bob"`, `nyc POST /document?collection=people {"_key":"bob","region":"us"}`)
	f.expect(202, `"us:`, `nyc POST /document/visits {}`)
	f.expect(200, `"count":1`, `fra GET /collection/people/count?region=us`)
	first := f.expect(202, "", `nyc POST /document/people {"region":"eu"}`, "Idempotency-Key", "k", "Selvedge-Durability", "2")
	f.expect(202, first.body, `nyc POST /document/people {"region":"eu"}`, "Idempotency-Key", "k")
	f.expect(202, "", `fra PUT /kv/carts/value {"_key":"eu:ana","value":7}`, region.Header, "eu")
	f.expect(200, `"value":7`, `fra GET /kv/carts/value/eu:ana`)

	cursor := f.expect(201, `"hasMore":true`, `nyc POST /cursor {"query":"FOR i IN 1..4 RETURN i","batchSize":1}`, region.Header, "eu").field("id").Str()
	for i, location := range []string{"nyc", "fra", "lon"} {
		f.expect(200, fmt.Sprintf("[%d]", i+2), location+" PUT /cursor/"+cursor)
	}
	job := f.expect(202, "", `nyc GET /document/people/eu:ana`, "X-C8-Async", "store").header.Get("X-C8-Async-Id")
	testplanet.Await(f.t, "the job ends", func() bool { return f.send("nyc", "GET", "/job/"+job, "").status == 200 })
	f.expect(200, "eu:ana", "nyc PUT /job/"+job)
	f.expect(200, `"count":2`, "nyc POST /batch --x\r\n\r\nGET /collection/people/count\r\n--x--", region.Header, "eu")

	created := f.expect(200, "", `nyc POST /collection {"name":"late","placement":{"by":"region"}}`)
	f.expect(202, "", `lon POST /document/late {"region":"eu"}`, "Selvedge-Session", created.header.Get("Selvedge-Session"))
}

// checkRefusals checks the errors of routing. Status 421 means that the request must be sent to a location inside the region.
// "wrong-scope" means that the operation cannot run where it was directed, such as a write to a global collection in a region.
func (f routedFabric) checkRefusals() {
	f.expect(421, `"region":"us","urls":["`+f.planet.Node("nyc").URL(), `fra GET /document/people/us:bob`)
	f.expect(421, "aggregates", `fra POST /document/people {"region":"us"}`)
	f.expect(421, "cannot be forwarded", `nyc GET /changes?collection=people&region=eu`)
	f.expect(421, "cannot be forwarded", `nyc GET /mesh`, region.Header, "eu")
	f.expect(200, "lon", `fra GET /mesh`, region.Header, "eu")
	f.expect(404, "region-not-found", `fra POST /document/people {"region":"mars"}`)
	f.expect(400, "bad-key", `fra GET /document/people/ana`)
	f.expect(400, "lacks the field", `fra POST /document/people {}`)
	f.expect(400, "location fra is in none", `fra POST /document/visits {}`)
	f.expect(400, "wrong-scope", `fra DELETE /collection/people?region=eu`)
	for _, request := range []string{`GET /document/people/us:bob`, `POST /document/people {"region":"us"}`, `DELETE /document/products/pen`,
		`POST /document/visits {}`, `POST /collection {"name":"x"}`, `POST /document/_graphs {}`, `GET /version`} {
		f.expect(400, "wrong-scope", "fra "+request, region.Header, "eu")
	}
	regionFabric{f.t, f.planet, "routing.eu"}.expectStatus(404, "fra", "GET", "/document/people/eu:ana", "")

	// A location that still knows an older policy sends the request, and the member refuses it.
	reply, err := locationroute.NewRegions(f.directory("fra")).Send(testplanet.Ctx(f.t), locationroute.Destination{Ref: f.ref("us")},
		&locationroute.Request{Method: "GET", Target: "/_fabric/routing/_api/document/people/us:bob", Header: http.Header{"Authorization": {"apikey " + key}}})
	if f.must(err); reply.Status != 421 {
		f.t.Errorf("the region served a request from a location outside it: %s", reply.Body)
	}
}

func (f routedFabric) checkGraphs() {
	f.expect(202, "eu:eve", `fra POST /graph/g/vertex/people {"_key":"eve","region":"eu"}`)
	edge := f.expect(202, "eu:eve:", `fra POST /graph/g/edge/likes {"_from":"people/eu:eve","_to":"products/pen"}`).field("edge._key").Str()
	f.expect(400, "region us", `fra POST /graph/g/edge/likes {"_from":"people/eu:eve","_to":"people/us:bob"}`)
	f.expect(200, edge, `fra GET /edges/likes?vertex=people/eu:eve&direction=out`)
	f.expect(421, "region us", `fra GET /edges/likes?vertex=products/pen`)
	f.expect(200, "", `nyc GET /edges/likes?vertex=products/pen`)
	f.expect(421, "region us", `fra DELETE /graph/g/vertex/products/pen`)
	f.expect(202, "", `fra DELETE /graph/g/vertex/people/eu:eve`)
	f.expect(404, "", `fra GET /graph/g/edge/likes/`+edge)
}

func (f routedFabric) checkTransactions() {
	const batch = `nyc POST /batch/atomic {"operations":[{"op":"update","collection":"people","key":"eu:ana","document":{"n":1}},`
	f.expect(202, "", batch+`{"op":"kvset","collection":"carts","key":"eu:ana","value":8}]}`)
	f.expect(400, `region eu and \"people\" in region us`, batch+`{"op":"remove","collection":"people","key":"us:bob"}]}`)
	f.expect(400, `global collection \"products\"`, batch+`{"op":"insert","collection":"products","document":{}}]}`)
	f.awaitReplication()

	const begin = `nyc POST /transaction/begin {"collections":{"write":"people","read":["products"]}}`
	f.expect(201, ".us.nyc", `nyc POST /transaction/begin {"collections":{"write":["visits"]}}`)
	txHeader := []string{"X-Gdn-Trxid", f.expect(201, "", begin, region.Header, "eu").field("result.id").Str()}
	f.expect(202, "", `nyc PATCH /document/people/eu:ana {"n":2}`, txHeader...)
	for path, text := range map[string]string{"document/people/eu:ana": `"n":2`, "document/products/pen": "red", "collection/products/count": `"count":1`,
		"export/products": "red", "kv/settings/value/tax": "19", "kv/settings/keys": "tax", "kv/settings/count": `"count":1`} {
		f.expect(200, text, "nyc GET /"+path, txHeader...)
	}
	f.expect(400, "wrong-scope", `nyc POST /document/products {}`, txHeader...)
	f.expect(400, "region us", `nyc GET /document/people/us:bob`, txHeader...)
	f.expect(200, "committed", `nyc PUT /transaction/`+txHeader[1])
	txHeader[1] = f.expect(201, "", `fra POST /transaction/begin`).field("result.id").Str()
	f.expect(200, "eu:ana", `fra GET /document/people/eu:ana`, txHeader...)
	f.awaitReplication()

	script := func(code string) string {
		return fmt.Sprintf(`nyc POST /transaction {"action":%q}`, "function () { const db = require('@arangodb').db; "+code+" }")
	}
	f.expect(200, `"red2"`, script(`return db.products.document('pen').team + db.people.document('eu:ana').n`))
	f.expect(200, `"us:cy"`, script(`return db.people.insert({_key: 'cy', region: 'us'})._key`))
	f.expect(400, "wrong-scope", script(`db.people.remove('us:cy'); db.people.remove('eu:ana')`))
	f.expect(400, "wrong-scope", script(`db.products.remove('pen'); db.people.remove('us:cy')`))
	f.expect(200, `"result":`, script(`return db.people.count()`))
	f.expect(200, "", `nyc GET /document/people/us:cy`)
}

func (f routedFabric) checkPermissions() {
	const role = `fra PUT /role/mate {"collections":{"people":["read"]},"rows":{"people":"d.team IN @teams"},` +
		`"memberships":{"teams":{"collection":%q,"where":{"_key":"@user"},"select":"team"}}}`
	f.expect(400, "placed", fmt.Sprintf(role, "people"))
	f.expect(200, "", fmt.Sprintf(role, "products"))
	authHeader := []string{"Authorization", "bearer " + f.expect(201, "", `fra POST /ticket {"roles":["mate"],"attributes":{"user":"pen"}}`).field("ticket").Str()}
	f.awaitReplication()
	f.expect(200, "", `nyc GET /document/people/eu:ana`, authHeader...)
	f.expect(404, "document-not-found", `nyc GET /document/people/us:bob`, authHeader...)
	f.expect(404, "collection-not-found", `fra GET /kv/carts/value/us:bob`, authHeader...)
	f.expect(403, "", `fra DELETE /document/people/us:bob`, authHeader...)
	f.expect(200, "", `fra PUT /subject-limits {"streams":1}`)
	f.expect(201, "", `fra POST /transaction/begin?region=eu`, authHeader...)
	f.expect(429, "", `fra POST /transaction/begin?region=eu`, authHeader...)
	f.expect(200, "", `fra POST /ticket/revoke {"subject":"pen"}`)
	f.expect(401, "revoked", `fra GET /document/people/eu:ana`, authHeader...)
	f.expect(401, "", `fra DELETE /document/people/us:bob`, "Authorization", "apikey demo.root.wrong")

	refusals := 0
	for _, entry := range (regionFabric{f.t, f.planet, "_system"}).expectStatus(200, "fra", "GET", "/audit?operation=removeDocument", "").field("result").Items() {
		if text := string(value.AppendJSON(nil, entry)); strings.Contains(text, `"routing"`) {
			if refusals++; strings.Contains(text, "us:bob") || strings.Contains(text, "127.0.0.1") {
				f.t.Errorf("audit entry: %s", text)
			}
		}
	}
	if refusals != 2 {
		f.t.Errorf("%d refusals were audited, want 2", refusals)
	}
}

func (f routedFabric) checkIssuerTokens() {
	provider := new(issuertest.Provider)
	server := testnet.NewUnstartedServer(f.t, provider)
	provider.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	defer server.Close()
	f.expect(200, "", `fra PUT /issuers/app {"issuer":"`+provider.URL+`","audience":"shop","roles":["read"]}`)
	f.awaitReplication()
	authHeader := []string{"Authorization", "bearer " + provider.Token(time.Now(), "kim", nil)}
	f.expect(200, "", `nyc GET /document/people/eu:ana`, authHeader...)
	f.expect(403, "", `nyc PATCH /document/people/eu:ana {}`, authHeader...)
}

// checkNewMember adds nyc to the region eu. Reads at nyc must succeed from then on, even before it has copied the rows.
func (f routedFabric) checkNewMember() {
	f.expect(200, "", `nyc PATCH /regions/eu {"locations":["fra","lon","nyc"]}`)
	testplanet.Await(f.t, "the new member answers", func() bool {
		reply := f.expect(200, "red", `nyc GET /document/people/eu:ana`, "Selvedge-Deadline", "30s")
		return f.t.Failed() || reply.header.Get("X-Gdn-Region") == "nyc"
	})
}

// checkSubjectStates checks the replies for data subjects (a person and their rows) that are moving, moved or erased. It writes
// their state records directly and without pending work, so that no background move or erasure changes them.
func (f routedFabric) checkSubjectStates() {
	us := f.open("nyc", "us")
	f.must(reserved.Ensure(testplanet.Ctx(f.t), us, reserved.Subjects))
	for subject, record := range map[string]string{"us:moving": `{"state":"moving"}`, "us:moved": `{"state":"closed","to":"eu:new"}`, "us:erased": `{"state":"closed"}`} {
		write := fabric.NewWrite(fabric.Upsert, reserved.Subjects, region.RecordKey(subject), value.Lazy([]byte(record)))
		_, err := us.Commit(testplanet.Ctx(f.t), fabric.Transaction{Writes: []fabric.Write{write}})
		f.must(err)
	}
	for _, request := range []string{"GET /document/people/%s", "GET /why/people/%s", "DELETE /kv/carts/value/%s:x", "GET /edges/likes?direction=out&vertex=people/%s",
		`POST /document/people {"_key":"%s","region":"us"}`} {
		f.expect(410, "subject-erased", "nyc "+fmt.Sprintf(request, "us:erased"))
		f.expect(308, `"movedTo":"eu:new"`, "nyc "+fmt.Sprintf(request, "us:moved"))
	}
	if to := f.expect(308, "", "nyc GET /kv/carts/value/us:moved:x").header.Get("Location"); !strings.HasSuffix(to, "/routing/_api/kv/carts/value/eu:new:x") {
		f.t.Errorf("Location: %s", to)
	}
	f.expect(200, "subject-erased", `nyc PUT /document/people?onlyget=true&region=us ["us:bob","us:erased"]`)
	testplanet.Await(f.t, "a read gives up on a moving subject", func() bool {
		return f.send("nyc", "GET", "/document/people/us:moving", "", "Selvedge-Deadline", "300ms").field("errorCode").Str() == "subject-moving"
	})
	f.checkHiddenSubjectStates()
	f.checkHiddenSubjectsOfAppends()
}

// checkHiddenSubjectsOfAppends checks that messages and points get one refusal for moved and erased subjects, except from the subject itself.
func (f routedFabric) checkHiddenSubjectsOfAppends() {
	f.expect(202, "", `nyc POST /streams/clicks {"placement":{"by":"_key"}}`)
	f.expect(200, "", `nyc POST /collection {"name":"pulse","placement":{"by":"who"},"timeseries":{"time":"at","series":["who","by"],"values":["v"]}}`)
	f.expect(200, "", `nyc PUT /role/appends {"collections":{"clicks":["read","write"],"pulse":["read","write"],"people":["read","write"]},`+
		`"rows":{"clicks":"d.by == @user","pulse":"d.by == @user","people":"d.by == @user"}}`)
	f.awaitReplication()
	for _, c := range []struct {
		user, subject string
		status        int
		text          string
	}{{"bob", "us:moved", 400, "use another key"}, {"bob", "us:erased", 400, "use another key"},
		{"moved", "us:moved", 308, "eu:new"}, {"erased", "us:erased", 410, "subject-erased"}} {
		ticket := f.expect(201, "", `nyc POST /ticket {"roles":["appends"],"attributes":{"user":"`+c.user+`"}}`).field("ticket").Str()
		caller := []string{"Authorization", "bearer " + ticket}
		fill := strings.NewReplacer("SUBJECT", c.subject, "USER", c.user).Replace
		const publish = `nyc POST /streams/clicks/messages [{"key":"SUBJECT/phone","value":{"by":"USER"}}]`
		const insertPoint = `nyc POST /document/pulse {"who":"SUBJECT","by":"USER","at":1,"v":1}`
		for _, request := range []string{publish, insertPoint, `nyc POST /timeseries/pulse [{"who":"SUBJECT","by":"USER","at":[1],"v":[1]}]`,
			`nyc POST /cursor {"query":"INSERT {who: 'SUBJECT', by: 'USER', at: 1, v: 1} INTO pulse"}`,
			`nyc POST /batch/atomic {"operations":[{"op":"insert","collection":"people","document":{"region":"us","by":"USER"}},` +
				`{"op":"publish","stream":"clicks","key":"SUBJECT","value":{"by":"USER"}}]}`} {
			f.expect(c.status, c.text, fill(request), append(caller, region.Header, "us")...)
		}
		id := f.expect(201, "", `nyc POST /transaction/begin?region=us {"collections":{"write":["clicks","pulse"]}}`, caller...).field("result.id").Str()
		for _, request := range []string{publish, insertPoint} {
			f.expect(c.status, c.text, fill(request), append(caller, "X-Gdn-Trxid", id)...)
		}
		f.expect(200, "", "nyc DELETE /transaction/"+id, caller...)
		if c.user != "bob" {
			continue
		}
		for _, name := range []string{"clicks", "pulse"} {
			read := func(subject string) int {
				return f.send("nyc", "GET", "/document/"+name+"/"+subject, "", caller...).status
			}
			if got, want := read(c.subject), read("us:unknown"); got != want {
				f.t.Errorf("a read of %s/%s: got %d, want %d", name, c.subject, got, want)
			}
		}
	}
}

// checkHiddenSubjectStates checks that a caller whose row rule may have hidden a document does not learn the state of its subject.
func (f routedFabric) checkHiddenSubjectStates() {
	f.expect(200, "", `nyc PUT /role/own {"collections":{"people":["read","write"],"likes":["read"]},`+
		`"rows":{"people":"d._key == @user AND d.team == 'red'","likes":"d.by == @user"}}`)
	as := func(user string) []string {
		ticket := f.expect(201, "", `nyc POST /ticket {"roles":["own"],"attributes":{"user":"`+user+`"}}`).field("ticket").Str()
		return []string{"Authorization", "bearer " + ticket}
	}
	bob := as("us:bob")
	for _, name := range []string{"us:moving", "us:moved", "us:erased"} {
		f.expect(404, "document-not-found", "nyc GET /document/people/"+name, bob...)
		f.expect(404, "document-not-found", "nyc DELETE /document/people/"+name, bob...)
		f.expect(403, "", `nyc POST /document/people {"_key":"`+name+`","region":"us","team":"red"}`, bob...)
		f.expect(200, "document-not-found", `nyc PUT /document/people?onlyget=true&region=us ["`+name+`"]`, bob...)
		f.expect(200, `"edges":[]`, "nyc GET /edges/likes?direction=out&vertex=people/"+name, bob...)
	}
	f.expect(308, "eu:new", "nyc GET /document/people/us:moved", as("us:moved")...)
	f.expect(308, "eu:new", "nyc GET /document/people/us:moved", as("eu:new")...)
	f.expect(410, "", "nyc GET /document/people/us:erased", as("us:erased")...)

	f.expect(200, "", `nyc PUT /role/own {"collections":{"people":["read","write"],"likes":["read"]},"rows":{"people":"d.owner == @user","likes":"d.by == @user"}}`)
	for _, name := range []string{"us:moving", "us:moved", "us:erased"} {
		f.expect(404, "document-not-found", "nyc GET /document/people/"+name, bob...)
		f.expect(404, "document-not-found", "nyc PATCH /document/people/"+name+" {}", bob...)
		f.expect(200, `"edges":[]`, "nyc GET /edges/likes?direction=out&vertex=people/"+name, bob...)
		if name != "us:moving" {
			f.expect(409, "exists already", `nyc POST /document/people {"_key":"`+name+`","region":"us","owner":"us:bob"}`, bob...)
		}
	}
	f.expect(308, "eu:new", "nyc GET /document/people/us:moved", as("moved")...)
	f.expect(410, "", `nyc POST /document/people {"_key":"us:erased","region":"us","owner":"erased"}`, as("erased")...)
}

// In a location with several machines, a request must reach the machine that runs its region, even though the region is known
// only after the receiving machine has read the body.
func TestRegionalRequestsFindTheirMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, outsider := withOtherLocation(t, "fra/a1", "fra/a2") // outsider is a client of syd
		owner := p.Owner("fra")
		shop := p.Client(owner, "shop")
		p.Await("the region is created", func() bool {
			_, err := client.Regions{Client: shop}.Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
			return err == nil
		})
		_, err := shop.CreateCollection(p.Ctx(), client.CollectionSpec{Name: "people", Placement: &client.Placement{By: "region"}})
		p.Must(err)
		doc := map[string]string{"region": "eu", "text": strings.Repeat("x", 10_000)}
		p.Await("the outsider knows the collection", func() bool {
			_, err := outsider.Insert(p.Ctx(), "people", doc, client.WriteOptions{})
			return err == nil
		})
		for _, regionAt := range []string{p.Peers(owner)[0], owner} {
			moveFabric(p, "shop.eu", regionAt)
			moveFabric(p, "shop", p.Peers(regionAt)[0])
			for _, c := range []*client.Client{shop, p.Client(p.Peers(owner)[0], "shop"), outsider} {
				inserted, err := c.Insert(p.Ctx(), "people", doc, client.WriteOptions{})
				p.Must(err)
				_, err = c.Get(p.Ctx(), "people", inserted.Key, new(map[string]any))
				p.Must(err)
				tx, err := c.InRegion("eu").Begin(p.Ctx(), client.TransactionOptions{Write: []string{"people"}})
				p.Must(err)
				_, err = tx.Insert(p.Ctx(), "people", doc, client.WriteOptions{})
				p.Must(err)
				p.Must(tx.Commit(p.Ctx()))
			}
		}
	})
}
