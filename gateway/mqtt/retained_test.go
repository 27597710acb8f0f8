package mqtt

import (
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// The document of a retained message repeats its content in "payload" and "message". A role that hides a field also hides the
// members that would reveal it.
func TestRolesHideTheCopiesInARetainedDocument(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.newPeer(5, "writer").publish(flagQoS1|flagRetain, `news/a={"open": true, "pin": 1234}`)
		stored, _, err := b.fabric.Get(t.Context(), "news-retained", "a")
		must(t, err)
		doc, err := stored.Value()
		must(t, err)
		for _, c := range []struct {
			role, hidden     string
			payload, message bool
		}{{"a", "value.pin", false, false}, {"b", "tag", true, false}, {"c", "other", true, true}} {
			key := b.keyWithRole(c.role, `{"fabric":["read"],"fields":{"news-retained":{"hide":["`+c.hidden+`"]}}}`)
			shown, visible := b.callAs(key).Rights.Collection("news-retained").Redact(doc)
			_, payload := shown.Get("payload")
			if _, message := shown.Get("message"); !visible || payload != c.payload || message != c.message {
				t.Errorf("a role that hides %s sees %s", c.hidden, shown)
			}
		}
	})
}

func TestSubscribersGetAnEditedRetainedDocument(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.newPeer(5, "writer").publish(flagQoS1|flagRetain, `news/a={"n":1}`)
		edit := fabric.NewWrite(fabric.Update, "news-retained", "a", value.Lazy(`{"value":{"n":2}}`))
		_, err := b.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{edit}})
		must(t, err)
		p := b.newPeer(5, "reader")
		p.subscribe("news/a", 0)
		p.expect(`news/a={"n":2} retain`)
	})
}

func TestTopicsOutlastACollectionWithTheNameOfTheirStream(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		writer, reader := b.newPeer(5, "writer"), b.newPeer(5, "reader")
		writer.publish(flagQoS1|flagRetain, "news/a=kept")
		reader.subscribe("news/b", 0)
		key := b.keyWithRight("owner", "read")
		session := b.createOfflineSession("lamp", key, "news/#")
		_, err := b.service.CreateCollection(t.Context(), b.callAs(rootKey), api.CollectionRequest{Name: "news"})
		must(t, err)

		writer.publish(flagQoS1, "news/b=new")
		reader.expect("news/b=new")
		late := b.newPeer(5, "late")
		late.subscribe("+/a", 0)
		late.expect("news/a=kept retain")
		b.removeSession("c8globals.news", session, key)

		h := b.connectWithRules(`"rows":{"news":"d.to == @user"}`)
		ann := b.mustHandshake(h)
		ann.expectRefusal(0, `news/c={"to":"bob"}`)
		closed := b.keyWithRole("closed", `{"collections":{"news":["read"],"c8globals.news":[]}}`)
		if code := b.connect("closed", closed, 0).subscribe("news/#", 0); code < 0x80 {
			t.Errorf("a role that closes the stream subscribes with the code %#x", code)
		}
	})
}
