package apptest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// sessionClient is a client of MQTT 3.1.1 or 5 with a persistent session. It keeps the session state of section 4.1 of the specifications and no
// more, so it filters out only the duplicates that they tell it to. It checks every message that it passes to its application.
//
// A publisher numbers its messages from 0. Even numbers go to ID/1 with QoS 1, and odd numbers to ID/2 with QoS 2.
type sessionClient struct {
	id             string
	version        byte   // 4 for MQTT 3.1.1, or 5
	publishes      bool   // the client publishes the number of messages that is passed to run
	source         string // the id of the publisher to whose topics it subscribes; empty for none
	receiveMaximum uint16 // 0 for the default
	deliversLate   bool   // it passes a QoS 2 message on at PUBREL, not at PUBLISH; MQTT 3.1.1 allows both
	onDelivery     func() // runs for each new message before the acknowledgement; may be nil

	established bool                       // the location has confirmed the session with a CONNACK
	subscribed  bool                       // the location has confirmed the subscription with a SUBACK
	unconfirmed []outgoingMessage          // in the order in which they were first sent
	unreleased  map[uint16]*packets.Packet // QoS 2 messages from the location that wait for PUBREL
	published   int                        // messages that were sent at least once
	delivered   [2]int                     // distinct messages that the application got with QoS 1 and with QoS 2

	conn net.Conn
}

// outgoingMessage is a message whose exchange with the location is incomplete.
type outgoingMessage struct {
	id       uint16
	number   int
	released bool // PUBREC has arrived, so the client repeats PUBREL and not PUBLISH
}

func (m outgoingMessage) qos() byte { return byte(1 + m.number%2) }

const (
	publishWindow = 3   // less than the messages of a round, so that packet ids are soon reused
	subscribeID   = 100 // the packet id of SUBSCRIBE, which no message has
)

// errConnectionLost is the only error after which a client connects again.
var errConnectionLost = errors.New("the connection is lost")

// run connects as often as it takes to publish and to receive the messages with numbers below count.
func (c *sessionClient) run(ctx context.Context, port, count int) error {
	for began := time.Now(); ; {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			began = time.Now()
			if err = c.serve(ctx, conn, count); err == nil {
				return nil
			}
			if !errors.Is(err, errConnectionLost) {
				return fmt.Errorf("%s: %w", c, err)
			}
		} else {
			pauseAfter(began)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s: has not finished %d messages: %w", c, count, err)
		}
	}
}

func (c *sessionClient) String() string {
	return fmt.Sprintf("%s (protocol level %d, published %d, unconfirmed %+v, delivered %v, %d unreleased)",
		c.id, c.version, c.published, c.unconfirmed, c.delivered, len(c.unreleased))
}

// serve uses one connection. It returns nil when the work is done and the location has closed the connection after DISCONNECT.
func (c *sessionClient) serve(ctx context.Context, conn net.Conn, count int) error {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c.conn = conn
	in := bufio.NewReader(conn)
	if err := c.connect(in); err != nil {
		return err
	}
	for {
		for c.publishes && c.published < count && len(c.unconfirmed) < publishWindow {
			m := outgoingMessage{id: 1, number: c.published}
			for c.indexOf(m.id) >= 0 {
				m.id++
			}
			c.unconfirmed, c.published = append(c.unconfirmed, m), c.published+1
			c.publish(m, false)
		}
		if len(c.unconfirmed)+len(c.unreleased) == 0 && (c.source == "" || c.subscribed && c.delivered[0]+c.delivered[1] >= count) {
			c.send(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Disconnect}})
			_, _ = io.Copy(io.Discard, in) // the location will resend what is discarded here
			return nil
		}
		p, _, err := readMQTT(in, c.version)
		if err == nil {
			err = c.handle(p)
		}
		if err != nil {
			return err
		}
	}
}

// connect resumes the session, and sends again what the location has not confirmed.
func (c *sessionClient) connect(in *bufio.Reader) error {
	c.send(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect},
		Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"), ClientIdentifier: c.id,
			UsernameFlag: true, Username: []byte("apikey"), PasswordFlag: true, Password: []byte(apiKey)},
		Properties: packets.Properties{SessionExpiryInterval: 86_400, SessionExpiryIntervalFlag: true, ReceiveMaximum: c.receiveMaximum}})
	p, _, err := readMQTT(in, c.version)
	switch {
	case err != nil:
		return err
	case p.FixedHeader.Type != packets.Connack:
		return fmt.Errorf("the first packet is %s", packets.PacketNames[p.FixedHeader.Type])
	case p.ReasonCode != 0:
		return refusalOf(p)
	case c.established && !p.SessionPresent:
		return errors.New("the location has lost the session")
	}
	c.established = true
	for _, m := range c.unconfirmed {
		if m.released {
			c.sendAck(packets.Pubrel, m.id)
		} else {
			c.publish(m, true)
		}
	}
	if c.source != "" && !c.subscribed {
		c.send(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, PacketID: subscribeID,
			Filters: packets.Subscriptions{{Filter: c.source + "/+", Qos: 2}}})
	}
	return nil
}

// refusalOf returns the error for a CONNACK or DISCONNECT with a reason. A location that is starting may be unavailable.
func refusalOf(p *packets.Packet) error {
	err := fmt.Errorf("%s with the reason %#x", packets.PacketNames[p.FixedHeader.Type], p.ReasonCode)
	if slices.Contains([]byte{packets.Err3ServerUnavailable.Code, packets.ErrServerUnavailable.Code, packets.ErrServerBusy.Code}, p.ReasonCode) {
		return errors.Join(errConnectionLost, err)
	}
	return err
}

func (c *sessionClient) handle(p *packets.Packet) error {
	switch p.FixedHeader.Type {
	case packets.Publish:
		return c.handlePublish(p)
	case packets.Pubrel:
		held := c.unreleased[p.PacketID]
		delete(c.unreleased, p.PacketID)
		if held != nil && c.deliversLate {
			if err := c.deliver(held); err != nil {
				return err
			}
		}
		c.sendAck(packets.Pubcomp, p.PacketID)
		return nil
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		return c.handleAcknowledgement(p)
	case packets.Suback:
		if c.subscribed = true; !bytes.Equal(p.ReasonCodes, []byte{2}) {
			return fmt.Errorf("SUBACK has the codes %#x", p.ReasonCodes)
		}
		return nil
	}
	return refusalOf(p)
}

func (c *sessionClient) handlePublish(p *packets.Packet) error {
	held := c.unreleased[p.PacketID]
	switch {
	case held != nil && (!bytes.Equal(held.Payload, p.Payload) || !p.FixedHeader.Dup):
		return fmt.Errorf("message %s has the unreleased id %d of message %s; DUP is %t", p.Payload, p.PacketID, held.Payload, p.FixedHeader.Dup)
	case held == nil && (p.FixedHeader.Qos < 2 || !c.deliversLate):
		if err := c.deliver(p); err != nil {
			return err
		}
	}
	if p.FixedHeader.Qos < 2 {
		c.sendAck(packets.Puback, p.PacketID)
		return nil
	}
	if c.unreleased == nil {
		c.unreleased = map[uint16]*packets.Packet{}
	}
	c.unreleased[p.PacketID] = p
	c.sendAck(packets.Pubrec, p.PacketID)
	return nil
}

// deliver acts as the application. It expects the next message of a topic, and tolerates a duplicate only with QoS 1.
func (c *sessionClient) deliver(p *packets.Packet) error {
	number, err := strconv.Atoi(string(p.Payload))
	qos := 1 + number%2
	if err != nil || number < 0 || int(p.FixedHeader.Qos) != qos || p.TopicName != fmt.Sprint(c.source, "/", qos) {
		return fmt.Errorf("message %q of %s with QoS %d was never published", p.Payload, p.TopicName, p.FixedHeader.Qos)
	}
	switch next := 2*c.delivered[qos-1] + qos - 1; {
	case number > next:
		return fmt.Errorf("message %d of %s arrives before message %d", number, p.TopicName, next)
	case number < next && qos == 2:
		return fmt.Errorf("message %d of %s arrives again, with the id %d", number, p.TopicName, p.PacketID)
	case number == next:
		c.delivered[qos-1]++
		if c.onDelivery != nil {
			c.onDelivery()
		}
	}
	return nil
}

func (c *sessionClient) handleAcknowledgement(p *packets.Packet) error {
	kind, i := p.FixedHeader.Type, c.indexOf(p.PacketID)
	want := byte(packets.Reserved)
	switch {
	case i < 0:
	case c.unconfirmed[i].qos() == 1:
		want = packets.Puback
	case c.unconfirmed[i].released:
		want = packets.Pubcomp
	default:
		want = packets.Pubrec
	}
	repeatedRelease := kind == packets.Pubcomp && p.ReasonCode == packets.ErrPacketIdentifierNotFound.Code
	if kind != want || p.ReasonCode >= 0x80 && !repeatedRelease {
		return fmt.Errorf("unexpected %s for the id %d, with the reason %#x", packets.PacketNames[kind], p.PacketID, p.ReasonCode)
	}
	if kind == packets.Pubrec {
		c.unconfirmed[i].released = true
		c.sendAck(packets.Pubrel, p.PacketID)
	} else {
		c.unconfirmed = slices.Delete(c.unconfirmed, i, i+1)
	}
	return nil
}

func (c *sessionClient) indexOf(id uint16) int {
	return slices.IndexFunc(c.unconfirmed, func(m outgoingMessage) bool { return m.id == id })
}

func (c *sessionClient) publish(m outgoingMessage, again bool) {
	c.send(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: m.qos(), Dup: again}, PacketID: m.id,
		TopicName: fmt.Sprint(c.id, "/", m.qos()), Payload: []byte(strconv.Itoa(m.number))})
}

// sendAck sends PUBACK, PUBREC, PUBREL or PUBCOMP in the short form that both versions share.
func (c *sessionClient) sendAck(kind byte, id uint16) {
	header := kind << 4
	if kind == packets.Pubrel {
		header |= 2
	}
	_, _ = c.conn.Write(binary.BigEndian.AppendUint16([]byte{header, 2}, id))
}

// send writes a packet. It drops the error of a lost connection, because the next read reports it. The encoders fail only for the packet id 0.
func (c *sessionClient) send(p *packets.Packet) {
	p.ProtocolVersion = c.version
	var text bytes.Buffer
	switch p.FixedHeader.Type {
	case packets.Connect:
		_ = p.ConnectEncode(&text)
	case packets.Subscribe:
		_ = p.SubscribeEncode(&text)
	case packets.Publish:
		_ = p.PublishEncode(&text)
	case packets.Disconnect:
		_ = p.DisconnectEncode(&text)
	}
	_, _ = c.conn.Write(text.Bytes())
}

// readMQTT reads a packet, and returns its bytes too.
func readMQTT(in *bufio.Reader, version byte) (p *packets.Packet, raw []byte, err error) {
	header, err := in.ReadByte()
	var length uint64
	if err == nil {
		length, err = binary.ReadUvarint(in)
	}
	body := make([]byte, length)
	if err == nil {
		_, err = io.ReadFull(in, body)
	}
	if err != nil {
		return nil, nil, errors.Join(errConnectionLost, err)
	}
	raw = append(binary.AppendUvarint([]byte{header}, length), body...)
	p = &packets.Packet{ProtocolVersion: version, FixedHeader: packets.FixedHeader{Remaining: len(body)}}
	if err := p.FixedHeader.Decode(header); err != nil {
		return nil, nil, err
	}
	switch p.FixedHeader.Type {
	case packets.Connect:
		err = p.ConnectDecode(body)
	case packets.Connack:
		err = p.ConnackDecode(body)
	case packets.Publish:
		err = p.PublishDecode(body)
	case packets.Puback, packets.Pubrec, packets.Pubrel, packets.Pubcomp: // they have the same layout
		err = p.PubackDecode(body)
	case packets.Suback:
		err = p.SubackDecode(body)
	case packets.Disconnect:
		if len(body) > 0 {
			p.ReasonCode = body[0]
		}
	}
	return p, raw, err
}
