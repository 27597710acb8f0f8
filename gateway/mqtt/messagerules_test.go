package mqtt

import (
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/value"
)

// connectWithRules returns the CONNECT of ann, whose role has more members besides its rights to the stream news.
func (b *broker) connectWithRules(members string) connectPacket {
	rules := value.Lazy(`{"collections":{"news":["read","write"]},` + members + `}`)
	must(b.t, b.access.SetRole(b.t.Context(), "demo", "_system", access.Role{Name: "own", Rules: rules}))
	h := persistentConnect(5, "ann")
	h.key = b.ticket(`{"user":"ann"}`, "own")
	return h
}

func (p *peer) expectRefusal(flags byte, message string) {
	p.t.Helper()
	p.send(p.rawPublish(flags|flagQoS1, 9, message))
	p.expect("PUBACK 9 87")
}

func TestRulesFilterWhatADeviceReceives(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		h := b.connectWithRules(`"rows":{"news":"d.to == @user"},"fields":{"news":{"hide":["to"]}},"topics":{"news/out":["publish"]}`)
		root := b.newPeer(5, "root")
		root.publish(flagQoS1|flagRetain, `news/a={"n":1,"to":"bob"}`)
		root.publish(flagQoS1|flagRetain, `news/b={"n":2,"to":"ann"}`)
		ann := b.handshake(h, "CONNACK 00")
		ann.subscribe("news/#", 0)
		ann.expect(`news/b={"n":2} retain`, "nothing")
		ann.subscribe("news/c", 1)
		root.publish(flagQoS1, `news/c={"n":3,"to":"bob"}`)
		root.publish(flagQoS1, `news/c={"n":4,"to":"ann"}`)
		ann.expect(`news/c={"n":4} q1`, "nothing")
		ann.dropConnection()
		ann = b.handshake(h, "CONNACK 00 present")
		ann.expect(`news/c={"n":4} q1 dup`, "nothing")
		ann.send(rawPacket(0x82, rawUint16(1), ann.rawProperties(), rawFilter("$share/g/news/#", 1)))
		ann.expect("SUBACK 1 87")
	})
}

func TestRulesLimitWhatADevicePublishes(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		h := b.connectWithRules(`"rows":{"news":"d.by == @user"}`)
		root := b.newPeer(5, "root")
		root.subscribe("news/#", 0)
		h.will = `news/will={"by":"bob"}`
		b.handshake(h, "CONNACK 87")
		h.will = `news/will={"by":"ann"}`
		ann := b.handshake(h, "CONNACK 00")
		ann.expectRefusal(0, `news/a={"by":"bob"}`)
		ann.expectRefusal(flagRetain, `news/a={"by":"ann"}`) // it could replace the retained message of another user
		ann.publish(flagQoS1, `news/a={"by":"ann"}`)
		ann.dropConnection()
		root.expect(`news/a={"by":"ann"}`, `news/will={"by":"ann"}`, "nothing")

		ann = b.handshake(b.connectWithRules(`"rows":{"news":"d._key == @user"}`), "CONNACK 00 present")
		ann.expectRefusal(flagRetain, `news/bob={"_key":"ann"}`)
		ann.publish(flagQoS1|flagRetain, "news/ann=on")
		root.expect("news/ann=on", "nothing")
	})
}

func TestWildcardRulesCloseStreamsToDevices(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		root := b.newPeer(5, "root")
		root.subscribe("news/#", 0)
		key := b.keyWithRole("all", `{"fabric":["read","write"],"rows":{"*":"d.secret != true"}}`)
		ann := b.handshake(connectPacket{level: 5, client: "ann", key: key, will: "news/will={}"}, "CONNACK 00")
		ann.expectRefusal(0, "news/a={}")
		ann.send(rawPacket(0x82, rawUint16(1), ann.rawProperties(), rawFilter("news/#", 1)))
		ann.expect("SUBACK 1 87")
		ann.dropConnection()
		root.expect("nothing")
	})
}
