package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/fastjson"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// SystemFabric is the fabric that every tenant has.
const SystemFabric = "_system"

// DefaultURL is where a planet on this machine has its first location.
const DefaultURL = "http://127.0.0.1:8400"

// Config says where to connect and as whom. Only URL is compulsory, and of
// the credentials at most one kind is used: APIKey, then Token, then User.
type Config struct {
	// URL of the location, for example http://127.0.0.1:8400; or of several
	// with commas between them, the preferred one first. The package comment
	// says when a client goes on to the next.
	URL string
	// APIKey has the form TENANT.KEYID.SECRET.
	APIKey string
	// Token is a JWT as Login returns it.
	Token string
	// User and Password are sent with each call (HTTP Basic).
	User, Password string
	// Fabric is the database; empty means SystemFabric.
	Fabric string
	// HTTP carries the calls; nil means a client of its own. It must not
	// have a Timeout if change feeds are used: bound calls by their context.
	HTTP *http.Client
	// Deadline is how long the server may wait for what a session or a
	// consistency level asks for, or for an unreachable location that must
	// decide the call. A call is not repeated after it. Zero leaves it to the
	// server, which does not wait for a location that it knows to be unreachable.
	Deadline time.Duration
	// Consistency is the level asked for with each call, as in
	// "bounded=500ms"; empty leaves it to the server. Client.With asks for
	// one with single calls.
	Consistency string
	// Durability is at how many locations a write is on disk before it is
	// answered; zero means one.
	Durability int
	// SessionLost is told, once, of writes that this client had seen and that
	// are gone for good: the named locations were evicted, or lost their
	// disks, before any other location had those writes. nil ignores it. It
	// runs on the goroutine of the call that found out.
	SessionLost func(locations []string)
	// AllowStale lets a client with several locations go on when the one that
	// it used is gone, and with it writes that the client has seen and that no
	// other location has yet: later calls may then show an older state. Without
	// it such calls fail until that location is back or evicted.
	AllowStale bool
	// Sessionless clients neither send nor keep session tokens.
	Sessionless bool
	// Retries is how often a call is repeated; zero means 4, below zero
	// means never.
	Retries int
	// Pause waits between two tries; nil waits by the real clock.
	Pause func(ctx context.Context, d time.Duration) error
	// Outage is called by Next of a change feed or a live query: once with the
	// cause when it cannot connect and keeps trying, and with nil when it has
	// connected again. It may be nil.
	Outage func(cause error)
	// Regional makes the client fetch the fabric's regions before its first call, so that calls for documents, key-values and
	// messages, and atomic batches, go straight to a member. Otherwise it fetches them when an outsider first refuses a call. Other
	// calls, such as queries and imports, need InRegion to avoid outsiders. In a location of several replica sets, they also go to the serving set.
	Regional bool
	// DisableMultiplexing sends each call as an HTTP request of its own. Otherwise concurrent small calls share one connection,
	// unless HTTP is set.
	DisableMultiplexing bool
}

const defaultRetries = 4

// Client is one connection pool with one identity, one fabric and one session.
type Client struct {
	cfg       Config
	locations *locations
	bound     string // the one location that calls go to, empty for the current one
	http      *http.Client
	machine   env.Env
	pause     func(ctx context.Context, d time.Duration) error
	session   *session
	// transaction is the id of the one that calls belong to, empty for none.
	transaction string
	region      string // see InRegion
	copyRun     string // see ForCopy
	regions     *regionTables
	multiplexed *multiplex.Pool // nil without multiplexing
	decoder     *fastjson.Decoder
}

// New checks the configuration; it does not connect.
func New(cfg Config) (*Client, error) {
	if cfg.URL == "" {
		cfg.URL = DefaultURL
	}
	places, err := parseLocations(cfg.URL)
	if err != nil {
		return nil, err
	}
	if cfg.Fabric == "" {
		cfg.Fabric = SystemFabric
	}
	if cfg.Retries == 0 {
		cfg.Retries = defaultRetries
	}
	c := &Client{cfg: cfg, locations: places, http: cfg.HTTP, machine: env.Real(), pause: cfg.Pause, session: &session{}, regions: &regionTables{locations: places}}
	if c.http == nil {
		c.http = &http.Client{Transport: newTransport(len(places.list), c.machine.Clock)}
	}
	c.decoder = new(fastjson.Decoder)
	c.multiplexed = newMultiplexPool(&cfg, c.http.Transport, c.machine.Clock)
	if c.pause == nil {
		clock := c.machine.Clock
		c.pause = func(ctx context.Context, d time.Duration) error { return env.Sleep(ctx, clock, d) }
	}
	return c, nil
}

func parseBase(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil {
		return "", fmt.Errorf("url %q: %w", text, err)
	}
	if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return "", fmt.Errorf("url %q: want http://HOST:PORT or https://HOST:PORT", text)
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return "", fmt.Errorf("url %q: want no path after the host; choose the fabric separately", text)
	}
	return u.Scheme + "://" + u.Host, nil
}

// newTransport keeps many idle connections to the few hosts it talks to. With several it does not wait long for one of them.
func newTransport(hosts int, clock env.Clock) http.RoundTripper {
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		t = t.Clone()
		t.MaxIdleConnsPerHost = 64
		if hosts > 1 {
			t.DialContext = impatient(t.DialContext)
		}
		if t.DialContext != nil {
			t.DialContext = trackUse(t.DialContext, clock)
		}
		return t
	}
	return http.DefaultTransport
}

// impatient gives up a dial after checkTimeout. A nil dial is that of package net.
func impatient(dial dialFunc) dialFunc {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		return dial(ctx, network, address)
	}
}

// CloseIdle drops the connections that no call uses.
func (c *Client) CloseIdle() {
	c.http.CloseIdleConnections()
	if c.multiplexed != nil {
		c.multiplexed.CloseIdle()
	}
}

// URL is the location this client talks to. With several it is the current one.
func (c *Client) URL() string {
	if c.bound != "" {
		return c.bound
	}
	return c.locations.active()
}

// FabricName is the fabric this client talks to.
func (c *Client) FabricName() string { return c.cfg.Fabric }

// Levels are what calls ask for beyond the word of one location, and how long
// that may take, as the fields of Config with these names have it.
type Levels struct {
	Consistency string
	Durability  int
	Deadline    time.Duration // zero: that of the client
}

// With returns a client for the same location, fabric and session whose calls
// ask for the given levels.
func (c *Client) With(l Levels) *Client {
	other := *c
	other.cfg.Consistency, other.cfg.Durability = l.Consistency, l.Durability
	if l.Deadline > 0 {
		other.cfg.Deadline = l.Deadline
	}
	return &other
}

// InFabric returns a client for another fabric with the same connections,
// identity and session: a token names the fabrics that it speaks of.
func (c *Client) InFabric(name string) *Client {
	other := *c
	other.cfg.Fabric, other.region = name, ""
	return &other
}

// At returns a client for another location with the same identity and a copy
// of the session, which is how a user moves without going back in time.
func (c *Client) At(locationURL string) (*Client, error) {
	places, err := parseLocations(locationURL)
	if err != nil {
		return nil, err
	}
	other := *c
	other.cfg.URL, other.locations, other.bound = locationURL, places, ""
	other.session, other.regions = &session{}, &regionTables{locations: places}
	other.SetSession(c.Session())
	return &other, nil
}

// Session is what this client has seen, as text for SetSession. It is empty
// before the first answer.
func (c *Client) Session() string { return c.session.header() }

// SetSession makes later calls see at least what the given session has seen.
// It replaces what this client carried.
func (c *Client) SetSession(token string) { c.session.set(token) }

// Login exchanges a user's password for a token (JWT), to be used as
// Config.Token. The tenant may be empty when the user is an e-mail address.
func (c *Client) Login(ctx context.Context, tenant, user, password string) (string, error) {
	body := map[string]string{"password": password}
	if strings.Contains(user, "@") && tenant == "" {
		body["email"] = user
	} else {
		body["tenant"], body["username"] = tenant, user
	}
	var answer struct {
		JWT string `json:"jwt"`
	}
	err := c.do(ctx, &call{method: http.MethodPost, path: "/_open/auth", absolute: true,
		repeat: repeatRead, body: body, anonymous: true}, &answer)
	if err != nil {
		return "", err
	}
	if answer.JWT == "" {
		return "", errors.New("login: the server's answer holds no token")
	}
	return answer.JWT, nil
}
