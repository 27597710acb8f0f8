package mqtt

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// TestProviderTokens connects with tokens of an external identity provider, and pins the stored format of issuers and their
// keys. It ends before the cached keys need a refresh.
func TestProviderTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, p := newFleet(t), &issuertest.Provider{URL: "fleet"}
		var admin api.Call
		must(t, b.service.Begin(t.Context(), &admin, &api.Envelope{Authorization: "apikey " + rootKey}))
		keys := httptest.NewRecorder()
		p.ServeHTTP(keys, httptest.NewRequest("GET", "/keys", nil))
		store := func(key, member, text string) {
			doc := value.Lazy(`{"` + member + `":` + value.String(text).String() + `,"version":1}`)
			_, err := admin.Fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, reserved.EndUsers, key, doc)}})
			must(t, err)
		}
		must(t, reserved.Ensure(t.Context(), admin.Fabric, reserved.EndUsers))
		store("issuer:fleet", "definition", `{"issuer":"fleet","audience":"shop","jwksUri":"keys","subjectPrefix":"fleet:","roles":["vehicle"],"attributes":{"device":"sub"}}`)
		store("keys:fleet", "cache", `{"source":"keys","fetched":946684800000,"jwks":`+value.String(keys.Body.String()).String()+`}`)

		root := b.connect("root", rootKey, 0)
		root.expectSubscribe("vehicles/+/state", 1)
		v := vehicle{user: "_system:demo/bearer", password: p.Token(time.Now(), "a", map[string]any{"exp": time.Now().Unix() + 20}), will: "vehicles/a/state"}
		a := v.connect(b)
		time.Sleep(18 * time.Second)
		a.expectPublish("vehicles/a/x", packets.CodeSuccess)
		a.expectDisconnect(packets.ErrMaxConnectTime)
		root.expectTopics("vehicles/a/state")
		v.dial(b).expectCode(packets.ErrBadUsernameOrPassword)

		for subject, password := range map[string]string{"fleet:a": p.Token(time.Now(), "a", nil), "17": b.ticket(`{"device":"a","user":17}`, "vehicle")} {
			v.user, v.password = "bearer", password
			a = v.connect(b)
			must(t, api.EndUsers{Service: b.service, Call: &admin}.Revoke(t.Context(), subject))
			a.expectDisconnect(packets.ErrNotAuthorized)
			v.dial(b).expectCode(packets.ErrBadUsernameOrPassword)
		}
		root.expectTopics()
	})
}
