package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// These are the first bytes of the packets that the load uses.
const (
	connectHeader    = 0x10
	connackHeader    = 0x20
	publishHeader    = 0x32 // with QoS 1
	pubackHeader     = 0x40
	subscribeHeader  = 0x82
	subackHeader     = 0x90
	disconnectHeader = 0xe0
)

const (
	payloadBytes  = 128
	numberDigits  = 20          // a payload begins with the number of its message
	brokerTimeout = time.Minute // for setting up a client, and for the last deliveries
)

// connection is an MQTT 3.1.1 client. It buffers outgoing packets until it has to wait for the broker, as event loops do.
type connection struct {
	id   string
	conn net.Conn
	in   *bufio.Reader
	out  []byte
	body []byte // of the last packet that was read
}

func appendString(to []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(to, uint16(len(s))), s...)
}

// connect connects a client, and subscribes it to a filter unless that is empty.
func (l *load) connect(id string, persistent bool, filter string) (*connection, error) {
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", l.port))
	if err != nil {
		return nil, err
	}
	c := &connection{id: id, conn: conn, in: bufio.NewReader(conn)}
	flags := byte(0xc2) // a user name, a password and a clean session
	if persistent {
		flags = 0xc0
	}
	hello := append(appendString(nil, "MQTT"), 4, flags, 0, 0) // protocol level 4 is MQTT 3.1.1; no keep-alive
	c.send(connectHeader, appendString(appendString(appendString(hello, id), "apikey"), l.password))
	err = errors.Join(conn.SetDeadline(time.Now().Add(brokerTimeout)), c.expect(connackHeader, 0, 0))
	if err == nil && filter != "" {
		c.send(subscribeHeader, append(appendString([]byte{0, 1}, filter), 1))
		err = c.expect(subackHeader, 0, 1, 1)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return c, conn.SetDeadline(time.Time{})
}

func (c *connection) send(header byte, body []byte) {
	c.out = append(binary.AppendUvarint(append(c.out, header), uint64(len(body))), body...)
}

func (c *connection) flush() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.conn.Write(c.out)
	c.out = c.out[:0]
	return err
}

// read reads a packet of the given kind into c.body.
func (c *connection) read(want byte) (err error) {
	if c.in.Buffered() == 0 {
		err = c.flush()
	}
	var header byte
	var length uint64
	if err == nil {
		header, err = c.in.ReadByte()
	}
	if err == nil {
		length, err = binary.ReadUvarint(c.in)
	}
	if err == nil && (header != want || length > 2*payloadBytes) {
		err = fmt.Errorf("got a packet %#x of %d bytes, want %#x", header, length, want)
	}
	if err == nil {
		c.body = slices.Grow(c.body[:0], int(length))[:length]
		_, err = io.ReadFull(c.in, c.body)
	}
	if err != nil {
		return fmt.Errorf("client %s: %w", c.id, err)
	}
	return nil
}

// expect reads a packet whose body is known.
func (c *connection) expect(header byte, body ...byte) error {
	err := c.read(header)
	if err == nil && !slices.Equal(c.body, body) {
		err = fmt.Errorf("client %s: packet %#x has the body %x, want %x", c.id, header, c.body, body)
	}
	return err
}

func packetID(number int64) uint16 { return uint16(number%65535 + 1) }

func (c *connection) publish(topic string, number int64) {
	const text = "the selvedge is the self finished edge of a woven fabric, and keeps it from fraying when it is cut from the loom; so does a log."
	var buffer [2 * payloadBytes]byte
	body := binary.BigEndian.AppendUint16(appendString(buffer[:0], topic), packetID(number))
	c.send(publishHeader, append(fmt.Appendf(body, "%0*d", numberDigits, number), text[:payloadBytes-numberDigits]...))
}

// awaitPuback reads the acknowledgement of a message. Brokers send them in the order of the messages.
func (c *connection) awaitPuback(number int64) error {
	id := packetID(number)
	return c.expect(pubackHeader, byte(id>>8), byte(id))
}

// receive reads and acknowledges a delivery, which must be the message with the given number.
func (c *connection) receive(number int64) error {
	if err := c.read(publishHeader); err != nil {
		return err
	}
	start := len(c.body) - payloadBytes
	if start < 4 {
		return fmt.Errorf("client %s: got a PUBLISH of only %d bytes", c.id, len(c.body))
	}
	var got int64
	for _, digit := range c.body[start : start+numberDigits] {
		got = 10*got + int64(digit-'0')
	}
	if got != number {
		return fmt.Errorf("client %s: got message %d, want %d", c.id, got, number)
	}
	c.send(pubackHeader, c.body[start-2:start])
	return nil
}

// disconnect ends the connection, and waits until the broker has closed it.
func (c *connection) disconnect() error {
	c.send(disconnectHeader, nil)
	err := errors.Join(c.conn.SetDeadline(time.Now().Add(brokerTimeout)), c.flush())
	if err == nil {
		_, err = io.Copy(io.Discard, c.in)
	}
	return errors.Join(err, c.conn.Close())
}
