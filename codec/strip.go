package codec

import (
	"bytes"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// Payloads can be stripped from a log without breaking its chain hashes. The chain hash of a strippable entry covers its body with
// each payload replaced by a Payload record, which describes the payload and holds its hash. The chain hash is therefore the same
// with all, some or none of the payloads, and still covers every remaining byte.
//
// Only stream messages are payloads. Stripping another kind of change would need a new feature level.

// Payload describes a stripped payload. It is the data of a Stripped change.
type Payload struct {
	Kind  ChangeKind // of the change before it was stripped
	Items int        // how many messages there were
	Bytes int        // their size
	Hash  uint64     // xxHash64 of the payload
}

// payloadOf describes the data of a change whose kind has a payload.
func payloadOf(kind ChangeKind, data []byte) Payload {
	b := ReadMessages(data)
	return Payload{kind, b.Messages, len(data), xxhash.Sum64(data)}
}

func (p Payload) append(dst []byte) []byte {
	dst = AppendUvarint(append(dst, byte(p.Kind)), uint64(p.Items))
	return AppendUint64(AppendUvarint(dst, uint64(p.Bytes)), p.Hash)
}

// DecodePayload reads the data of a Stripped change.
func DecodePayload(data []byte) (Payload, error) {
	r := NewReader("payload record", data)
	p := Payload{Kind: ChangeKind(r.Byte())}
	if r.err == nil && p.Kind != Messages {
		r.FailNewer(fmt.Sprintf("payload of %s", p.Kind))
	}
	items, size := r.Uvarint(), r.Uvarint()
	if size > 1<<40 || items > size { // a message takes at least two bytes
		r.Fail(fmt.Sprintf("%d messages of %d bytes", items, size))
	}
	p.Items, p.Bytes, p.Hash = int(items), int(size), r.Uint64()
	return p, r.Done()
}

// AppendStripped appends a body without the payloads of one collection, or without any payloads if collection is empty.
func AppendStripped(dst, body []byte, collection string, generation uint32) ([]byte, error) {
	r := NewReader("changes", body)
	var name []byte
	var changeGeneration uint32
	for r.Len() > 0 {
		start := r.off
		head := r.Byte()
		if head&changeSame == 0 {
			name, changeGeneration = r.Bytes(), r.Uvarint32()
		}
		r.Bytes() // the key
		keyEnd := r.off
		kind := ChangeKind(head &^ changeSame)
		if kind == Document {
			r.skipOps()
			dst = append(dst, body[start:r.off]...)
			continue
		}
		data := r.Bytes()
		if kind != Messages || r.err != nil || collection != "" && (collection != string(name) || generation != changeGeneration) {
			dst = append(dst, body[start:r.off]...)
			continue
		}
		dst = append(append(dst, byte(Stripped)|head&changeSame), body[start+1:keyEnd]...)
		lengthAt := len(dst)
		dst = setLength(payloadOf(kind, data).append(append(dst, 0)), lengthAt)
	}
	return dst, r.err
}

// skipOps passes over the operations on a document.
func (r *Reader) skipOps() {
	for range r.Count(1) {
		head := r.Byte()
		kind := crdt.OpKind(head & opCode)
		if !kind.Known() {
			r.FailNewer("unknown " + kind.String())
		}
		if head&opShared != 0 {
			r.Uvarint()
		}
		names := int(head >> opSegments & opManyNames)
		if names == opManyNames {
			names = r.Count(1)
		}
		for range names {
			r.Bytes()
		}
		switch {
		case kind == crdt.OpDelta:
			r.Uvarint()
		case kind == crdt.OpCount:
			r.Uvarint()
			r.Byte()
		case kind == crdt.OpGive:
			r.Uvarint()
			r.Byte()
			r.Uvarint()
		case kind.HasValue():
			r.Bytes()
		}
		if r.err != nil {
			return
		}
	}
}

// StrippedHash is the BodyHash of a strippable entry: it is the same with and without payloads. It always differs from the hash
// of a non-strippable entry, so the chain hash covers that flag too.
func StrippedHash(body []byte) (uint32, error) {
	var buf [256]byte
	stripped, err := AppendStripped(buf[:0], body, "", 0)
	return ^BodyHash(stripped), err
}

// StripRecord removes the payloads of one collection from a log record. stripped is false if there was nothing to remove. The
// replicated part of a non-strippable entry stays whole, because other locations hold the same bytes.
func StripRecord(t clock.Time, data []byte, collection string, generation uint32) (record []byte, stripped bool, err error) {
	p, err := splitRecord(t, data)
	if err != nil {
		return nil, false, err
	}
	body, local := p.body, p.local
	if p.strippable() {
		if p.body, err = AppendStripped(nil, body, collection, generation); err != nil {
			return nil, false, err
		}
	}
	if p.local, err = AppendStripped(nil, local, collection, generation); err != nil {
		return nil, false, err
	}
	if bytes.Equal(p.body, body) && bytes.Equal(p.local, local) {
		return data, false, nil
	}
	return p.append(nil, t), true, nil
}
