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
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/rows"
)

// TestQueueAfterEviction loses replies of a location that is cut off, evicted, and salvaged later.
func TestQueueAfterEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := p.createFabric(t, "shop")
		s := &spreadSession{regionFabric: f}
		s.expect(`nyc POST /collection `+countsCollection, 200, "")
		early, late := newDevice(s, "early", "nyc"), newDevice(s, "late", "nyc")
		replicated := early.run("nyc", 1, "counts/a", queuedIncrement("a", 1))
		f.awaitReplication()
		f.must(p.Links().Cut("nyc", "fra", false))
		f.must(p.Links().Cut("nyc", "lon", false))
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
		f.must(p.Node("fra").Evict(within(t), "demo", "shop", "nyc"))
		for _, location := range []string{"fra", "lon"} {
			eventually(t, "nyc is out", func() bool { return len(at(t, p.Dev, location, "shop").Status().Members.Counted()) == 2 })
		}
		replies := make(chan regionReply)
		for _, location := range []string{"fra", "lon"} {
			go func() { replies <- f.send(location, "POST", "/queue/"+early.name, inDoubt) }()
		}
		if a, b := <-replies, <-replies; a.status != 200 && b.status != 200 {
			t.Fatalf("no location has taken over: %s, %s", a.body, b.body)
		}

		p.Links().HealAll()
		eventually(t, "nyc drops the fabric", func() bool { _, err := p.Node("nyc").Fabric("demo", "shop"); return err != nil })
		f.must(p.Node("fra").SetFabricLocations(within(t), "demo", "shop", []string{"fra", "lon", "nyc"}, false))
		eventually(t, "the salvage", func() bool { return f.send("fra", "GET", "/document/counts/a", "").field("n").Float64() > 1000 })
		late.run("nyc", 1, "counts/a", queuedIncrement("a", 1000))
		early.run("nyc", 3, "counts/a", queuedIncrement("a", 100))
		s.expect(`lon GET /document/counts/a`, 200, `"n":1111}`)
	})
}

func TestQueueAfterThirtyDaysAndARestore(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		p := &regionPlanet{startDev(t, "fra", filepath.Join(dir, "first"))}
		defer func() { closeDev(t, p.Dev) }()
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		s.expect(`fra POST /collection `+countsCollection, 200, "")
		d := newDevice(s, "away", "fra")
		entries := []string{queuedIncrement("a", 1), queuedIncrement("a", 10), queuedIncrement("a", 100)}
		first := strings.TrimSuffix(d.run("fra", 1, "counts/a", entries[0]), "]")
		s.must(p.Node("fra").Backup(within(t), filepath.Join(dir, "backup")))
		d.run("fra", 1, first, entries[:2]...)
		s.must(node.Restore(within(t), filepath.Join(dir, "backup"), filepath.Join(dir, "restored", "fra"), false, node.EncryptionConfig{}))
		for _, folder := range []string{"first", "restored"} {
			closeDev(t, p.Dev)
			p.Dev, s.token = startConfigured(t, "fra", node.DevConfig{Data: filepath.Join(dir, folder), ClockOffsets: map[string]time.Duration{"fra": 31 * 24 * time.Hour}}), ""
			eventually(t, "earlier incarnations have ended", func() bool { return len(at(t, p.Dev, "fra", "_system").Status().Members.Counted()) == 1 })
			d.run("fra", 1, first, entries...)
			s.expect(`fra GET /document/counts/a`, 200, `"n":111}`)
		}
	})
}

// TestQueueOnAnOldCopy starts a location on a disk that lacks an entry which it has run and replicated.
func TestQueueOnAnOldCopy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir, old := t.TempDir(), filepath.Join(t.TempDir(), "old")
		p := &regionPlanet{startDev(t, "fra,lon", dir)}
		defer func() { closeDev(t, p.Dev) }()
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		s.expect(`lon POST /collection `+countsCollection, 200, "")
		d := newDevice(s, "old-copy", "lon")
		restart := func(between func()) {
			s.must(p.Node("lon").Close(within(t)))
			between()
			s.must(p.Restart(within(t), "lon"))
			s.token = ""
			eventually(t, "lon takes writes", func() bool { return at(t, p.Dev, "lon", "_system").WritesRefused() == nil })
		}
		entries := []string{queuedIncrement("a", 1), queuedIncrement("a", 10)}
		restart(func() { copyTree(t, filepath.Join(dir, "lon"), old) })
		d.run("lon", 1, "counts/a", entries[0])
		s.expect(`fra GET /document/counts/a`, 200, `"n":1}`)

		s.must(p.Links().Cut("lon", "fra", false))
		restart(func() { copyTree(t, old, filepath.Join(dir, "lon")) })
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
		p.Links().HealAll()
		eventually(t, "lon has joined again", func() bool { return s.send("lon", "GET", "/document/counts/a", "").status == 200 })
		s.token = ""
		eventually(t, "the queue continues", func() bool { return resend().field("results").Len() > 0 })
		d.run("fra", 1, "counts/a*counts/a", entries...)
		s.expect(`fra GET /document/counts/a`, 200, `"n":11}`)
	})
}

func TestQueueAfterFailover(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		owner := g.awaitOwner(0, 1, 2)
		other := (owner + 1) % 3
		post := func(body string) (reply regionReply) {
			eventually(t, "a machine runs the queue", func() bool {
				reply = postToMachine(g, other, "/queue/device-1", body)
				return reply.status == 200
			})
			return reply
		}
		pin := post("{}").field("pin").Str()
		postToMachine(g, other, "/collection", `{"name":"c"}`)
		body := queueBody(pin, 1, queuedInsert("c", "{}"))
		first := post(body).field("results").String()
		g.stop(owner)
		if again := post(body).field("results").String(); again != first {
			t.Errorf("got %s, and before the failover %s", again, first)
		}
		g.wantCount(other, 1)
	})
}

func postToMachine(g *machineGroup, i int, path, body string) regionReply {
	r, err := http.NewRequestWithContext(within(g.t), "POST", "http://"+g.configs[i].HTTP.Listen+"/_api"+path, strings.NewReader(body))
	g.must(err)
	r.Close = true
	r.Header.Set("Authorization", "apikey "+key)
	response, err := http.DefaultClient.Do(r)
	g.must(err)
	text, err := io.ReadAll(response.Body)
	g.must(errors.Join(err, response.Body.Close()))
	return regionReply{response.StatusCode, response.Header, string(text)}
}

// queueSharesCommits counts the commits of a full request by the stamps in its revisions.
func queueSharesCommits(t *testing.T, p *regionPlanet) {
	s := &spreadSession{regionFabric: p.createFabric(t, "queuecommits")}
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
