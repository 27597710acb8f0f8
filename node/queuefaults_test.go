package node_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/rows"
)

// TestQueueAfterEviction loses replies of a location that is cut off, evicted, and salvaged later.
func TestQueueAfterEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "shop")
		s := &spreadSession{regionFabric: f}
		s.expect(`nyc POST /collection `+countsCollection, 200, "")
		early, late := newDevice(s, "early", "nyc"), newDevice(s, "late", "nyc")
		replicated := early.run("nyc", 1, "counts/a", queuedIncrement("a", 1))
		f.awaitReplication()
		p.Cut("nyc", "fra")
		p.Cut("nyc", "lon")
		early.run("fra", 1, replicated, queuedIncrement("a", 1))
		early.run("nyc", 2, "counts/a", queuedIncrement("a", 10))
		early.run("nyc", 3, "counts/a", queuedIncrement("a", 100))
		late.run("nyc", 1, "counts/a", queuedIncrement("a", 1000))

		s.token = ""
		inDoubt := queueBody(early.pin, 3, queuedIncrement("a", 100))
		if reply := f.send("fra", "POST", "/queue/"+early.name, inDoubt, "Selvedge-Deadline", "200ms"); reply.status < 503 {
			t.Fatalf("an entry in doubt gets %s", reply.body)
		}
		newDevice(s, "other", "lon").run("lon", 1, "counts/b", queuedIncrement("b", 1))
		f.must(p.Node("fra").Evict(p.Ctx(), "demo", "shop", "nyc"))
		for _, location := range []string{"fra", "lon"} {
			p.Await("nyc is out", func() bool { return len(p.Fabric(location, "shop").Status().Members.Counted()) == 2 })
		}
		replies := make(chan regionReply)
		for _, location := range []string{"fra", "lon"} {
			go func() { replies <- f.send(location, "POST", "/queue/"+early.name, inDoubt) }()
		}
		if a, b := <-replies, <-replies; a.status != 200 && b.status != 200 {
			t.Fatalf("no location has taken over: %s, %s", a.body, b.body)
		}

		p.Network.HealAll()
		p.Await("nyc drops the fabric", func() bool { _, err := p.Node("nyc").Fabric("demo", "shop"); return err != nil })
		f.must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "lon", "nyc"}, false))
		p.Await("the salvage", func() bool { return f.send("fra", "GET", "/document/counts/a", "").field("n").Float64() > 1000 })
		late.run("nyc", 1, "counts/a", queuedIncrement("a", 1000))
		early.run("nyc", 3, "counts/a", queuedIncrement("a", 100))
		s.expect(`lon GET /document/counts/a`, 200, `"n":1111}`)
	})
}

func TestQueueAfterThirtyDaysAndARestore(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		p := testplanet.New(t, "fra")
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		s.expect(`fra POST /collection `+countsCollection, 200, "")
		d := newDevice(s, "away", "fra")
		entries := []string{queuedIncrement("a", 1), queuedIncrement("a", 10), queuedIncrement("a", 100)}
		first := strings.TrimSuffix(d.run("fra", 1, "counts/a", entries[0]), "]")
		s.must(p.Node("fra").Backup(p.Ctx(), filepath.Join(dir, "backup")))
		d.run("fra", 1, first, entries[:2]...)
		s.must(node.Restore(p.Ctx(), filepath.Join(dir, "backup"), filepath.Join(dir, "restored", "fra"), false, node.EncryptionConfig{}))
		for _, folder := range []string{p.Machine("fra").Config.Data, filepath.Join(dir, "restored", "fra")} {
			p.Stop("fra")
			p.Machine("fra").Config.Data, s.token = folder, ""
			p.SetClock("fra", 31*24*time.Hour)
			p.Start("fra")
			p.Await("earlier incarnations have ended", func() bool { return len(p.Fabric("fra", "_system").Status().Members.Counted()) == 1 })
			d.run("fra", 1, first, entries...)
			s.expect(`fra GET /document/counts/a`, 200, `"n":111}`)
		}
	})
}

// TestQueueOnAnOldCopy starts a location on a disk that lacks an entry which it has run and replicated.
func TestQueueOnAnOldCopy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, old := startPlaced(t, "fra", "lon"), filepath.Join(t.TempDir(), "old")
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		s.expect(`lon POST /collection `+countsCollection, 200, "")
		d := newDevice(s, "old-copy", "lon")
		restart := func(between func()) {
			p.Stop("lon")
			between()
			p.Start("lon")
			s.token = ""
			p.Await("lon takes writes", func() bool { return p.Fabric("lon", "_system").WritesRefused() == nil })
		}
		entries := []string{queuedIncrement("a", 1), queuedIncrement("a", 10)}
		restart(func() { copyTree(t, p.Machine("lon").Config.Data, old) })
		d.run("lon", 1, "counts/a", entries[0])
		s.expect(`fra GET /document/counts/a`, 200, `"n":1}`)

		p.Cut("lon", "fra")
		restart(func() { copyTree(t, old, p.Machine("lon").Config.Data) })
		resend := func() regionReply {
			return s.send("lon", "POST", "/queue/"+d.name, queueBody(d.pin, 1, entries...), "Selvedge-Deadline", "200ms")
		}
		if reply := resend(); reply.status < 503 {
			t.Fatalf("an entry in doubt gets %s", reply.body)
		}
		// If the clock was set back, the pin seems to be younger than the process.
		text, err := base64.RawURLEncoding.DecodeString(d.pin)
		s.must(err)
		text = regexp.MustCompile(`"at":\d+`).ReplaceAll(text, fmt.Appendf(nil, `"at":%d`, p.Node("lon").Service().StartedMs()+1))
		if reply := s.send("lon", "POST", "/queue/"+d.name, queueBody(base64.RawURLEncoding.EncodeToString(text), 1, entries...), "Selvedge-Deadline", "200ms"); reply.status < 503 {
			t.Fatalf("an entry whose pin is ahead of the clock gets %s", reply.body)
		}
		newDevice(s, "fresh", "lon").run("lon", 1, "counts/b", queuedIncrement("b", 1))
		p.Network.HealAll()
		p.Await("lon has joined again", func() bool { return s.send("lon", "GET", "/document/counts/a", "").status == 200 })
		s.token = ""
		p.Await("the queue continues", func() bool { return resend().field("results").Len() > 0 })
		d.run("fra", 1, "counts/a*counts/a", entries...)
		s.expect(`fra GET /document/counts/a`, 200, `"n":11}`)
	})
}

func TestQueueAfterFailover(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		owner := p.Owner("fra")
		other := p.Peers(owner)[0]
		post := func(body string) (reply regionReply) {
			p.Await("a machine runs the queue", func() bool {
				reply = postToMachine(p, other, "/queue/device-1", body)
				return reply.status == 200
			})
			return reply
		}
		pin := post("{}").field("pin").Str()
		postToMachine(p, other, "/collection", `{"name":"c"}`)
		body := queueBody(pin, 1, queuedInsert("c", "{}"))
		first := post(body).field("results").String()
		p.Stop(owner)
		if again := post(body).field("results").String(); again != first {
			t.Errorf("got %s, and before the failover %s", again, first)
		}
		wantCount(p, other, 1)
	})
}

func postToMachine(p *testplanet.Planet, at, path, body string) regionReply {
	r, err := http.NewRequestWithContext(p.Ctx(), "POST", p.URL(at)+"/_api"+path, strings.NewReader(body))
	p.Must(err)
	r.Close = true
	r.Header.Set("Authorization", "apikey "+key)
	response, err := http.DefaultClient.Do(r)
	p.Must(err)
	text, err := io.ReadAll(response.Body)
	p.Must(errors.Join(err, response.Body.Close()))
	return regionReply{response.StatusCode, response.Header, string(text)}
}

// queueSharesCommits counts the commits of a full request by the stamps in its revisions.
func queueSharesCommits(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "queuecommits")}
	s.expect(`fra POST /collection `+countsCollection, 200, "")
	var entries []string
	for i := range 1000 {
		entries = append(entries, queuedIncrement(fmt.Sprint("k", i%10), 1))
	}
	stamps := map[string]bool{}
	for _, rest := range strings.Split(newDevice(s, "long", "fra").run("fra", 1, "", entries...), `"_rev":"`)[1:] {
		stamps[rest[:rows.StampLen]] = true
	}
	if s.expect(`lon GET /document/counts/k9`, 200, `"n":100}`); len(stamps) > 100 {
		t.Errorf("1000 entries have taken %d commits", len(stamps))
	}
}
