package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// duplicatesAt returns the key of each conflict record with the reason "duplicate", sorted.
func duplicatesAt(p *testplanet.Planet, location string) string {
	records, _, err := p.Fabric(location, "_system").Conflicts(p.Ctx(), "redis0", "", 100)
	p.Must(err)
	var keys []string
	for _, r := range records {
		if key, _ := r.Lost.Value.Get("key"); strings.Contains(r.Reason, "duplicate: ") {
			keys = append(keys, key.Str())
		}
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

func warnsOfDuplicates(p *testplanet.Planet, location string) bool {
	isWarning := func(route string) bool {
		return strings.Contains(fmt.Sprint(p.Call(location, "_system", route)), "use a strong collection")
	}
	return len(p.Node(location).Health().Reasons) == 0 && isWarning("GET /health/ready") && isWarning("GET /mesh/self")
}

func TestConcurrentDecisionsAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		logIn(p, "fra", rootKey).Expect("MSET stock 5 balance 5; SADD drained a", "OK; 1")
		p.Settle("_system")
		heal := p.Cut("fra", "lon")
		for _, location := range p.Locations() {
			c := logIn(p, location, rootKey)
			for range 3 {
				c.Do("EVAL if(redis.call('scard','seats')<9)then(redis.call)('sadd','seats',ARGV[1])end 0 " + location)
				c.Do("EVAL if(redis.call('get','stock')~='0')then(redis.call)('decr','stock')end 0")
				c.Do("EVAL redis.call('set','rate',0,'EX',900,'NX')redis.call('incr','rate')return(redis.call('pttl','rate')) 0")
			}
			c.Expect("EVAL return(redis.call('del','drained')) 0", "1")
			c.Expect("WATCH balance; MULTI; DECR balance; RPUSH log x; EXEC", "OK; OK; QUEUED; QUEUED; [4 1]")
			c.Expect("MULTI; SADD plain "+location+"; EXEC; GET rate", "OK; QUEUED; [1]; 3")
		}
		heal()
		p.Settle("_system")
		for _, location := range p.Locations() {
			logIn(p, location, rootKey).Expect("EVAL return(redis.call('sadd','inturn',ARGV[1])) 0 "+location, "1")
			p.Settle("_system")
		}
		for _, location := range p.Locations() {
			if got := duplicatesAt(p, location); got != "balance drained seats stock" || !warnsOfDuplicates(p, location) {
				t.Errorf("%s reports %q, and its health is %v", location, got, p.Node(location).Health())
			}
		}
	})
}

func TestHealthWarnsOfDuplicates(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]string{"pop": "LPOP jobs", "lock": "SET lock 1 NX"} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := withRedis(t, "fra", "lon")
				logIn(p, "fra", rootKey).Expect("RPUSH jobs a", "1")
				if p.Settle("_system"); warnsOfDuplicates(p, "fra") {
					t.Error("the health warns without a duplicate")
				}
				heal := p.Cut("fra", "lon")
				logIn(p, "lon", rootKey).Expect(command, logIn(p, "fra", rootKey).Do(command))
				heal()
				if p.Settle("_system"); !warnsOfDuplicates(p, "fra") || !warnsOfDuplicates(p, "lon") {
					t.Errorf("the health is %v", p.Node("fra").Health())
				}
			})
		})
	}
}
