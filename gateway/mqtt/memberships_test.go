package mqtt

import (
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A membership is a role attribute that is looked up in a collection: here the fleets of a device. Topic permissions follow
// changes of that collection.
func TestMembershipsInTopicPatterns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		_, err := b.service.CreateCollection(t.Context(), b.callAs(rootKey), api.CollectionRequest{Name: "devices"})
		must(t, err)
		assign := func(device, fleets string) {
			w := fabric.NewWrite(fabric.Upsert, "devices", device, value.Lazy(`{"fleets":`+fleets+`}`))
			_, err := b.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
			must(t, err)
		}
		const rules = `{"memberships":{"fleets":{"collection":"devices","select":"fleets","where":{"_key":"@device"}}},"topics":{"fleets/@fleets":["publish","subscribe"]}}`
		must(t, b.access.SetRole(t.Context(), "demo", "_system", access.Role{Name: "vehicle", Rules: value.Lazy(rules)}))
		assign("a", `["north","south"]`)
		v, root := vehicle{password: b.vehicleTicket("a")}, b.connect("root", rootKey, 0)
		a := v.connect(b)
		a.expectSubscribe("fleets/north", 1)
		a.expectSubscribe("fleets/south", 1)
		a.expectPublish("fleets/west", packets.ErrNotAuthorized)
		assign("b", `["west"]`)
		root.expectPublish("fleets/north", packets.CodeSuccess)
		a.expectTopics("fleets/north")
		assign("a", `["south"]`)
		a.expectCode(packets.ErrNotAuthorized)
		a.dropConnection()
		root.expectPublish("fleets/north", packets.CodeSuccess)
		root.expectPublish("fleets/south", packets.CodeSuccess)
		v.connect(b).expectTopics("fleets/south")
	})
}
