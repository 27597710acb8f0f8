package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// Below the floor, feeds and readers use the pipes of 0.4.0, and a new member has no history.
func TestFeedsDuringAnUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { p.Fixture.SetFeatureLevel(c, feature.Oldest) }
		p.Add("fra", "lon", "nyc")
		p.AwaitContact()
		regionsFeeds(t, p)
		regionsReplacedMembers(t, p)

		s := &spreadSession{regionFabric: regionFabric{t, p, "replaced"}}
		token := s.expect(`fra POST /changes/ticket?collection=people`, 201, "").field("since").Str()
		s.expect(`fra POST /document/people {"_key":"us:c"}`, 202, "")
		s.expect(`fra PATCH /regions/us {"locations":["lon","nyc"]}`, 200, "")
		s.awaitReplication()
		s.changes("nyc", "collection=people&since="+token).expect("us:c")
		heal := p.Cut("lon", "")
		waiting := s.changes("nyc", "collection=people&since="+token)
		heal()
		waiting.expect("us:c")
		s.expect(`fra PATCH /regions/us {"locations":["nyc"]}`, 200, "")
		s.awaitReplication()
		s.expect(`nyc GET /changes?collection=people&since=`+token, 410, "")
	})
}

// A member that has copied the history knows no earlier states of documents, and keeps nothing between two pages.
func TestReplayUnderARowRuleSpansPages(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		s := &spreadSession{regionFabric: createRegionFabric(p, "replay", euAndUS("forward")...)}
		s.expect(`fra POST /collection {"name":"notes","placement":{"by":"_key"}}`, 200, "")
		s.expect(`fra PUT /role/own {"collections":{"notes":["read"]},"rows":{"notes":"d.owner == @user"}}`, 200, "")
		ticket := s.expect(`fra POST /ticket {"roles":["own"],"attributes":{"user":"ann"}}`, 201, "").member("ticket")
		s.expect(`fra POST /document/notes [{"_key":"us:hers","owner":"ann"},{"_key":"us:his","owner":"bob"}]`, 202, "")
		for i := range 40 {
			s.expect(fmt.Sprintf(`fra POST /document/notes {"_key":"us:n%d","owner":"bob"}`, i), 202, "")
		}
		s.expect(`fra PATCH /regions/us {"locations":["lon"]}`, 200, "")
		s.awaitReplication()

		conn, _, err := websocket.Dial(p.Ctx(), p.Node("fra").URL()+"/_fabric/replay/_api/_ws/changes?collection=notes&since=start",
			&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"bearer " + ticket}}})
		s.must(err)
		defer func() { _ = conn.CloseNow() }()
		feed := feedSocket{t: t, Conn: conn}
		feed.expect("us:hers")
		// The member forgets the earlier states before the feed reads the removals.
		heal := p.Cut("fra", "")
		s.expect(`lon DELETE /document/notes ["us:his","us:hers"]`, 202, "")
		s.expect(`lon POST /document/notes {"_key":"us:last","owner":"ann"}`, 202, "")
		p.Restart("lon")
		heal()
		feed.expect("us:hers us:last")
	})
}

func TestIdleFeedsOfARegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		s := &spreadSession{regionFabric: createRegionFabric(p, "idle", euAndUS("forward")...)}
		const create = `fra POST /collection {"name":"people","placement":{"by":"_key"},"events":true}`
		s.expect(create, 200, "")
		s.awaitReplication()
		var feeds, readers []feedSocket
		for range 5 {
			feeds, readers = append(feeds, s.changes("fra", "collection=people")), append(readers, s.topic("fra", "reader", "people:events"))
		}
		for _, key := range []string{"us:a", "eu:b", "us:c"} {
			p.Pass(2500 * time.Millisecond)
			s.expect(`fra POST /document/people {"_key":"`+key+`"}`, 202, "")
			for i := range feeds {
				feeds[i].expect(key)
				readers[i].expect(key)
			}
		}
		s.expect(`fra DELETE /collection/people`, 200, "")
		for _, feed := range feeds {
			if _, text, err := feed.Read(p.Ctx()); !strings.Contains(string(text), `"drop"`) {
				t.Fatalf("after a drop the feed has %s, %v", text, err)
			}
		}
	})
}
