package redis_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

const rootKey = testplanet.Key

func TestMain(m *testing.M) { testnet.Main(m) }

// withRedis starts locations that have an address for Redis. The password of root is "secret".
func withRedis(t *testing.T, locations ...string) *testplanet.Planet {
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) {
		if c.Redis.Listen = p.Network.Address(); c.Mesh.Create {
			c.RootPassword = "secret"
		}
	}
	p.Add(locations...)
	p.Settle("_system")
	return p
}

func address(p *testplanet.Planet, location string) string {
	return p.Machine(location).Config.Redis.Listen
}

func dial(p *testplanet.Planet, location string) *redistest.Client {
	return redistest.Dial(p.T, address(p, location))
}

func logIn(p *testplanet.Planet, location, credential string) *redistest.Client {
	p.Helper()
	c := dial(p, location)
	c.Expect("AUTH "+credential, "OK")
	return c
}

// sendREST sends "METHOD PATH BODY". The path has no prefix, as in the clients of the REST form.
func sendREST(t *testing.T, url, authorization, request string) (status int, body string) {
	t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequestWithContext(t.Context(), words[0], url+words[1], strings.NewReader(words[2]))
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Authorization", authorization)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply.StatusCode, string(text)
}

// keyWith returns a new API key with a role of its own.
func keyWith(p *testplanet.Planet, name, role string) string {
	p.Helper()
	p.Call("fra", "_system", "PUT /role/"+name+" "+role)
	key, _ := p.Call("fra", "_system", fmt.Sprintf(`POST /key {"keyid":%q,"roles":[%[1]q]}`, name)).Get("key")
	return key.Str()
}

func newTicket(p *testplanet.Planet, options string) string {
	p.Helper()
	ticket, _ := p.Call("fra", "_system", "POST /ticket "+options).Get("ticket")
	return ticket.Str()
}

func receive(t *testing.T, c *redistest.Client, want string) {
	t.Helper()
	if got := c.Receive(); !strings.HasPrefix(got, want) {
		t.Fatalf("got %.300s, want %s", got, want)
	}
}
