package node_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// shopRequest sends a request to the fabric shop at a location, requires success, and returns the parsed reply.
func shopRequest(p *testplanet.Planet, location, method, path, body string) value.Value {
	p.Helper()
	status, reply := sendRequest(p.T, p.Node(location), "apikey "+key, method, "/_fabric/shop/_api"+path, body)
	if status >= http.StatusMultipleChoices {
		p.Fatalf("%s %s at %s: %d %s", method, path, location, status, reply)
	}
	return mustParse(reply)
}

// messageValues returns the values in the result of a reply, as JSON.
func messageValues(reply value.Value) (values []string) {
	result, _ := reply.Get("result")
	for _, message := range result.Items() {
		v, _ := message.Get("value")
		values = append(values, v.String())
	}
	return values
}

// awaitMessages waits until a stream has as many messages as want, and compares them.
func awaitMessages(p *testplanet.Planet, location, stream string, want ...string) {
	p.Helper()
	var got []string
	p.Await(fmt.Sprintf("%d messages in %s at %s", len(want), stream, location), func() bool {
		got = messageValues(shopRequest(p, location, "GET", "/streams/"+stream+"/messages?after=earliest", ""))
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		p.Errorf("%s at %s has %v, want %v", stream, location, got, want)
	}
}

// awaitBody repeats a GET in the fabric shop until its reply contains a text.
func awaitBody(p *testplanet.Planet, location, path, want string) {
	p.Helper()
	p.Await(want+" in "+path+" at "+location, func() bool {
		_, body := sendRequest(p.T, p.Node(location), "apikey "+key, "GET", "/_fabric/shop/_api"+path, "")
		return strings.Contains(body, want)
	})
}

// newShop starts locations that all have the fabric shop.
func newShop(t *testing.T, names ...string) *testplanet.Planet {
	p := testplanet.NewConnected(t, names...)
	if err := p.Node(names[0]).CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		p.Fabric(name, "shop")
	}
	return p
}

// backUp backs up a location and returns the backup's folder.
func backUp(p *testplanet.Planet, location string) string {
	p.Helper()
	backup := filepath.Join(p.TempDir(), "backup")
	if err := p.Node(location).Backup(p.Ctx(), backup); err != nil {
		p.Fatal(err)
	}
	return backup
}

// restoreFrom stops a location, replaces its data folder with a backup, and starts it. With alone, it continues without the other locations.
func restoreFrom(p *testplanet.Planet, backup, location string, alone bool) {
	p.Helper()
	p.Stop(location)
	data := p.Machine(location).Config.Data
	if err := os.RemoveAll(data); err != nil {
		p.Fatal(err)
	}
	// The new folder looks like an empty mount point.
	if err := os.MkdirAll(filepath.Join(data, "lost+found"), 0o700); err != nil {
		p.Fatal(err)
	}
	if err := node.Restore(p.Ctx(), backup, data, alone, node.EncryptionConfig{}); err != nil {
		p.Fatal(err)
	}
	p.Start(location)
	p.Fabric(location, "shop")
}

// runningCounts returns the messages that countingPipeline writes to totals for the first n sales.
func runningCounts(n int) (rows []string) {
	for i := range n {
		rows = append(rows, fmt.Sprintf(`{"n":%d}`, i+1))
	}
	return rows
}

const countingPipeline = `{"text": "CREATE STREAM sales (sum LONG); INSERT INTO totals SELECT count() AS n FROM sales;
	INSERT INTO pairs SELECT sum(sum) AS sum FROM sales WINDOW TUMBLING_LENGTH(2);"}`

func deployCounting(p *testplanet.Planet, location string) {
	p.Helper()
	shopRequest(p, location, "PUT", "/pipelines/count", strings.ReplaceAll(countingPipeline, "\n\t", " "))
}

func publishSales(p *testplanet.Planet, location string, sums ...int) {
	p.Helper()
	for _, sum := range sums {
		shopRequest(p, location, "POST", "/streams/sales/messages", fmt.Sprintf(`[{"value": {"sum": %d}}]`, sum))
	}
}

func TestRestoreKeepsTotalsAndWindowsOfPipelines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		deployCounting(p, "fra")
		publishSales(p, "fra", 1, 2, 3)
		awaitMessages(p, "fra", "totals", runningCounts(3)...)
		restoreFrom(p, backUp(p, "fra"), "fra", false)
		publishSales(p, "fra", 4)
		awaitMessages(p, "fra", "totals", runningCounts(4)...)

		// The second backup may have messages that the pipeline has not handled. Each restore starts a new incarnation (replica
		// identity) of the location; the third one publishes nothing.
		publishSales(p, "fra", 5)
		restoreFrom(p, backUp(p, "fra"), "fra", false)
		restoreFrom(p, backUp(p, "fra"), "fra", false)
		publishSales(p, "fra", 6)
		awaitMessages(p, "fra", "totals", runningCounts(6)...)
		awaitMessages(p, "fra", "pairs", `{"sum":3}`, `{"sum":7}`, `{"sum":11}`)
		info, _ := shopRequest(p, "fra", "GET", "/pipelines/count", "").Get("result")
		if events, _ := info.Get("events"); events.String() != "6" {
			t.Errorf("the pipeline reports %s, want 6 events", info)
		}
	})
}

// Time advances while the pipeline's partition from before the restore still has a backlog and an open window. That must not
// close the window of a later message.
func TestRestoreMakesNoMessageLate(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const program = `"text": "@App:lateness('10 ms') CREATE STREAM sales (sum LONG); INSERT INTO sums SELECT sum(sum) AS sum FROM sales WINDOW TUMBLING_TIME(1 ms);` +
			` INSERT INTO days SELECT count() AS n FROM sales WINDOW TUMBLING_TIME(24 hour);"`
		p := newShop(t, "fra")
		shopRequest(p, "fra", "PUT", "/pipelines/sums", `{`+program+`}`)
		publishSales(p, "fra", 1)
		awaitMessages(p, "fra", "sums", `{"sum":1}`)
		shopRequest(p, "fra", "PUT", "/pipelines/sums", `{"active": false, `+program+`}`)
		p.Stop("fra") // ensures that the pipeline has stopped before the next message
		p.Start("fra")
		publishSales(p, "fra", 2)
		restoreFrom(p, backUp(p, "fra"), "fra", false)
		publishSales(p, "fra", 3)
		shop := p.Fabric("fra", "shop")
		published := shop.Seen().Newest().Millis()
		p.Await("the end of the third window", func() bool { return shop.Streams().PublishedUpto(0).Millis() > published+100 })
		shopRequest(p, "fra", "PUT", "/pipelines/sums", `{`+program+`}`)
		awaitMessages(p, "fra", "sums", `{"sum":1}`, `{"sum":2}`, `{"sum":3}`)
	})
}

func TestRestoredMemberKeepsLocalData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		deployCounting(p, "syd")
		shopRequest(p, "syd", "POST", "/collection", `{"name": "notes", "isLocal": true}`)
		shopRequest(p, "syd", "POST", "/index/persistent?collection=notes", `{"fields": ["text"], "unique": true}`)
		shopRequest(p, "syd", "POST", "/document/notes", `{"_key": "a", "text": "only here"}`)
		shopRequest(p, "syd", "PUT", "/streams/sales/subscriptions/mail", `{"after": "earliest"}`)
		publishSales(p, "syd", 1, 2, 3)
		awaitMessages(p, "fra", "totals", runningCounts(3)...)
		pulled := shopRequest(p, "syd", "POST", "/streams/sales/subscriptions/mail/pull?limit=1&wait=20", "")
		lease, _ := pulled.Get("lease")
		result, _ := pulled.Get("result")
		id, _ := result.Items()[0].Get("id")
		shopRequest(p, "syd", "POST", "/streams/sales/subscriptions/mail/ack", fmt.Sprintf(`{"lease": %s, "ids": [%s]}`, lease, id))
		backup := backUp(p, "syd")
		publishSales(p, "syd", 4)
		awaitMessages(p, "fra", "totals", runningCounts(4)...)

		restoreFrom(p, backup, "syd", false)
		found, _ := shopRequest(p, "syd", "POST", "/cursor", `{"query": "FOR n IN notes FILTER n.text == 'only here' RETURN n._key"}`).Get("result")
		if found.String() != `["a"]` {
			t.Errorf("the local collection has %s, want a", found)
		}
		shopRequest(p, "syd", "PATCH", "/document/notes/a", `{"text": "changed"}`)
		if got := documentText(t, p.Fabric("syd", "shop"), "notes", "a"); !strings.Contains(got, "changed") {
			t.Errorf("after a change the local document is %s", got)
		}
		got := messageValues(shopRequest(p, "syd", "POST", "/streams/sales/subscriptions/mail/pull?limit=10&wait=20", ""))
		if want := []string{`{"sum":2}`, `{"sum":3}`, `{"sum":4}`}; !slices.Equal(got, want) {
			t.Errorf("the local subscription delivers %v, want %v", got, want)
		}
		publishSales(p, "syd", 5)
		awaitMessages(p, "fra", "totals", runningCounts(5)...)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	})
}

// One feed is open while lon takes a new replica id, and the other begins afterwards.
func TestFeedsNameARestoredLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		shopRequest(p, "lon", "POST", "/collection", `{"name":"notes"}`)
		shopRequest(p, "lon", "POST", "/document/notes", `{"_key":"before"}`)
		same(t, p.Fabric("fra", "shop"), p.Fabric("lon", "shop"))
		address := p.Node("fra").URL() + "/_fabric/shop/_api/_ws/changes?collection=notes&since=start"
		open := dialFeed(t, address)
		restoreFrom(p, backUp(p, "lon"), "lon", false)
		awaitStatus(p, 202, "lon", "POST", "/document/notes", `{"_key":"after"}`)
		for _, feed := range []feedSocket{open, dialFeed(t, address)} {
			for frames := ""; strings.Count(frames, `"origin":"lon`) < 2; {
				_, frame, err := feed.Read(p.Ctx())
				if frames += string(frame); err != nil || strings.Count(frames, `"origin"`) > strings.Count(frames, `"origin":"lon`) {
					t.Fatalf("%s: %v", frames, err)
				}
			}
		}
	})
}

// A location that is restored as the only survivor takes over what the lost location owned: counter escrow, strong documents,
// unique values and subscription partitions.
func TestRestoredSoleSurvivorTakesOverOwnership(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		deployCounting(p, "syd")
		shopRequest(p, "syd", "POST", "/collection", `{"name": "shows", "crdt": {"seats": {"type": "counter", "min": 0}}}`)
		shopRequest(p, "syd", "POST", "/collection", `{"name": "users", "strong": true, "invariants": {"unique": [["email"]]}}`)
		shopRequest(p, "syd", "POST", "/document/shows", `{"_key": "tonight", "seats": 3}`)
		shopRequest(p, "syd", "POST", "/document/users", `{"_key": "ana", "email": "ana@example.com"}`)
		shopRequest(p, "syd", "PUT", "/streams/sales/subscriptions/billing", `{"scope": "global", "type": "shared", "after": "earliest"}`)
		publishSales(p, "syd", 1)
		shopRequest(p, "syd", "POST", "/streams/sales/subscriptions/billing/pull?wait=20", "")
		awaitMessages(p, "syd", "totals", runningCounts(1)...)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		backup := backUp(p, "fra")
		p.Stop("syd")

		restoreFrom(p, backup, "fra", true)
		shopRequest(p, "fra", "POST", "/cursor", `{"query": "FOR s IN shows UPDATE s WITH {seats: s.seats - 3} IN shows"}`)
		shopRequest(p, "fra", "PATCH", "/document/users/ana", `{"name": "Ana"}`)
		shopRequest(p, "fra", "POST", "/document/users", `{"email": "kim@example.com"}`)
		if status, reply := sendRequest(t, p.Node("fra"), "apikey "+key, "POST", "/_fabric/shop/_api/document/users", `{"email": "ana@example.com"}`); status != http.StatusConflict {
			t.Errorf("inserting a duplicate unique value: %d %s", status, reply)
		}
		if got := messageValues(shopRequest(p, "fra", "POST", "/streams/sales/subscriptions/billing/pull?wait=20", "")); len(got) != 1 {
			t.Errorf("the global subscription delivers %v, want the message that was not acknowledged", got)
		}

		// A lost location that joins with an empty folder continues its totals.
		if err := os.RemoveAll(p.Machine("syd").Config.Data); err != nil {
			t.Fatal(err)
		}
		p.Start("syd")
		if err := p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		p.Fabric("syd", "shop")
		publishSales(p, "syd", 2)
		awaitMessages(p, "fra", "totals", runningCounts(2)...)
	})
}
