package mqtt

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"
)

// reasonCodes lists the reason codes of MQTT 5 that each packet type can have.
var reasonCodes = [packets.Auth + 1][]byte{
	packets.Connack:  {0x00, 0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87, 0x88, 0x89, 0x8a, 0x8c, 0x90, 0x95, 0x97, 0x99, 0x9a, 0x9b, 0x9c, 0x9d, 0x9f},
	packets.Puback:   {0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
	packets.Pubrec:   {0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
	packets.Pubrel:   {0x00, 0x92},
	packets.Pubcomp:  {0x00, 0x92},
	packets.Suback:   {0x00, 0x01, 0x02, 0x80, 0x83, 0x87, 0x8f, 0x91, 0x97, 0x9e, 0xa1, 0xa2},
	packets.Unsuback: {0x00, 0x11, 0x80, 0x83, 0x87, 0x8f, 0x91},
	packets.Disconnect: {0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8b, 0x8c, 0x8d, 0x8e, 0x8f, 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99, 0x9a,
		0x9b, 0x9c, 0x9d, 0x9e, 0x9f, 0xa0, 0xa1, 0xa2},
}

func allowsReason(kind, code byte) bool { return slices.Contains(reasonCodes[kind], code) }

// nearestReason returns a reason code of MQTT 5 if the packet type can have it, and otherwise the closest one that it can have.
func nearestReason(kind, code byte) byte {
	switch {
	case allowsReason(kind, code):
		return code
	case kind == packets.Pubrel, kind == packets.Pubcomp:
		return packets.ErrPacketIdentifierNotFound.Code
	case code == packets.ErrBadUsernameOrPassword.Code:
		return packets.ErrNotAuthorized.Code
	case code == packets.ErrServerShuttingDown.Code && kind == packets.Connack:
		return packets.ErrServerUnavailable.Code
	case code == packets.ErrPacketTooLarge.Code:
		return packets.ErrImplementationSpecificError.Code
	}
	return packets.ErrUnspecifiedError.Code
}

// connackCode3 returns the return code of MQTT 3 for a reason code of MQTT 5.
func connackCode3(code byte) byte {
	switch code {
	case packets.CodeSuccess.Code:
		return code
	case packets.ErrUnsupportedProtocolVersion.Code:
		return packets.Err3UnsupportedProtocolVersion.Code
	case packets.ErrClientIdentifierNotValid.Code:
		return packets.Err3ClientIdentifierNotValid.Code
	case packets.ErrBadUsernameOrPassword.Code, packets.ErrNotAuthorized.Code:
		return packets.Err3NotAuthorized.Code
	}
	return packets.Err3ServerUnavailable.Code
}

// encode appends a packet that a server can send. Its reason codes are those of MQTT 5, and are translated to what its type and version allow.
func encode(to *bytes.Buffer, p *packets.Packet) error {
	var space [128]byte
	head, err := appendVariableHeader(space[:0], p)
	if err != nil {
		return err
	}
	h := &p.FixedHeader
	first := h.Type<<4 | fixedFlags(h.Type)
	if h.Type == packets.Publish {
		first |= bit(h.Dup)<<3 | h.Qos<<1 | bit(h.Retain)
	}
	to.Write(binary.AppendUvarint(append(to.AvailableBuffer(), first), uint64(len(head)+len(p.Payload))))
	to.Write(head)
	to.Write(p.Payload)
	return nil
}

func bit(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// appendVariableHeader appends everything between the fixed header and the payload of a message.
func appendVariableHeader(b []byte, p *packets.Packet) ([]byte, error) {
	kind, v5 := p.FixedHeader.Type, p.ProtocolVersion == 5
	switch kind {
	case packets.Connack:
		if !v5 {
			return append(b, bit(p.SessionPresent && p.ProtocolVersion == 4), connackCode3(p.ReasonCode)), nil // MQTT 3.1 has no flags
		}
		b = append(b, bit(p.SessionPresent), nearestReason(kind, p.ReasonCode))
	case packets.Publish:
		if b = appendField(b, p.TopicName); p.FixedHeader.Qos > 0 {
			b = binary.BigEndian.AppendUint16(b, p.PacketID)
		}
	case packets.Puback, packets.Pubrec, packets.Pubrel, packets.Pubcomp:
		if b = binary.BigEndian.AppendUint16(b, p.PacketID); !v5 || p.ReasonCode == packets.CodeSuccess.Code {
			return b, nil
		}
		b = append(b, nearestReason(kind, p.ReasonCode))
	case packets.Suback, packets.Unsuback:
		return appendSubscriptionAck(b, p), nil
	case packets.Pingresp:
		return b, nil
	case packets.Disconnect:
		if v5 {
			b = append(b, nearestReason(kind, p.ReasonCode))
		}
	default:
		return nil, fmt.Errorf("a server cannot send a packet of type %d", kind)
	}
	if !v5 {
		return b, nil
	}
	var space [64]byte
	list := appendProperties(space[:0], &p.Properties)
	return append(binary.AppendUvarint(b, uint64(len(list))), list...), nil
}

func appendSubscriptionAck(b []byte, p *packets.Packet) []byte {
	b = binary.BigEndian.AppendUint16(b, p.PacketID)
	switch {
	case p.ProtocolVersion == 5:
		b = append(b, 0) // no properties
		for _, code := range p.ReasonCodes {
			b = append(b, nearestReason(p.FixedHeader.Type, code))
		}
	case p.FixedHeader.Type == packets.Suback:
		for _, code := range p.ReasonCodes {
			b = append(b, min(code, packets.ErrUnspecifiedError.Code))
		}
	}
	return b
}

// appendField appends a string or binary data of at most 65,535 bytes.
func appendField[T string | []byte](b []byte, field T) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(field))), field...)
}

// appendProperties appends the properties that this server sends.
func appendProperties(b []byte, p *packets.Properties) []byte {
	if p.PayloadFormatFlag {
		b = append(b, packets.PropPayloadFormat, p.PayloadFormat)
	}
	b = appendUint32Property(b, packets.PropMessageExpiryInterval, p.MessageExpiryInterval)
	b = appendTextProperty(b, packets.PropContentType, p.ContentType)
	b = appendTextProperty(b, packets.PropResponseTopic, p.ResponseTopic)
	if p.CorrelationData != nil {
		b = appendField(append(b, packets.PropCorrelationData), p.CorrelationData)
	}
	for _, id := range p.SubscriptionIdentifier {
		if id > 0 {
			b = binary.AppendUvarint(append(b, packets.PropSubscriptionIdentifier), uint64(id))
		}
	}
	b = appendTextProperty(b, packets.PropAssignedClientID, p.AssignedClientID)
	b = appendTextProperty(b, packets.PropReasonString, p.ReasonString)
	b = appendUint16Property(b, packets.PropReceiveMaximum, p.ReceiveMaximum)
	b = appendUint16Property(b, packets.PropTopicAliasMaximum, p.TopicAliasMaximum)
	b = appendUint16Property(b, packets.PropTopicAlias, p.TopicAlias)
	for _, u := range p.User {
		b = appendField(appendField(append(b, packets.PropUser), u.Key), u.Val)
	}
	return appendUint32Property(b, packets.PropMaximumPacketSize, p.MaximumPacketSize)
}

func appendTextProperty(b []byte, id byte, text string) []byte {
	if text == "" {
		return b
	}
	return appendField(append(b, id), text)
}

func appendUint16Property(b []byte, id byte, n uint16) []byte {
	if n == 0 {
		return b
	}
	return binary.BigEndian.AppendUint16(append(b, id), n)
}

func appendUint32Property(b []byte, id byte, n uint32) []byte {
	if n == 0 {
		return b
	}
	return binary.BigEndian.AppendUint32(append(b, id), n)
}
