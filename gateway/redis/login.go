package redis

import (
	"cmp"
	"encoding/base64"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/redis"
)

// defaultUser is the name that clients send if they were given only a password.
const defaultUser = "default"

// login is the state of a connection's authentication.
type login struct {
	accepted       bool
	triedAnonymous bool
	user           string
	maxBytes       int // of a command
}

// envelopeOf reads a user name and a password. The name is USER or FABRIC:USER, with USER as in HTTP Basic. The users default and apikey
// go with an API key, and bearer or TENANT/bearer with the token of an identity provider. A ticket names its own fabric.
func envelopeOf(name, password string, now time.Time) (e api.Envelope) {
	if device := credential.Ticket(password, now); device != nil {
		return api.Envelope{Device: device, Fabric: device.Fabric}
	}
	user := name
	if fabric, rest, ok := strings.Cut(name, ":"); ok {
		e.Fabric, user = fabric, rest
	}
	if tenant, ok := strings.CutSuffix("/"+user, "/bearer"); ok {
		if e.Device = credential.ProviderToken(password, e.Fabric, now); e.Device != nil {
			e.Tenant = strings.TrimPrefix(tenant, "/")
			return e
		}
	}
	if user == "" || user == defaultUser || user == "apikey" {
		e.Authorization = "apikey " + password
	} else {
		e.Authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	}
	return e
}

// logIn replaces the session of the connection, unless the credential is refused.
func (c *conn) logIn(user string, e api.Envelope) error {
	next := c.server.dispatcher.NewSession(c.address.String())
	next.Envelope, next.Local = e, c.address.IsLoopback()
	status, err := dispatch.Run(c.ctx, next, command.RedisStatus{})
	if isUnknownToPeer(err) {
		status.MaxBytes, err = dispatch.Run(c.ctx, next, command.RedisConnect{})
	}
	if err != nil {
		next.Close()
		return err
	}
	c.dropWatch()
	c.session.Close()
	next.PasswordAccepted = true
	c.session, c.login = next, login{accepted: true, user: cmp.Or(user, defaultUser), maxBytes: int(status.MaxBytes)}
	c.server.clients.remove(&c.client) // the earlier fabric must not see the new user
	c.showState()
	c.server.clients.add(&c.client, &status)
	c.setReadTimeout(0)
	return nil
}

// isUnknownToPeer reports whether a command has failed because the machine that runs the fabric has an older version.
func isUnknownToPeer(err error) bool {
	return err != nil && errcode.From(err).Code == errcode.UpgradeNeeded
}

// logInAnonymously succeeds at a location that is open to the clients on its machine. A refusal is final, because each is audited.
func (c *conn) logInAnonymously() bool {
	if c.login.triedAnonymous || !c.address.IsLoopback() {
		return false
	}
	err := c.logIn("", api.Envelope{})
	c.login.triedAnonymous = dispatch.IsRefusal(err)
	return err == nil
}

// logOut forgets the credential. The client must send another in time.
func (c *conn) logOut() {
	if !c.login.accepted {
		return
	}
	wasAnonymous := c.session.Authorization == "" && c.session.Device == nil
	c.server.clients.remove(&c.client)
	c.session.Close()
	c.awaitLogin()
	c.login.triedAnonymous = !wasAnonymous // a revoked client must not continue as root of an open location
}

func (c *conn) awaitLogin() {
	c.session, c.login = c.server.dispatcher.NewSession(c.address.String()), login{maxBytes: maxBytesBeforeLogin}
	c.setReadTimeout(loginTimeout)
}

// checkExpiry refuses a ticket or token that has expired since the login.
func (c *conn) checkExpiry() error {
	if d := c.session.Device; d != nil && c.server.clock.WallMs() >= d.Expires.UnixMilli() {
		return errcode.Fail(errcode.Unauthorized, "the ticket or token has expired: send a new one with AUTH")
	}
	return nil
}

func (c *conn) auth(args []string) redis.Reply {
	switch len(args) {
	case 1:
		return c.authenticate("", args[0])
	case 2:
		return c.authenticate(args[0], args[1])
	}
	return errSyntax()
}

func (c *conn) authenticate(user, password string) redis.Reply {
	err := c.logIn(user, envelopeOf(user, password, time.UnixMilli(c.server.clock.WallMs())))
	switch {
	case err == nil:
		return redis.OK()
	case errcode.From(err).Code == errcode.Unauthorized:
		return redis.Error("WRONGPASS " + errcode.From(err).Message)
	}
	return errorReply(err)
}
