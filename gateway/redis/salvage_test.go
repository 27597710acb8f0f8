package redis_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// evictLon cuts lon off, lets it work, and evicts it. comeBack returns when lon has salvaged its writes.
func evictLon(p *testplanet.Planet, work func()) (comeBack func()) {
	p.Settle("_system")
	heal := p.Cut("fra", "lon")
	work()
	logIn(p, "lon", rootKey).Do("SELECT 1; SET salvaged 1")
	p.Eventually(func() error {
		_, err := p.Client("fra", "_system").EvictFromPlanet(p.Ctx(), client.Eviction{Locations: []string{"lon"}, Replace: true})
		return err
	})
	return func() {
		heal()
		select {
		case <-p.Machine("lon").Single.Failed():
		case <-p.Ctx().Done():
			p.Fatal("lon has not noticed its eviction")
		}
		p.Restart("lon")
		logIn(p, "fra", rootKey).Await("SELECT 1; GET salvaged", "OK; 1")
		p.Settle("_system")
	}
}

// lostEntries returns the entries of a stream that the conflicts feed has, as they are stored.
func lostEntries(p *testplanet.Planet, location, stream string) string {
	records, _, err := p.Fabric(location, "_system").Conflicts(p.Ctx(), "redis0", "", 1000)
	p.Must(err)
	var entries []string
	for _, r := range records {
		key, _ := r.Lost.Value.Get("key")
		member, _ := r.Lost.Value.Get("member")
		if fields, _ := r.Lost.Value.Get("value"); key.Str() == stream && strings.HasPrefix(member.Str(), "entry/") {
			entries = append(entries, fields.Str())
		}
	}
	slices.Sort(entries)
	return strings.Join(entries, " ")
}

func TestSalvageOfStreams(t *testing.T) {
	const read = "XREADGROUP GROUP g c STREAMS k >"
	// Each stream begins with the pending entry 1-0 of the group g.
	cases := []struct{ key, evicted, survivor, check, want, lost string }{
		{"untouched", "XADD k 2 n a; " + read + "; XACK k g 1; XADD k MAXLEN 2 3 n b", "XLEN k",
			"XLEN k; XPENDING k g; " + read, "2; [1 2-0 2-0 [[c 1]]]; [[k [[3-0 [n b]]]]]", ""},
		{"behind", "XADD k 2 n a; XADD k 9 n b", "XADD k 3 n x; " + read, "XRANGE k 2 +", "[[3-0 [n x]]]", "1:n1:a 1:n1:b"},
		{"ahead", "XADD k 5 n a; " + read + "; XCLAIM k g d 0 5", "XADD k 3 n x",
			"XPENDING k g; " + read, "[1 1-0 1-0 [[c 1]]]; [[k [[3-0 [n x]]]]]", "1:n1:a"},
		{"same", "XADD k 2 n a", "XADD k 2 n a", "XLEN k", "2", "1:n1:a"},
		{"acknowledged", "XADD k 2 n a; XACK k g 1", "XADD k 3 n x", "XPENDING k g", "[0 nil nil nil]", "1:n1:a"},
		{"claimed", "XACK k g 1; XADD k 2 n a", "XCLAIM k g d 0 1", "XPENDING k g; " + read, "[1 1-0 1-0 [[d 1]]]; [[k [[2-0 [n a]]]]]", ""},
		{"deleted", "DEL k", "XADD k 2 n x", "XLEN k; " + read, "2; [[k [[2-0 [n x]]]]]", ""},
		{"gone", "XCLAIM k g d 0 1", "DEL k", "EXISTS k", "0", ""},
	}
	testnet.Run(t, func(t *testing.T) {
		p := withStrongRedis(t, "fra", "lon")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		on := func(key, commands string) string {
			return strings.NewReplacer(" k ", " "+key+" ", " k;", " "+key+";", "[k ", "["+key+" ").Replace(commands + " ")
		}
		for _, c := range cases {
			lon.Do(on(c.key, "XGROUP CREATE k g $ MKSTREAM; XADD k 1 n 1; "+read))
		}
		comeBack := evictLon(p, func() {
			for _, c := range cases {
				for command := range strings.SplitSeq(on(c.key, c.evicted), ";") {
					if reply := lon.Do(command); strings.HasPrefix(reply, "-") {
						t.Fatalf("%s: %s", command, reply)
					}
				}
			}
		})
		fra.Await("XLEN untouched", "1")
		for _, c := range cases {
			if replies := fra.Do(on(c.key, c.survivor)); strings.Contains(replies, "-TRYAGAIN") {
				t.Fatalf("%s: %s", c.key, replies)
			}
		}
		comeBack()
		for _, c := range cases {
			if got, want := fra.Do(on(c.key, c.check)), strings.TrimSpace(on(c.key, c.want)); got != want {
				t.Errorf("%s: got %s, want %s", c.key, got, want)
			}
			if got := lostEntries(p, "lon", c.key); got != c.lost {
				t.Errorf("%s: the conflicts feed has %q, want %q", c.key, got, c.lost)
			}
		}
	})
}

func TestSalvageReportsDuplicates(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		logIn(p, "fra", rootKey).Expect("SADD seats first; SADD alone first; SET token 1", "1; 1; OK")
		work := func(location string) {
			logIn(p, location, rootKey).Expect("EVAL return(redis.call('sadd','seats',ARGV[1])) 0 "+location+
				"; EVAL return(redis.call('del','token')) 0; SET lock 1 NX", "1; 1; OK")
		}
		comeBack := evictLon(p, func() {
			work("lon")
			logIn(p, "lon", rootKey).Expect("EVAL return(redis.call('sadd','alone',1)) 0; EVAL return(redis.call('sadd','alone',2)) 0", "1; 1")
		})
		work("fra")
		comeBack()
		if got := duplicatesAt(p, "lon"); got != "lock seats token" || !warnsOfDuplicates(p, "lon") {
			t.Errorf("lon reports %q, and its health is %v", got, p.Node("lon").Health())
		}
		logIn(p, "fra", rootKey).Expect("SCARD seats; SCARD alone", "3; 3")
	})
}
