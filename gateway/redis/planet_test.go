package redis_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const rootKey = "demo.root.secret"

var fixture = node.NewFixture()

type planet struct {
	*node.Dev
	t    *testing.T
	port int // of Redis at the first location
}

func newPlanet(t *testing.T, locations, rootPassword string) *planet {
	t.Helper()
	places, err := node.ParsePlaces(locations)
	must(t, err)
	port := testport.Take(t, 2*len(places))
	p := &planet{t: t, port: port + len(places)}
	p.Dev, err = node.StartDev(t.Context(), node.DevConfig{Places: places, Port: port, RedisPort: p.port, Data: t.TempDir(), APIKey: rootKey,
		RootPassword: &rootPassword, Limits: node.DefaultConfig().Limits, Fixture: fixture,
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))})
	must(t, err)
	t.Cleanup(func() { must(t, p.Close(context.Background())) })
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *planet) address(location int) string { return fmt.Sprint("127.0.0.1:", p.port+location) }

func (p *planet) dial(location int) *redistest.Client {
	return redistest.Dial(p.t, p.address(location))
}

func (p *planet) as(location int, credential string) *redistest.Client {
	p.t.Helper()
	c := p.dial(location)
	c.Expect("AUTH "+credential, "OK")
	return c
}

// try sends "METHOD PATH BODY" to the first location.
func (p *planet) try(authorization, request string) (status int, body string) {
	p.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequestWithContext(p.t.Context(), words[0], p.Node("fra").URL()+words[1], strings.NewReader(words[2]))
	must(p.t, err)
	r.Close = true
	r.Header.Set("Authorization", authorization)
	reply, err := http.DefaultClient.Do(r)
	must(p.t, err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	must(p.t, err)
	return reply.StatusCode, string(text)
}

// administer sends a request as root, and returns a member of the reply.
func (p *planet) administer(request, member string) string {
	p.t.Helper()
	status, body := p.try("apikey "+rootKey, request)
	if status >= 300 {
		p.t.Fatalf("%s: %d %s", request, status, body)
	}
	v, _ := value.Lazy([]byte(body)).Get(member)
	return v.Str()
}

// keyWith returns a new API key with a role of its own.
func (p *planet) keyWith(name, role string) string {
	p.t.Helper()
	p.administer("PUT /role/"+name+" "+role, "")
	return p.administer(fmt.Sprintf(`POST /key {"keyid":%q,"roles":[%[1]q]}`, name), "key")
}

func (p *planet) cut() (heal func()) {
	p.administer(`PUT /mesh/links/fra/lon {"state":"cut"}`, "")
	p.administer(`PUT /mesh/links/lon/fra {"state":"cut"}`, "")
	return func() { p.administer("DELETE /mesh/links", "") }
}

func receive(t *testing.T, c *redistest.Client, want string) {
	t.Helper()
	if got := c.Receive(); !strings.HasPrefix(got, want) {
		t.Fatalf("got %.300s, want %s", got, want)
	}
}
