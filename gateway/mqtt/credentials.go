package mqtt

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"net"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/region"
)

// An MQTT client authenticates once, in CONNECT, which has no field for the database. So the user name can also select the fabric, and
// a region (geo-partition) of it. This file translates CONNECT into an api.Envelope, the equivalent of a request's HTTP headers.
// Authenticating that fills an api.Call with the client's identity and permissions (Rights). A connection can outlive both, so they
// are checked again while it lasts.

// apiKeyUser is the user name that goes with an API key.
const apiKeyUser = "apikey"

// credentials reads a password or API key from CONNECT. The user name is USER, FABRIC:USER or FABRIC.REGION:USER,
// with USER as in HTTP Basic, or apikey for an API key. local means that the client is on this machine.
func credentials(p *packets.ConnectParams, address string, local bool) api.Envelope {
	e := api.Envelope{Local: local}
	user, password := string(p.Username), string(p.Password)
	if fabric, name, ok := strings.Cut(user, ":"); ok {
		e.Fabric, e.Region = region.SplitFabric(fabric)
		user = name
	}
	switch {
	case user == apiKeyUser || user == "" && password != "":
		e.Authorization = "apikey " + password
	case user != "":
		e.Authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
		e.Address = address
	}
	return e
}

// certifiedConn is a connection whose client may have presented a certificate.
type certifiedConn interface{ PeerCertificates() []*x509.Certificate }

// deviceCredential returns the client's password as a ticket (a short-lived signed token), if it is one. Without a password, it
// returns the client's certificate. Otherwise it returns nil.
func (s *Server) deviceCredential(conn net.Conn, password []byte) *credential.Device {
	now := time.UnixMilli(s.service.Now())
	if len(password) > 0 {
		return credential.Ticket(string(password), now)
	}
	if c, ok := conn.(certifiedConn); ok && len(c.PeerCertificates()) > 0 {
		return credential.Certificate(s.authorities, c.PeerCertificates(), now)
	}
	return nil
}

// envelopeOf returns the credential and the fabric of a client. A ticket or certificate names its fabric, so the user name that comes with it
// can only add a region.
func (n *session) envelopeOf(p *packets.ConnectParams) api.Envelope {
	if device := n.server.deviceCredential(n.conn, p.Password); device != nil {
		return api.Envelope{Device: device, Fabric: device.Fabric, Region: namedRegion(string(p.Username), device.Fabric), MQTT: true}
	}
	e := credentials(p, n.peer.host(), n.peer.local)
	e.MQTT = true
	user := string(p.Username)
	if tenant, ok := tokenTenant(user[strings.IndexByte(user, ':')+1:]); ok {
		if device := credential.ProviderToken(string(p.Password), e.Fabric, time.UnixMilli(n.server.service.Now())); device != nil {
			return api.Envelope{Device: device, Tenant: tenant, Fabric: e.Fabric, Region: e.Region, MQTT: true}
		}
	}
	return e
}

// tokenTenant reads the user name that goes with a token of an external identity provider: bearer, or TENANT/bearer.
func tokenTenant(user string) (tenant string, ok bool) {
	if user == "bearer" {
		return "", true
	}
	return strings.CutSuffix(user, "/bearer")
}

// signIn authenticates the client and opens the request that lasts as long as the connection.
func (n *session) signIn(ctx context.Context, p *packets.ConnectParams) error {
	n.envelope = n.envelopeOf(p)
	n.request = api.Request{Operation: &connectOperation, Envelope: &n.envelope, Call: &n.call, Peer: n.peer.host(), NotFoundIsRefusal: true}
	return n.server.service.Open(ctx, &n.request)
}

// sessionKey identifies the session among those of all clients. Only a connection with the same key may take it over.
// Identity.Bearer is the name of the caller, not a token.
func (n *session) sessionKey() string {
	return sessionKeyOf(&n.call, n.call.Identity.Bearer(), n.clientID)
}

func sessionKeyOf(c *api.Call, bearer, clientID string) string {
	return strings.Join([]string{c.Tenant, c.FabricName, bearer, clientID}, "\x00")
}

// copyCall copies the connection's call for another goroutine, because a Call is not safe for concurrent use.
func (n *session) copyCall() *api.Call {
	return &api.Call{Identity: n.call.Identity, Rights: n.call.Rights, Tenant: n.call.Tenant, FabricName: n.call.FabricName, Fabric: n.call.Fabric}
}

// recheckInterval is how often the credential of an idle client is checked. A change of rights is noticed at once.
const recheckInterval = 15 * time.Second

// watchAccess ends the session when its credential expires or is revoked, or when the rights of the caller change. It returns after one
// check and schedules the next, so that an idle connection needs no goroutine for it.
func (n *session) watchAccess() {
	// Rights can also depend on documents, such as those that list the client's team memberships.
	rightsChanged, stopWatchingMemberships := n.call.Rights.Watch(n.server.service.UntilRightsChange())
	authorityChanged := n.envelope.Device.UntilChange() // ends when the device's certificate authority changes
	interval, err := n.server.checkAccess(n.ctx, n.copyCall(), &n.envelope)
	if err != nil {
		stopWatchingMemberships()
		n.stop(err)
		return
	}
	n.checkWillCopy()
	due, checkNow := context.WithTimeout(rightsChanged, interval)
	stopWatchingSession, stopWatchingAuthority := context.AfterFunc(n.ctx, checkNow), context.AfterFunc(authorityChanged, checkNow)
	n.goroutines.Add(1)
	context.AfterFunc(due, func() {
		defer n.goroutines.Done()
		stopWatchingSession()
		stopWatchingAuthority()
		stopWatchingMemberships()
		if n.ctx.Err() == nil {
			n.watchAccess()
		}
	})
}

// checkAccess authenticates a client again, and returns the time until the next check.
func (s *Server) checkAccess(ctx context.Context, call *api.Call, e *api.Envelope) (time.Duration, error) {
	interval, previousFabric := recheckInterval, call.Fabric
	if e.Device != nil {
		if interval = min(interval, e.Device.Expires.Sub(time.UnixMilli(s.service.Now()))); interval <= 0 {
			return 0, packets.ErrMaxConnectTime
		}
	}
	err := api.Reauthenticate(ctx, s.service, call, *e)
	if err == nil && call.Fabric != previousFabric {
		err = packets.ErrServerBusy // the location has reopened the fabric
	}
	return interval, err
}
