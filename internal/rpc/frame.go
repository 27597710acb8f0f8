package rpc

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
)

// A frame is: kind, 1 if the message continues in a later frame, length of the name, ID of the call (8 bytes), length of the
// chunk (4 bytes), name, chunk. Receivers skip messages of unknown kinds, so that later versions can add some.
const (
	frameHeaderBytes = 15
	chunkBytes       = 64 << 10
	maxNameBytes     = 255
	// maxBodyBytes is the largest batch of the store, with room for what a caller adds to it.
	maxBodyBytes = 3<<30 + chunkBytes
)

type frameKind byte

const (
	pingFrame frameKind = iota + 1
	notifyFrame
	callFrame
	cancelFrame
	replyFrame
	errorFrame
)

var (
	errMalformed = errors.New("the other machine has sent a malformed frame")
	errTooLarge  = errors.New("a message between machines is limited to a name of 255 bytes and a body of 3 GiB")
)

// header identifies the message to which a frame belongs.
type header struct {
	kind frameKind
	id   uint64
}

// appendFrame appends a frame with the first chunk of body, and also returns the rest of body.
func appendFrame(out []byte, h header, name string, body []byte) (frames, rest []byte) {
	var continues byte
	if len(body) > chunkBytes {
		continues, body, rest = 1, body[:chunkBytes], body[chunkBytes:]
	}
	out = append(out, byte(h.kind), continues, byte(len(name)))
	out = binary.BigEndian.AppendUint64(out, h.id)
	out = binary.BigEndian.AppendUint32(out, uint32(len(body)))
	return append(append(out, name...), body...), rest
}

// message is a completely received message. Its consumer joins the chunks, so that the copying does not delay the read loop.
type message struct {
	header
	earlierChunks [][]byte
	lastChunk     []byte
}

func (m message) body() []byte {
	if m.earlierChunks == nil {
		return m.lastChunk
	}
	body := bytes.Join(append(m.earlierChunks, m.lastChunk), nil)
	clear(m.earlierChunks) // frees the chunks while the handler runs
	return body
}

// frameReader assembles messages. It allocates as chunks arrive, so a wrong length costs no memory.
type frameReader struct {
	from      *bufio.Reader
	partial   map[header][][]byte
	maxChunks int
	scratch   [maxNameBytes]byte
}

func newFrameReader(from io.Reader, maxChunks int) *frameReader {
	return &frameReader{from: bufio.NewReaderSize(from, chunkBytes/2), partial: map[header][][]byte{}, maxChunks: maxChunks}
}

// next returns the next whole message. The name is valid until the next call.
func (r *frameReader) next() (m message, name []byte, err error) {
	for {
		fields := r.scratch[:frameHeaderBytes]
		if _, err := io.ReadFull(r.from, fields); err != nil {
			return m, nil, err
		}
		m.header = header{frameKind(fields[0]), binary.BigEndian.Uint64(fields[3:])}
		continues, length := fields[1] == 1, binary.BigEndian.Uint32(fields[11:])
		if fields[1] > 1 || length > chunkBytes || continues && length < chunkBytes {
			return m, nil, errMalformed
		}
		if m.earlierChunks = r.partial[m.header]; len(m.earlierChunks) >= r.maxChunks {
			return m, nil, errTooLarge
		}
		name, m.lastChunk = r.scratch[:fields[2]], make([]byte, length)
		if _, err := io.ReadFull(r.from, name); err != nil {
			return m, nil, err
		}
		if _, err := io.ReadFull(r.from, m.lastChunk); err != nil {
			return m, nil, err
		}
		if continues {
			r.partial[m.header] = append(m.earlierChunks, m.lastChunk)
			continue
		}
		delete(r.partial, m.header)
		if m.kind == cancelFrame {
			delete(r.partial, header{callFrame, m.id})
		}
		return m, name, nil
	}
}
