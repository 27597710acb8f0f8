package settest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// newOlderShop returns a shop with the sharded collection users at a location that reports the level of 0.4.0, and its upgrade.
func newOlderShop(t *testing.T) (s erasureShop, upgrade func()) {
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
	fra := p.Define("fra/a1")
	p.Fixture.SetFeatureLevel(&fra.Config, feature.Repairs-1)
	p.Start("fra")
	s = newErasureShop(p, "eu")
	s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
	return s, func() {
		p.Stop("fra")
		p.Fixture.SetFeatureLevel(&fra.Config, feature.Current)
		p.Start("fra")
	}
}

// keyInShard returns a whole key that begins with a name, and whose hash chooses a shard.
func keyInShard(shard, name string) string {
	shards := region.Placement{ShardBy: region.KeyField, Shards: len(region.ShardsWith(shard))}
	for i := 0; ; i++ {
		if key := shards.WholeKeys(fmt.Sprint(name, i))[0]; strings.HasPrefix(key, shard+":") {
			return key
		}
	}
}

// Nothing records a join of 0.4.0, so the pipelines need none: the values stand for joined ones.
func TestReceiptWaitsForPipelinesOfOlderVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s, upgrade := newOlderShop(t)
		ana := field(s.await(`POST /document/users {"_key": "ana"}`), "_key").Str()
		s.await(`POST /streams/visits?global=true {}`)
		s.await(`POST /streams/clicks?global=true {"placement": {"shardBy": "_key", "shards": 3}}`)
		deploy := func(name, input string, version int) {
			s.await(fmt.Sprintf(`PUT /pipelines/%s {"text": "CREATE STREAM %s (mail STRING); CREATE SINK lines WITH (type = 'log') (mail STRING); `+
				`INSERT INTO lines SELECT mail FROM %[2]s WHERE mail != '%d';"}`, name, input, version))
		}
		deploy("dropped", "visits", 2)
		deploy("changed", "clicks", 2)
		deploy("changed", "clicks", 3)
		s.await(`POST /streams/visits/messages [{"value": {"mail": "ana-in-parent"}}]`)
		s.await(`POST /streams/clicks/messages [{"key": "` + keyInShard("s2of3", "k") + `", "value": {"mail": "ana-in-shard"}}]`)
		s.await("GET /streams/dropped-log/messages?after=earliest", "ana-in-parent")
		s.awaitIn("s2of3", "GET /streams/changed-log/messages?after=earliest", "ana-in-shard")
		s.await("DELETE /pipelines/dropped")
		s.await("DELETE /streams/visits?global=true")
		upgrade()

		s.erase("in-no-shard")
		s.await(erasureInShard(ana), `"complete":false`, "pipeline changed: an older version", "s2of3")
		s.await("DELETE /pipelines/changed")
		deploy("changed", "clicks", 2)
		deploy("changed", "clicks", 3)
		s.await(erasureInShard(ana), `"complete":false`, "the stream dropped-log has messages")
		s.await("DELETE /streams/dropped-log?global=true")
		s.await(erasureInShard(ana), `"complete":true`)
		s.Must(s.checkFiles("", "ana-in-parent", false))
		if lines, err := s.Try("fra/a1", "shop", "GET /streams/changed-log/messages?after=earliest", region.Header+": s2of3"); err != nil || strings.Contains(lines.String(), "ana-in-shard") {
			t.Errorf("the log of the other shard has %v, %v", lines, err)
		}
	})
}

// A message with another subject's whole key gives a timer and a request as 0.4.0 does for a bare key, if the call uses that subject's row.
func TestReceiptWaitsForTriggersOfOlderVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		receiver := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer receiver.Close()
		s, upgrade := newOlderShop(t)
		s.await(`POST /streams/chat?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
		deploy := func(version string) {
			s.await(`PUT /functions/tell {"stream": "chat", "hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (e, db, {timers}) => { ` +
				`if (e.value.later) { timers.after(3600000, e.value.later + '-timer'); db.insert('users', {_key: e.key}) } else db.request('` + receiver.URL + `/` + version + `') }"}`)
		}
		setTimer := func(key, text string) {
			s.await(`POST /streams/chat/messages [{"key": "` + key + `", "value": {"later": "` + text + `"}}]`)
			s.await("GET /document/users/" + key)
		}
		ana, cem := keyInShard("s1of2", "ana"), keyInShard("s2of2", "cem")
		deploy("first")
		setTimer(keyInShard("s1of2", "bob"), "older")
		s.await(`POST /streams/chat/messages [{"key": "` + cem + `", "value": {}}]`)
		s.awaitIn("s2of2", "GET /streams/tell-requests/messages?after=earliest", "first")
		upgrade()

		deploy("second")
		s.await(erasureInShard(ana), `"complete":false`, "function tell: an older version", "a timer")
		s.await("DELETE /functions/tell")
		deploy("third")
		deploy("fourth")
		setTimer(keyInShard("s1of2", "dan"), "newer")
		s.await(erasureInShard(ana), `"complete":false`, "the stream tell-requests")
		s.await(erasureInShard(cem), `"complete":true`)
		s.await(erasureInShard(ana), `"complete":true`)
		s.Must(s.checkFiles("", "older-timer", false))
		s.Must(s.checkFiles("", "newer-timer", true))
	})
}
