package apptest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// awayShop is an application whose version 2 multiplies all prices by 100, and whose version 3 counts its migration in each row.
// Neither migration is idempotent.
type awayShop struct {
	*tappedPlanet
	prices map[string]map[string]int // by collection and name: what each row must cost in the end
}

const awayLocation = "syd"

var awayCollections = []string{"plain", "sharded", "placed"}

// awayDefinition returns a version. The region eu lacks the location that is away, south has it, and au has no other.
func awayDefinition(version int) []byte {
	required := []string{"price"}
	if version == 3 {
		required = append(required, "runs")
	}
	schema := object{"required": required}
	migrations := []object{}
	for _, change := range []string{"price: d.price * 100", "runs: d.runs + 1"}[:version-1] {
		for _, name := range awayCollections {
			migrations = append(migrations, object{"name": fmt.Sprintf("%03d-%s", len(migrations)+1, name), "language": "c8ql", "runIn": "regions", "writes": "pause",
				"code": fmt.Sprintf("FOR d IN %[1]s FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {%[2]s} IN %[1]s RETURN d._key", name, change)})
		}
	}
	region := func(locations ...string) object { return object{"locations": locations, "outside": "forward"} }
	return []byte(jsonText(object{
		"edition": 2,
		"regions": object{"eu": region("fra", "lon"), "south": region("sao", awayLocation), "au": region(awayLocation)},
		"collections": object{
			"plain":   object{"schema": schema},
			"sharded": object{"schema": schema, "placement": object{"shardBy": "_key", "shards": 2}},
			"placed":  object{"schema": schema, "placement": object{"by": "region"}},
		},
		"functions":  object{"version": object{"code": fmt.Sprintf("export default () => 'version %d'", version)}},
		"queries":    object{"version": object{"query": fmt.Sprintf("RETURN 'version %d'", version)}},
		"migrations": migrations,
	}))
}

func (s *awayShop) application(location string) client.Application {
	return client.Application{Client: at(s.t, s.rest(location).port)}
}

func (s *awayShop) deploy(location string, version int, notSwitched ...string) {
	s.t.Helper()
	result, err := s.application(location).Apply(s.t.Context(), client.ApplyRequest{Definition: awayDefinition(version)})
	if err != nil {
		s.t.Fatalf("deploy of version %d: %v", version, err)
	}
	for _, name := range notSwitched { // a slow location may be named too
		if !slices.Contains(result.NotSwitched, name) {
			s.t.Errorf("the deploy of version %d names %v as not switched, want %s", version, result.NotSwitched, name)
		}
	}
	s.awaitStatus(location, notSwitched...)
}

func (s *awayShop) awaitStatus(location string, notSwitched ...string) {
	s.t.Helper()
	application := s.application(location)
	until(s.t, "the status at "+location, func() string {
		if status, err := application.Status(s.t.Context()); err != nil || !slices.Equal(status.NotSwitched, notSwitched) || len(status.Unmigrated) > 0 {
			return fmt.Sprintf("%v not switched, %+v unmigrated, %v", status.NotSwitched, status.Unmigrated, err)
		}
		return ""
	})
}

// eachRow visits the rows of a name: one in each collection, but in the placed one, one in each of some regions.
func eachRow(name string, regions []string, visit func(collection, region, key string)) {
	visit("plain", "", name)
	visit("sharded", "", name)
	for _, region := range regions {
		visit("placed", region, region+":"+name)
	}
}

// insert writes rows in the form of version 1.
func (s *awayShop) insert(location, name string, price int, regions ...string) {
	s.t.Helper()
	eachRow(name, regions, func(collection, region, key string) {
		s.expect(201, location, "POST /document/"+collection+"?waitForSync=true "+jsonText(object{"_key": name, "name": key, "region": region, "price": price}))
		s.prices[collection][key] = price * 100
	})
}

// writeWhileAway inserts rows at the location that is away, and changes a migrated field and another one in existing rows.
func (s *awayShop) writeWhileAway(round int) {
	s.t.Helper()
	regions := []string{"south", "au"}
	s.insert(awayLocation, fmt.Sprint("inserted", round), 10+round, regions...)
	eachRow(fmt.Sprint("repriced", round), regions, func(collection, _, key string) {
		s.expect(201, awayLocation, fmt.Sprintf(`PATCH /document/%s/%s?waitForSync=true {"price": %d}`, collection, key, 20+round))
		s.prices[collection][key] = (20 + round) * 100
	})
	eachRow(fmt.Sprint("noted", round), regions, func(collection, _, key string) {
		s.expect(201, awayLocation, fmt.Sprintf(`PATCH /document/%s/%s?waitForSync=true {"note": "away"}`, collection, key))
	})
}

func (s *awayShop) wantVersion(location string, version int) {
	s.t.Helper()
	want := fmt.Sprint("version ", version)
	for _, request := range []string{"POST /functions/version/call {}", "POST /restql/execute/version {}"} {
		if reply := s.expect2xx(location, request); !strings.Contains(reply.body, want) {
			s.t.Errorf("%s at %s: %v, want %s", request, location, reply, want)
		}
	}
}

func (s *awayShop) expect2xx(location, request string) restReply {
	s.t.Helper()
	reply := s.send(location, request)
	if !reply.ok() {
		s.t.Fatalf("%s at %s: %v", request, location, reply)
	}
	return reply
}

// differences describes the rows of a collection that are not as a version must leave them.
func (s *awayShop) differences(location, collection string, version int) string {
	var reply struct {
		Result []struct {
			Name, Note  string
			Price, Runs int
		}
	}
	sent := s.send(location, `POST /cursor {"query": "FOR d IN `+collection+` RETURN d"}`)
	if sent.decode(&reply); !sent.ok() {
		return sent.String()
	}
	var wrong []string
	missing := maps.Clone(s.prices[collection])
	for _, row := range reply.Result {
		price, expected := missing[row.Name]
		delete(missing, row.Name)
		isNoted := strings.Contains(row.Name, "noted") && !strings.HasPrefix(row.Name, "eu:")
		if !expected || version == 3 && (row.Price != price || row.Runs != 1 || isNoted != (row.Note == "away")) {
			wrong = append(wrong, fmt.Sprintf("%+v, want the price %d", row, price))
		}
	}
	if len(missing) > 0 {
		wrong = append(wrong, fmt.Sprint("without ", missing))
	}
	return strings.Join(wrong, "; ")
}

func (s *awayShop) awaitRows(version int) {
	s.t.Helper()
	for _, location := range s.names {
		for _, collection := range awayCollections {
			until(s.t, collection+" at "+location, func() string { return s.differences(location, collection, version) })
		}
	}
}

func TestDeploysWhileALocationIsAway(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := &awayShop{startTappedLocations(t, []string{"fra", "lon", "nyc", "sao", awayLocation}), map[string]map[string]int{"plain": {}, "sharded": {}, "placed": {}}}
	s.await(awayLocation, "fra", "GET /datacenter/all")
	s.deploy("fra", 1)
	for i, name := range []string{"untouched", "repriced1", "repriced2", "repriced3", "noted1", "noted2", "noted3"} {
		s.insert("fra", name, 1+i, "eu", "south", "au")
	}
	s.awaitRows(1)

	s.tap.isolate(awayLocation)
	s.writeWhileAway(1)
	s.deploy("fra", 2, awayLocation)
	s.writeWhileAway(2)
	s.deploy("nyc", 3, awayLocation)
	s.writeWhileAway(3)
	s.wantVersion(awayLocation, 1)
	s.wantVersion("sao", 3)
	s.expect(400, "sao", `POST /document/plain {"price": 1}`) // the location that is away has just accepted such rows

	s.tap.heal()
	s.awaitRows(3)
	for _, location := range s.names {
		s.awaitStatus(location)
		s.wantVersion(location, 3)
	}
	s.crash(awayLocation) // it must not migrate anything again
	s.deploy("fra", 3)
	s.awaitRows(3)
}
