package mqtt

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/mochi-mqtt/server/v2/packets"
)

// The decoder of package packets is not used, because it accepts repeated properties, reserved bits and trailing bytes, and loses the reason
// code of a short DISCONNECT.

// decoder reads the fields of a packet. It keeps its first error, and returns zeros from then on.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err, d.rest = err, nil
	}
}

// require fails with a protocol error unless ok is true.
func (d *decoder) require(ok bool, reason string) {
	if !ok {
		d.fail(violation(reason))
	}
}

func (d *decoder) hasMore() bool { return len(d.rest) > 0 }

func (d *decoder) take(n int) []byte {
	if n > len(d.rest) {
		d.fail(malformed("a field is missing or ends early"))
		return nil
	}
	field := d.rest[:n:n]
	d.rest = d.rest[n:]
	return field
}

func (d *decoder) uint8() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) uint16() uint16 {
	if b := d.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (d *decoder) uint32() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// ReadByte implements io.ByteReader.
func (d *decoder) ReadByte() (byte, error) {
	if b := d.take(1); b != nil {
		return b[0], nil
	}
	return 0, io.ErrUnexpectedEOF
}

func (d *decoder) varint() int {
	n, width, err := readVarint(d)
	if err == nil && width > varintBytes(n) {
		err = malformed("a number has more bytes than it needs")
	}
	if err != nil {
		d.fail(err)
		return 0
	}
	return n
}

// boolean reads a byte that must be 0 or 1.
func (d *decoder) boolean() byte {
	b := d.uint8()
	d.require(b <= 1, "a property must be 0 or 1")
	return b
}

func (d *decoder) binary() []byte { return d.take(int(d.uint16())) }

func (d *decoder) text() string {
	b := d.binary()
	if !utf8.Valid(b) || bytes.IndexByte(b, 0) >= 0 {
		d.fail(malformed("a string is not UTF-8, or contains U+0000"))
		return ""
	}
	return string(b)
}

func (d *decoder) packetID() uint16 {
	id := d.uint16()
	d.require(id != 0, "the packet id is 0")
	return id
}

// decode parses the body of a packet that a client can send. Payloads and binary properties share the memory of the body.
func decode(p *packets.Packet, body []byte) error {
	d := decoder{rest: body}
	switch p.FixedHeader.Type {
	case packets.Connect:
		d.connect(p)
	case packets.Publish:
		d.publish(p)
	case packets.Puback, packets.Pubrec, packets.Pubrel, packets.Pubcomp:
		p.PacketID = d.packetID()
		d.reason(p)
	case packets.Subscribe, packets.Unsubscribe:
		d.filters(p)
	case packets.Pingreq:
	case packets.Disconnect:
		d.reason(p)
	case packets.Auth:
		return violation("AUTH needs an authentication method, and the server has none")
	default:
		return violation("a client cannot send a packet of this type")
	}
	if d.hasMore() {
		d.fail(malformed("bytes follow the last field"))
	}
	return d.err
}

// bridgeLevel is the bit of the protocol level by which a broker announces itself as a bridge in MQTT 3.
const bridgeLevel = 0x80

// errNotMQTT is for a CONNECT of another protocol.
var errNotMQTT = malformed("the protocol name is not MQTT")

// connect decodes CONNECT. It sets ProtocolVersion to the protocol level, with bridgeLevel, if the server supports that.
func (d *decoder) connect(p *packets.Packet) {
	c := &p.Connect
	c.ProtocolName = d.binary()
	switch name, level := string(c.ProtocolName), d.uint8(); {
	case d.err != nil, name != "MQTT" && name != "MQIsdp":
		d.fail(errNotMQTT)
	case name == "MQTT" && (level == 5 || level&^bridgeLevel == 4), name == "MQIsdp" && level&^bridgeLevel == 3:
		p.ProtocolVersion = level
	default:
		d.fail(packets.ErrUnsupportedProtocolVersion)
	}
	flags := d.uint8()
	c.Clean, c.WillFlag, c.WillQos, c.WillRetain = flags&0x02 != 0, flags&0x04 != 0, flags>>3&3, flags&0x20 != 0
	c.PasswordFlag, c.UsernameFlag = flags&0x40 != 0, flags&0x80 != 0 // a password alone is an API key, although MQTT 3 forbids it
	switch {
	case flags&1 != 0:
		d.fail(malformed("the reserved flag of CONNECT is set"))
	case c.WillQos == 3, !c.WillFlag && (c.WillQos > 0 || c.WillRetain):
		d.fail(malformed("the will has QoS 3, or QoS and retain are set without a will"))
	}
	c.Keepalive = d.uint16()
	d.properties(p.ProtocolVersion, inConnect, &p.Properties)
	c.ClientIdentifier = d.text()
	if c.WillFlag {
		d.properties(p.ProtocolVersion, inWill, &c.WillProperties)
		c.WillTopic, c.WillPayload = d.text(), d.binary()
	}
	if c.UsernameFlag {
		c.Username = []byte(d.text())
	}
	if c.PasswordFlag {
		c.Password = d.binary()
	}
}

func (d *decoder) publish(p *packets.Packet) {
	p.TopicName = d.text()
	if p.FixedHeader.Qos > 0 {
		p.PacketID = d.packetID()
	}
	d.properties(p.ProtocolVersion, inPublish, &p.Properties)
	d.require(!strings.ContainsAny(p.TopicName, "+#"), "the topic contains a wildcard")
	d.require(p.TopicName != "" || p.Properties.TopicAliasFlag, "the topic is empty")
	p.Payload = d.take(len(d.rest))
}

// reason decodes the reason code and the properties of an acknowledgement or of DISCONNECT. A packet may end before either.
func (d *decoder) reason(p *packets.Packet) {
	if p.ProtocolVersion != 5 || !d.hasMore() {
		return
	}
	p.ReasonCode = d.uint8()
	d.require(allowsReason(p.FixedHeader.Type, p.ReasonCode), "the packet cannot have this reason code")
	if d.hasMore() {
		d.properties(p.ProtocolVersion, 1<<p.FixedHeader.Type, &p.Properties)
	}
}

// filters decodes SUBSCRIBE and UNSUBSCRIBE.
func (d *decoder) filters(p *packets.Packet) {
	p.PacketID = d.packetID()
	d.properties(p.ProtocolVersion, 1<<p.FixedHeader.Type, &p.Properties)
	d.require(d.hasMore(), "the packet has no filter")
	for d.hasMore() {
		s := packets.Subscription{Filter: d.text()}
		if p.FixedHeader.Type == packets.Subscribe {
			d.subscriptionOptions(p, &s)
		}
		p.Filters = append(p.Filters, s)
	}
}

func (d *decoder) subscriptionOptions(p *packets.Packet, s *packets.Subscription) {
	options := d.uint8()
	if options&0xc0 != 0 || p.ProtocolVersion != 5 && options > 2 {
		d.fail(malformed("reserved bits of the subscription options are set"))
	}
	s.Qos, s.NoLocal, s.RetainAsPublished, s.RetainHandling = options&3, options&4 != 0, options&8 != 0, options>>4&3
	d.require(s.Qos < 3 && s.RetainHandling < 3, "QoS and retain handling must be 0, 1 or 2")
	d.require(!s.NoLocal || !strings.HasPrefix(s.Filter, "$share/"), "a shared subscription cannot have the option no local")
	if ids := p.Properties.SubscriptionIdentifier; len(ids) > 0 {
		s.Identifier = ids[0]
	}
}

// packetTypeSet is a set of the packet types in which a property may appear. The otherwise unused bit 0 stands for the will.
type packetTypeSet uint16

const (
	inWill       packetTypeSet = 1
	inConnect    packetTypeSet = 1 << packets.Connect
	inPublish    packetTypeSet = 1 << packets.Publish
	inSubscribe  packetTypeSet = 1 << packets.Subscribe
	inDisconnect packetTypeSet = 1 << packets.Disconnect
	inAck        packetTypeSet = 1<<packets.Puback | 1<<packets.Pubrec | 1<<packets.Pubrel | 1<<packets.Pubcomp
)

// propertyAllowedIn says where a client may send each property.
var propertyAllowedIn = [...]packetTypeSet{
	packets.PropPayloadFormat:          inPublish | inWill,
	packets.PropMessageExpiryInterval:  inPublish | inWill,
	packets.PropContentType:            inPublish | inWill,
	packets.PropResponseTopic:          inPublish | inWill,
	packets.PropCorrelationData:        inPublish | inWill,
	packets.PropSubscriptionIdentifier: inPublish | inSubscribe, // readPacket refuses it in PUBLISH, as a protocol error
	packets.PropSessionExpiryInterval:  inConnect | inDisconnect,
	packets.PropAuthenticationMethod:   inConnect,
	packets.PropAuthenticationData:     inConnect,
	packets.PropRequestProblemInfo:     inConnect,
	packets.PropWillDelayInterval:      inWill,
	packets.PropRequestResponseInfo:    inConnect,
	packets.PropServerReference:        inDisconnect,
	packets.PropReasonString:           inAck | inDisconnect,
	packets.PropReceiveMaximum:         inConnect,
	packets.PropTopicAliasMaximum:      inConnect,
	packets.PropTopicAlias:             inPublish,
	packets.PropUser:                   ^packetTypeSet(0),
	packets.PropMaximumPacketSize:      inConnect,
}

// properties decodes a list of properties. Only MQTT 5 has them.
func (d *decoder) properties(version byte, packetType packetTypeSet, to *packets.Properties) {
	if version != 5 {
		return
	}
	list := decoder{rest: d.take(d.varint())}
	var seen uint64
	for list.hasMore() {
		id := list.uint8()
		if int(id) >= len(propertyAllowedIn) || propertyAllowedIn[id]&packetType == 0 {
			list.fail(malformed("a property is unknown, or not allowed in this packet"))
			break
		}
		repeatable := id == packets.PropUser || id == packets.PropSubscriptionIdentifier && packetType == inPublish
		list.require(repeatable || seen&(1<<id) == 0, "a property is repeated")
		seen |= 1 << id
		list.property(id, to)
	}
	switch {
	case list.err != nil:
		d.fail(list.err)
	case seen&(1<<packets.PropAuthenticationMethod) != 0:
		d.fail(packets.ErrBadAuthenticationMethod)
	case seen&(1<<packets.PropAuthenticationData) != 0:
		d.fail(violation("authentication data needs an authentication method"))
	}
}

func (d *decoder) property(id byte, to *packets.Properties) {
	switch id {
	case packets.PropPayloadFormat:
		to.PayloadFormat, to.PayloadFormatFlag = d.boolean(), true
	case packets.PropMessageExpiryInterval:
		to.MessageExpiryInterval = d.uint32() // 0 means no expiry, as it does in earlier versions
	case packets.PropContentType:
		to.ContentType = d.text()
	case packets.PropResponseTopic:
		to.ResponseTopic = d.text()
		d.require(!strings.ContainsAny(to.ResponseTopic, "+#"), "the response topic contains a wildcard")
	case packets.PropCorrelationData:
		to.CorrelationData = d.binary()
	case packets.PropSubscriptionIdentifier:
		n := d.varint()
		d.require(n > 0, "the subscription identifier is 0")
		to.SubscriptionIdentifier = append(to.SubscriptionIdentifier, n)
	case packets.PropSessionExpiryInterval:
		to.SessionExpiryInterval, to.SessionExpiryIntervalFlag = d.uint32(), true
	case packets.PropAuthenticationMethod, packets.PropServerReference:
		d.text()
	case packets.PropAuthenticationData:
		d.binary()
	case packets.PropRequestProblemInfo, packets.PropRequestResponseInfo: // the server sends nothing that these could forbid
		d.boolean()
	case packets.PropWillDelayInterval:
		to.WillDelayInterval = d.uint32()
	case packets.PropReasonString:
		to.ReasonString = d.text()
	case packets.PropReceiveMaximum:
		to.ReceiveMaximum = d.uint16()
		d.require(to.ReceiveMaximum > 0, "the receive maximum is 0")
	case packets.PropTopicAliasMaximum:
		to.TopicAliasMaximum = d.uint16()
	case packets.PropTopicAlias:
		to.TopicAlias, to.TopicAliasFlag = d.uint16(), true
	case packets.PropUser:
		to.User = append(to.User, packets.UserProperty{Key: d.text(), Val: d.text()})
	case packets.PropMaximumPacketSize:
		to.MaximumPacketSize = d.uint32()
		d.require(to.MaximumPacketSize > 0, "the maximum packet size is 0")
	}
}
