package mqtt

import (
	"context"
	"encoding/base64"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

const (
	windowMost = 1000           // messages that are sent ahead of acknowledgements, in either direction
	forever    = math.MaxUint32 // of a session that does not expire
	keyUser    = "apikey"       // the user name that goes with an API key
)

// credentials reads who a client is. The user name is USER or FABRIC:USER, as Basic has USER; that of an API key is apikey.
func credentials(p *packets.ConnectParams, address string, local bool) api.Envelope {
	e := api.Envelope{Local: local, Data: true}
	user, password := string(p.Username), string(p.Password)
	if fabric, name, ok := strings.Cut(user, ":"); ok {
		e.Fabric, user = fabric, name
	}
	switch {
	case user == keyUser || user == "" && password != "":
		e.Authorization = "apikey " + password
	case user != "":
		e.Authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
		e.Address = address
	}
	return e
}

// enter answers CONNECT. Another code than success refuses the client.
func (n *session) enter(p *packets.Packet, address string, local bool) packets.Code {
	c := &p.Connect
	switch code := p.ConnectValidate(); {
	case code == packets.ErrProtocolViolationProtocolVersion:
		return packets.ErrUnsupportedProtocolVersion
	case code == packets.ErrProtocolViolationWillFlagNoPayload && validTopic(c.WillTopic): // an empty will clears a retained message
	case code != packets.CodeSuccess:
		return code
	}
	n.envelope = credentials(c, address, local)
	ctx, cancel := n.server.patience()
	defer cancel()
	err := n.server.service.Begin(ctx, &n.call, &n.envelope)
	if err == nil {
		err = n.server.service.Admit(ctx, &n.call, api.ClassStreams, false)
	}
	if err != nil {
		return codeOf(err)
	}
	n.client, n.expires, n.outlives = c.ClientIdentifier, forever, !c.Clean
	if n.version == 5 {
		n.expires = p.Properties.SessionExpiryInterval
		n.outlives = n.expires > 0
	}
	assigned := ""
	if n.client == "" {
		if n.version < 5 && !c.Clean {
			return packets.ErrClientIdentifierNotValid
		}
		assigned = "auto-" + strconv.FormatInt(n.server.clock.WallMs(), 36) + "-" + strconv.FormatUint(n.server.unnamed.Add(1), 36)
		n.client = assigned
	}
	if code := n.readWill(p); code != packets.CodeSuccess {
		return code
	}
	most := windowMost
	if p.Properties.ReceiveMaximum > 0 {
		most = min(most, int(p.Properties.ReceiveMaximum))
	}
	n.longest = int(p.Properties.MaximumPacketSize)
	n.slots = make(chan struct{}, most)
	n.silence = time.Duration(c.Keepalive) * time.Second * 3 / 2
	return n.begin(ctx, c.Clean, assigned)
}

// begin takes the place of an older connection of the client, finds what it has left, and accepts it.
func (n *session) begin(ctx context.Context, clean bool, assigned string) packets.Code {
	s := n.server
	bearer := n.call.Identity.Bearer()
	n.key = strings.Join([]string{n.call.Tenant, n.call.FabricName, bearer, n.client}, "\x00")
	n.name = api.SessionSubscription(&n.call, n.client)
	n.call.OwnSubscription = n.name
	for {
		s.mu.Lock()
		old := s.sessions[n.key]
		if old == nil {
			s.sessions[n.key] = n
			left := n.takeSuspension(clean)
			n.held, n.previous = left.held, left.flights
			s.mu.Unlock()
			break
		}
		s.mu.Unlock()
		old.stop(packets.ErrSessionTakenOver)
		select {
		case <-old.done:
		case <-ctx.Done():
			return packets.ErrServerBusy
		}
	}
	n.registered = true
	stored, err := n.stored(ctx, clean)
	if err != nil {
		return codeOf(err)
	}
	accepted := &packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connack}, SessionPresent: len(stored) > 0 || len(n.held) > 0}
	// A stored session is resumed even if this connection asks for no expiry. It then ends with the connection.
	n.outlives, n.accepted = n.outlives || len(stored) > 0, true
	if accepted.SessionPresent && n.outlives {
		n.continueFlights(stored)
	}
	if n.version == 5 {
		accepted.Properties = packets.Properties{ReceiveMaximum: windowMost, MaximumPacketSize: uint32(s.longest()), AssignedClientID: assigned, SubIDAvailableFlag: true}
	}
	if err = n.write(accepted); err == nil {
		err = n.releaseIDs(n.unreleased())
	}
	if err != nil {
		n.stop(err)
		return packets.CodeSuccess
	}
	for stream, filters := range stored {
		if err := n.resume(ctx, stream, filters); err != nil {
			n.stop(err)
		}
	}
	return packets.CodeSuccess
}

// refuse answers CONNECT with a reason.
func (n *session) refuse(code packets.Code) {
	if n.version < 5 {
		old, ok := packets.V5CodesToV3[code]
		switch {
		case ok:
			code = old
		case code == packets.ErrNotAuthorized:
			code = packets.Err3NotAuthorized
		default:
			code = packets.Err3ServerUnavailable
		}
	}
	_ = n.conn.SetWriteDeadline(n.server.in(lastWords))
	_ = n.write(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connack}, ReasonCode: code.Code})
}

// readWill keeps the message that is published when the client vanishes.
func (n *session) readWill(p *packets.Packet) packets.Code {
	c := &p.Connect
	if !c.WillFlag {
		return packets.CodeSuccess
	}
	will := packets.Packet{TopicName: c.WillTopic, Payload: c.WillPayload, Properties: c.WillProperties}
	will.FixedHeader.Retain = c.WillRetain
	out, code := n.publication(&will)
	n.will = &out
	return code
}
