package spill

import (
	"encoding/binary"
	"unsafe"

	"github.com/selvedge-db/selvedge/value"
)

// An encoded value begins with a varint of a length and one of these tags. Unlike JSON, this needs no escaping, and a document is
// decoded without reading its text.
const (
	tagNull = iota
	tagBool // the length is 1 for true
	tagString
	tagJSON // a number, or an array that is not parsed
	tagDocument
	tagItems
	tagMembers
	// Unused is a byte with which no encoded value begins.
	Unused

	tagBits = 3
)

func appendTag(dst []byte, tag, length int) []byte {
	return binary.AppendUvarint(dst, uint64(length)<<tagBits|uint64(tag))
}

// AppendValue encodes a value for a payload.
func AppendValue(dst []byte, v value.Value) []byte {
	tag := tagJSON
	switch kind, parsed := v.Kind(), v.TextLen() == 0; {
	case kind == value.KindNull:
		return appendTag(dst, tagNull, 0)
	case v.Bool():
		return appendTag(dst, tagBool, 1)
	case kind == value.KindBool:
		return appendTag(dst, tagBool, 0)
	case kind == value.KindString:
		tag = tagString
	case kind == value.KindArray && parsed:
		dst = appendTag(dst, tagItems, v.Len())
		for _, item := range v.Items() {
			dst = AppendValue(dst, item)
		}
		return dst
	case kind == value.KindObject && parsed:
		dst = appendTag(dst, tagMembers, v.Len())
		for _, m := range v.Members() {
			dst = AppendValue(append(appendTag(dst, tagString, len(m.Name)), m.Name...), m.Value)
		}
		return dst
	case kind == value.KindObject:
		tag = tagDocument
	}
	_, dst = v.AppendText(appendTag(dst, tag, v.TextLen()))
	return dst
}

// CutValue decodes the first value of what AppendValue wrote. The value refers to data, which must not change while it is in use.
func CutValue(data []byte) (v value.Value, rest []byte) {
	head, size := binary.Uvarint(data)
	n, rest := int(head>>tagBits), data[size:]
	switch head & (1<<tagBits - 1) {
	case tagBool:
		return value.Bool(n == 1), rest
	case tagString:
		return value.String(unsafe.String(unsafe.SliceData(rest[:n]), n)), rest[n:]
	case tagJSON:
		return value.Lazy(rest[:n]), rest[n:]
	case tagDocument:
		return value.LazyObject(rest[:n]), rest[n:]
	case tagItems:
		items := make([]value.Value, min(n, len(rest)))
		for i := range items {
			items[i], rest = CutValue(rest)
		}
		return value.OwnItems(items), rest
	case tagMembers:
		members := make([]value.Member, min(n, len(rest)))
		for i := range members {
			v, rest = CutValue(rest)
			members[i].Name = v.Str()
			members[i].Value, rest = CutValue(rest)
		}
		return value.OwnMembers(members), rest
	}
	return value.Null(), rest
}
