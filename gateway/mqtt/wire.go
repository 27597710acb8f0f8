package mqtt

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/mochi-mqtt/server/v2/packets"
)

// errTooLarge is for a packet that is longer than the limit.
var errTooLarge = errors.New("the packet is too large")

// initialBufferBytes is the memory that a packet gets up front, so that a false length reserves little.
const initialBufferBytes = 64 << 10

// dupFlag is the bit of the fixed header that marks a resent packet.
const dupFlag = 8

type reader interface {
	io.Reader
	io.ByteReader
}

// malformed returns the error for bytes that cannot be parsed as a packet.
func malformed(reason string) packets.Code {
	return packets.Code{Code: packets.ErrMalformedPacket.Code, Reason: reason}
}

// violation is the error for a packet that the protocol does not allow.
func violation(reason string) packets.Code {
	return packets.Code{Code: packets.ErrProtocolViolation.Code, Reason: reason}
}

// readNewPacket reads one packet of at most limit bytes. If the packet is refused, it is returned as far as it was decoded; after errTooLarge its body is
// unread.
func readNewPacket(in reader, version byte, limit int) (*packets.Packet, error) {
	return readInto(new(packets.Packet), in, version, limit)
}

// readInto is like readNewPacket, but decodes into p, which must be empty.
func readInto(p *packets.Packet, in reader, version byte, limit int) (*packets.Packet, error) {
	first, err := in.ReadByte()
	if err != nil {
		return nil, err
	}
	size, width, err := readVarint(in)
	if err != nil {
		return nil, err
	}
	p.ProtocolVersion, p.FixedHeader.Remaining = version, size
	if version == 3 && fixedFlags(first>>4) != 0 {
		first &^= dupFlag // MQTT 3.1 sets it on a resent PUBREL, SUBSCRIBE or UNSUBSCRIBE
	}
	if err := decodeFlags(&p.FixedHeader, first); err != nil {
		return p, err
	}
	if 1+width+size > limit {
		return p, errTooLarge
	}
	body, err := readBody(in, size)
	if err != nil {
		return nil, fmt.Errorf("the packet ends early: %w", err)
	}
	if err = decode(p, body); err == nil && p.ProtocolVersion == 5 && width > varintBytes(size) { // MQTT 3 allows padding
		err = malformed("the remaining length has more bytes than it needs")
	}
	return p, err
}

// readShortAck reads a valid PUBACK, PUBREC or PUBCOMP without a reason code, if one is buffered. It allocates nothing, and never waits.
func readShortAck(p *packets.Packet, in *bufio.Reader) bool {
	const size = 4
	b, _ := in.Peek(min(in.Buffered(), size))
	if len(b) < size || b[1] != size-2 || b[0] != packets.Puback<<4 && b[0] != packets.Pubrec<<4 && b[0] != packets.Pubcomp<<4 || b[2]|b[3] == 0 {
		return false
	}
	p.FixedHeader.Type, p.FixedHeader.Remaining, p.PacketID = b[0]>>4, size-2, binary.BigEndian.Uint16(b[2:])
	_, _ = in.Discard(size)
	return true
}

func readBody(in io.Reader, size int) ([]byte, error) {
	if size <= initialBufferBytes {
		body := make([]byte, size)
		_, err := io.ReadFull(in, body)
		return body, err
	}
	var body bytes.Buffer
	body.Grow(initialBufferBytes)
	_, err := io.CopyN(&body, in, int64(size))
	return body.Bytes(), err
}

// readVarint reads a Variable Byte Integer, and returns it with the number of its bytes.
func readVarint(in io.ByteReader) (n, width int, err error) {
	for width < 4 {
		b, err := in.ReadByte()
		if err != nil {
			return 0, 0, err
		}
		n |= int(b&0x7f) << (7 * width)
		if width++; b < 0x80 {
			return n, width, nil
		}
	}
	return 0, 0, malformed("a length has more than four bytes")
}

// varintBytes is the length of the shortest Variable Byte Integer for n.
func varintBytes(n int) int {
	width := 1
	for ; n >= 0x80; n >>= 7 {
		width++
	}
	return width
}

// fixedFlags returns the flags of a packet type other than PUBLISH.
func fixedFlags(kind byte) byte {
	if kind == packets.Pubrel || kind == packets.Subscribe || kind == packets.Unsubscribe {
		return 2
	}
	return 0
}

func decodeFlags(h *packets.FixedHeader, first byte) error {
	h.Type, h.Dup, h.Qos, h.Retain = first>>4, first&dupFlag != 0, first>>1&3, first&1 != 0
	switch {
	case h.Type != packets.Publish && first&0x0f != fixedFlags(h.Type):
		return malformed("the reserved flags of the fixed header are wrong")
	case h.Qos == 3:
		return malformed("there is no QoS 3")
	case h.Dup && h.Qos == 0:
		return violation("DUP is set with QoS 0")
	}
	return nil
}
