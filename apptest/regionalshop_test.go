package apptest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/region"
)

// TestRegionalShop runs the guide of that name with one process per location. A region is a geo-partition: its members store
// its rows, and the other locations are outsiders. The test writes canaries (marker strings), and checks that outsiders never
// store them and that members no longer do after an erasure. SELVEDGE_REGION_FAULTS sets a number of further moves and erasures
// under random kills and network partitions.
func TestRegionalShop(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("SELVEDGE_REGION_FAULTS"), "0"))
	must(t, err)
	s := &regionalShop{tappedPlanet: startTappedPlanet(t)}
	s.runGuide()
	s.extend()

	european := canaryCustomer{"eu", "canaryrefuse"}
	customers := []canaryCustomer{european, {"us", "canaryaggregates"}, {forwardRegion, "canaryforward"}}
	for _, c := range customers {
		s.writeDocuments(c)
		s.writeActivity(c)
		s.sendQueries(c)
		s.sendRefused(c)
	}
	mover := canaryCustomer{"eu", "canarymover"}
	s.writeDocuments(mover)
	s.writeConflict(european)
	s.checkStored(customers)
	s.checkOutsiders(append(customers, mover))

	moved := s.moveThroughCrash(mover)
	s.eraseThroughCrash(moved, mover)
	for _, c := range customers {
		s.send(c.members()[0], erasureRequest(c.key()))
	}
	s.crash("lon")
	for _, c := range customers {
		s.awaitErasure(c.key(), c.marker, c.members())
	}
	for round := range rounds {
		s.faultRound(round)
	}

	s.checkOutsiders(customers)
	for _, location := range tappedLocations {
		s.backUp(location)
		s.wantPresent(location, "data", globalControl)
		s.wantPresent(location, "backup", globalControl)
		s.wantAbsent(location, "", "canary", moved, "eu:ben", "ben@example.com")
	}
	s.await(`"result":[65]`, "fra", `POST /cursor {"query":"FOR o IN orders COLLECT AGGREGATE n = SUM(o.total) RETURN n"}`)
}

const (
	// forwardRegion lets outsiders forward requests to its members, which is the one residency policy that the guide does not use.
	forwardRegion = "ca"
	// globalControl is the key of a product, which every search must find at every location.
	globalControl = "globalcontrol"
)

var shopMembers = map[string][]string{"eu": {"fra", "lon"}, "us": {"nyc"}, forwardRegion: {"nyc"}}

// canaryCustomer is a data subject (a person and all their rows) whose texts all begin with a marker. Markers are lower-case
// words, so a full-text index stores them unchanged.
type canaryCustomer struct{ region, marker string }

func (c canaryCustomer) key() string { return c.region + ":" + c.marker + "name" }

func (c canaryCustomer) members() []string { return shopMembers[c.region] }

func (c canaryCustomer) outsiders() []string {
	return slices.DeleteFunc(slices.Clone(tappedLocations), func(l string) bool { return slices.Contains(c.members(), l) })
}

// entryLocation is the location that gets the customer's requests: an outsider, if the policy allows it.
func (c canaryCustomer) entryLocation() string {
	if c.region == forwardRegion {
		return c.outsiders()[0]
	}
	return c.members()[0]
}

// expand substitutes $KEY and $REGION, and replaces ~ with the marker. $PADDING makes a frame large enough to be compressed.
func (c canaryCustomer) expand(text string) string {
	return strings.NewReplacer("$KEY", c.key(), "$REGION", c.region, "~", c.marker, "$PADDING", strings.Repeat("padding ", 1000)).Replace(text)
}

var (
	documentWrites = []string{
		`POST /document/customers {"_key":"~name","region":"$REGION","email":"~unique","~field":"~overwritten","padding":"$PADDING"}`,
		`PATCH /document/customers/$KEY {"~field":"~value"}`,
		`POST /document/orders {"_key":"~order","customer":"$KEY","total":7,"street":"~indexed","note":"~word","taste":[1,2]}`,
		`POST /document/orders {"_key":"~removed","customer":"$KEY"}`,
		`DELETE /document/orders/$KEY:~removed`,
		`PUT /kv/carts/value {"_key":"$KEY","value":"~cart"}`,
		`POST /document/vouchers {"_key":"~strong","customer":"$KEY"}`,
		`POST /document/wallets {"_key":"~bounded","customer":"$KEY","balance":5,"tags":["~element"]}`,
		`POST /document/likes {"_from":"customers/$KEY","_to":"products/tea","reason":"~edge"}`,
	}
	// A subject with messages or points cannot move.
	activityWrites = []string{
		`POST /streams/clicks/messages [{"key":"$KEY","value":"~message"},{"key":"$KEY","value":"~delayed","due":4102444800000}]`,
		`POST /timeseries/visits [{"customer":"$KEY","page":"~point","at":[1896091200000],"seconds":[3]}]`,
		`POST /document/reviews {"customer":"$KEY","text":"~event"}`,
		`POST /batch/atomic {"operations":[{"op":"insert","collection":"orders","document":{"customer":"$KEY","note":"~batch"}}]}`,
	}
)

const storedCanaries = "~name ~unique ~field ~overwritten ~value ~order ~indexed ~word ~removed ~cart ~strong ~bounded ~element ~edge " +
	"~message ~delayed ~point ~event ~batch"

type regionalShop struct {
	*tappedPlanet
	commands *story
	ticket   string // may read, and not write
	writes   int    // numbers the idempotency keys
}

func (s *regionalShop) runGuide() {
	s.expect(200, "fra", `PUT /database/edition {"edition":2}`)
	s.commands = &story{t: s.t, folder: s.folder, port: s.port,
		env: []string{"PATH=" + filepath.Dir(built) + ":" + os.Getenv("PATH"), "SELVEDGE_URL=" + url(s.port)}}
	for _, b := range blocks(s.t, "../docs/regions/shop.md", "") {
		if b.kind == "sh" {
			s.commands.script(b.text)
		}
	}
	if s.commands.checked < 9 {
		s.t.Fatalf("the guide had only %d checks", s.commands.checked)
	}
	s.wantInTraffic("lon", "eu:ben", "ben@example.com")
	s.wantNotInTraffic("nyc", "eu:ben", "ben@example.com")
	s.wantPresent("nyc", "data", "us:cleo", "cleo@example.com")
	for _, location := range shopMembers["eu"] {
		s.wantAbsent(location, "", "eu:ben", "ben@example.com", "us:cleo", "cleo@example.com")
		s.wantNotInTraffic(location, "us:cleo", "cleo@example.com")
	}
}

// extend adds the policy and the kinds of data that the guide leaves out.
func (s *regionalShop) extend() {
	s.expect(201, "fra", `POST /regions {"name":"`+forwardRegion+`","locations":["nyc"],"outside":"forward"}`)
	s.expect(200, "fra", `POST /kv/carts {"placement":{"by":"_key"}}`)
	s.expect(202, "fra", `POST /document/products {"_key":"`+globalControl+`"}`)
	s.commands.script(`selvedge collection create vouchers --place-by customer --strong
		selvedge collection create wallets --place-by customer --crdt balance=counter:min=0,tags=set
		selvedge collection create likes --place-by _from --edges
		selvedge index create orders street
		selvedge index create orders note --type fulltext
		selvedge collection create reviews --place-by customer --events
		selvedge collection create visits --place-by customer --series customer,page --time at --values seconds --rollups 1h
		selvedge stream create clicks --place-by _key
		selvedge role set reader '{"collections": {"customers": ["read"]}}'`)
	s.expect(201, "fra", `POST /index?collection=orders {"type":"inverted","fields":["note"],"analyzer":"text_en"}`)
	s.expect(201, "fra", `POST /index?collection=orders {"type":"vector","fields":["taste"],"params":{"metric":"l2","dimension":2}}`)
	s.ticket = strings.TrimSpace(s.commands.shell("selvedge ticket --role reader --attribute user=eu:canaryticket --life 10m 2>/dev/null"))
	s.commands.shell("selvedge status --wait --timeout 80s")
}

func (s *regionalShop) writeDocuments(c canaryCustomer) { s.write(c, documentWrites) }

func (s *regionalShop) writeActivity(c canaryCustomer) { s.write(c, activityWrites) }

// write sends each request to the customer's entry location and, unless the region forwards requests, to an outsider that must refuse it.
func (s *regionalShop) write(c canaryCustomer, requests []string) {
	for _, request := range requests {
		s.writes++
		s.expect(202, c.entryLocation(), c.expand(request), "Idempotency-Key", fmt.Sprint(c.marker, s.writes))
		if c.region != forwardRegion {
			s.expect(421, c.outsiders()[0], c.expand(request))
		}
	}
}

// sendQueries sends queries that name the customer's region, since constants go to every region that is asked.
func (s *regionalShop) sendQueries(c canaryCustomer) {
	for _, request := range []string{
		`POST /cursor {"query":"FOR o IN orders FILTER o.customer == '$KEY' AND o.street != '~query' RETURN o"}`,
		`POST /cursor {"query":"FOR c IN customers FILTER c._key == @k AND c.email != @e RETURN c","bindVars":{"k":"$KEY","e":"~parameter"}}`,
		`POST /cursor {"query":"UPDATE '$KEY:~order' WITH {gift: '~update'} IN orders RETURN NEW"}`,
	} {
		if reply := s.expect(201, c.entryLocation(), c.expand(request)); !strings.Contains(reply.body, c.key()) {
			s.t.Errorf("%s returns %v", c.expand(request), reply)
		}
		if c.region != forwardRegion {
			s.expect(421, c.outsiders()[0], c.expand(request))
		}
	}
	s.expect(201, "fra", `POST /cursor {"query":"FOR o IN orders COLLECT p = o.product AGGREGATE n = SUM(o.total) RETURN n"}`)
}

// sendRefused sends invalid and unauthorized requests with canaries. It also sends them to a member, whose audit entries replicate to outsiders.
func (s *regionalShop) sendRefused(c canaryCustomer) {
	const update = `PATCH /document/customers/$KEY {"email":"~refused"}`
	root := "apikey " + apiKey
	for _, r := range []struct {
		status              int
		credential, request string
	}{
		{401, "apikey demo.root.wrong", update},
		{401, "", `GET /document/customers/$KEY?note=~refused`},
		{403, "bearer " + s.ticket, update},
		{403, "bearer " + s.ticket, erasureRequest(c.key())},
		{403, "bearer " + s.ticket, `POST /cursor {"query":"REMOVE '$KEY' IN customers"}`},
		{404, "bearer " + s.ticket, `GET /document/orders/$KEY:~order`},
		{400, root, `PATCH /document/customers/$KEY {"email":~malformed`},
		{400, root, `GET /document/customers/~unprefixed`},
		{400, root, `POST /cursor {"query":"FOR c IN customers FILTER '$KEY' ~malformed"}`},
		{404, root, `GET /document/customers/$KEY:~missing`},
		{404, root, `GET /document/customers/mars:~name`},
		{404, root, `GET /document/misspelt/$KEY`},
		{404, root, `GET /misspelt/customers/$KEY`},
		{409, root, `POST /document/customers {"_key":"~twin","region":"$REGION","email":"~unique"}`},
	} {
		request := c.expand(r.request)
		s.expect(r.status, c.members()[0], request, "Authorization", r.credential)
		if reply := s.send(c.outsiders()[0], request, "Authorization", r.credential); reply.status != r.status && reply.status != 421 {
			s.t.Errorf("%s at an outsider: %v, want %d or 421", request, reply, r.status)
		}
	}
}

// writeConflict makes concurrent writes, so that the conflicts feed stores a canary as the losing value.
func (s *regionalShop) writeConflict(c canaryCustomer) {
	s.await(c.expand("~update"), "lon", c.expand("GET /document/orders/$KEY:~order"))
	s.tap.isolate("lon")
	for _, location := range c.members() {
		s.expect(202, location, c.expand(`PATCH /document/orders/$KEY:~order {"gift":"~conflict`+location+`"}`))
	}
	s.tap.heal()
	for _, location := range c.members() {
		s.await(c.expand("~conflict"), location, "GET /conflicts?collection=orders", region.Header, c.region)
	}
}

// checkStored is the positive control: each kind of search finds the texts where they belong.
func (s *regionalShop) checkStored(customers []canaryCustomer) {
	for _, location := range tappedLocations {
		s.expect(200, location, "GET /document/products/"+globalControl)
		texts := []string{globalControl}
		for _, c := range customers {
			if slices.Contains(c.members(), location) {
				texts = append(texts, strings.Fields(c.expand(storedCanaries))...)
			}
		}
		s.wantPresent(location, "data", texts...)
		s.backUp(location)
		s.wantPresent(location, "backup", texts...)
		s.wantPresent(location, "log", globalControl, "(regional)")
		s.wantInTraffic(location, globalControl)
	}
	for _, c := range customers {
		switch c.region {
		case forwardRegion:
			s.wantInTraffic(c.entryLocation(), strings.Fields(c.expand(storedCanaries+" ~query ~parameter ~twin"))...)
		case "eu":
			s.wantInTraffic("lon", strings.Fields(c.expand(storedCanaries))...)
			if !s.tap.sawCompressed(c.marker) {
				s.t.Error("no compressed frame had a canary")
			}
		}
	}
}

// checkOutsiders checks that no outsider has a customer's marker in its files or traffic. Only the traffic of the location that
// forwarded the customer's requests is exempt.
func (s *regionalShop) checkOutsiders(customers []canaryCustomer) {
	for _, c := range customers {
		for _, location := range c.outsiders() {
			s.wantAbsent(location, "", c.marker)
			if location != c.entryLocation() {
				s.wantNotInTraffic(location, c.marker)
			}
		}
	}
}

func moveRequest(c canaryCustomer, to string) string {
	return c.expand(`POST /regions/$REGION/moves {"subject":"$KEY","to":"` + to + `"}`)
}

func erasureRequest(subject string) string {
	name, _ := region.OfKey(subject)
	return fmt.Sprintf(`POST /regions/%s/erasures {"subject":%q,"now":true}`, name, subject)
}

// moveThroughCrash moves a customer to another region and kills the source during the move, which cannot finish while the
// target is cut off. It returns the customer's new key.
func (s *regionalShop) moveThroughCrash(c canaryCustomer) string {
	s.tap.isolate("nyc")
	s.expect(202, "fra", moveRequest(c, "us"))
	s.crash("fra")
	s.tap.heal()
	return s.awaitMove(c, "us")
}

// awaitMove checks that the customer's documents exist once, in the target, and returns the new name.
func (s *regionalShop) awaitMove(c canaryCustomer, to string) string {
	var reply struct{ Result client.MoveProgress }
	s.await(`"complete":true`, c.entryLocation(), moveRequest(c, to)).decode(&reply)
	moved := reply.Result.MovedTo
	owners := c.expand(`POST /cursor {"query":"FOR o IN orders FILTER o.street == '~indexed' RETURN o.customer"}`)
	for _, location := range shopMembers[to] {
		s.await(`"result":["`+moved+`"]`, location, owners, region.Header, to)
		s.await(c.expand("~value"), location, "GET /document/customers/"+moved)
		s.await(c.expand("~cart"), location, "GET /kv/carts/value/"+moved)
		s.wantPresent(location, "data", c.marker, moved)
	}
	for _, location := range c.members() {
		s.await(`"result":[]`, location, owners, region.Header, c.region)
		s.expect(308, location, "GET /document/customers/"+c.key())
	}
	return moved
}

// eraseThroughCrash kills the location that erases a moved customer. The erasure cannot finish while a member of the former
// region is cut off.
func (s *regionalShop) eraseThroughCrash(moved string, c canaryCustomer) {
	s.tap.isolate("lon")
	s.expect(202, "nyc", erasureRequest(moved))
	s.crash("nyc")
	s.tap.heal()
	s.awaitErasure(moved, c.marker, tappedLocations)
}

// awaitErasure waits until the receipt of an erasure is complete, and then checks at once that the former holders have no trace of the subject.
func (s *regionalShop) awaitErasure(subject, marker string, holders []string) {
	name, _ := region.OfKey(subject)
	receipt := s.await(`"complete":true`, shopMembers[name][0], erasureRequest(subject))
	for _, location := range holders {
		s.wantAbsent(location, "data", marker, subject)
		if !strings.Contains(receipt.body, `"location":"`+location+`"`) {
			s.t.Errorf("the receipt lacks the confirmation of %s: %v", location, receipt)
		}
	}
	for _, location := range shopMembers[name] {
		s.expect(410, location, "GET /document/customers/"+subject)
	}
}

// faultRound moves and erases a new customer under random faults. The rounds alternate in direction.
func (s *regionalShop) faultRound(round int) {
	regions := []string{"eu", "us"}
	c, to := canaryCustomer{regions[round%2], fmt.Sprintf("canary%dx", round)}, regions[1-round%2]
	s.writeDocuments(c)
	s.checkOutsiders([]canaryCustomer{c})
	s.disturb(c.entryLocation(), moveRequest(c, to))
	moved := s.awaitMove(c, to)
	s.disturb(shopMembers[to][0], erasureRequest(moved))
	s.awaitErasure(moved, c.marker, tappedLocations)
}

// disturb sends a request, and kills or cuts off locations at random moments after it.
func (s *regionalShop) disturb(location, request string) {
	replied := make(chan restReply, 1)
	go func() { replied <- s.send(location, request) }()
	for range 2 {
		pause := rand.N(20 * time.Millisecond << rand.N(8)) // steps take from milliseconds to seconds
		victim, kill := tappedLocations[rand.N(len(tappedLocations))], rand.N(3) > 0
		s.t.Logf("%s: after %v at %s, kill: %v", request, pause, victim, kill)
		wait(pause)
		if kill {
			s.crash(victim)
		} else {
			s.tap.isolate(victim)
		}
	}
	s.tap.heal()
	<-replied
}
