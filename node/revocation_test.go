package node_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// sendRequest sends an HTTP request with a credential, and returns the status and body of the reply.
func sendRequest(t *testing.T, n *node.Node, credential, method, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(testplanet.Ctx(t), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", credential)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply.StatusCode, string(text)
}

// The first assignment of roles to a user revokes the user's other permissions. Another location must enforce that before it
// shows any data that was written after the assignment.
func TestRevocationAppliesBeforeLaterWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		put(t, p.Fabric("fra", "shop"), "c", "early", 1)
		shop := p.Fabric("syd", "shop")
		mustSend := func(method, path, body string) {
			t.Helper()
			if status, text := sendRequest(t, fra, "apikey "+key, method, path, body); status >= 300 {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
		}
		for i := range 5 {
			name := fmt.Sprintf("kim%d", i)
			mustSend("POST", "/_api/user", `{"user":"`+name+`","passwd":"hay stack"}`)
			credential := "Basic " + base64.StdEncoding.EncodeToString([]byte("demo/"+name+":hay stack"))
			p.Await(name+" reads at syd", func() bool {
				status, _ := sendRequest(t, syd, credential, "GET", "/_fabric/shop/_api/document/c/early", "")
				return status == 200
			})
			mustSend("PUT", "/_api/user/"+name+"/roles", `[]`)
			later := "later" + name
			put(t, p.Fabric("fra", "shop"), "c", later, 1)
			p.Await(later, func() bool { return has(t, shop, "c", later) })
			if status, text := sendRequest(t, syd, credential, "GET", "/_fabric/shop/_api/document/c/"+later, ""); status != 404 {
				t.Errorf("%s can read a document that was written after the revocation: %d %s", name, status, text)
			}
		}
	})
}
