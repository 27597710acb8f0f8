package mesh

import (
	"encoding/binary"
	"strings"
)

// Tag tells apart the times in which the replica sets of two locations serve a fabric. It follows the id in Frame.Fabric, as a zero
// byte and three varints. The zero Tag is left out, so locations without sets send what all versions read.
type Tag struct {
	Epoch    uint64 // grows when the fabric moves to another set of the sender's location
	From, To uint64 // grow when the sender, or the receiver, begins to serve the fabric again
}

// AppendTo returns the id of a fabric with the tag.
func (t Tag) AppendTo(id string) string {
	if t == (Tag{}) {
		return id
	}
	return id + string(binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint([]byte{0}, t.Epoch), t.From), t.To))
}

// CutTag undoes AppendTo. A malformed tag stays in the id, which then names no fabric.
func CutTag(tagged string) (id string, t Tag) {
	id, text, ok := strings.Cut(tagged, "\x00")
	if !ok {
		return id, t
	}
	rest := []byte(text)
	for _, field := range [...]*uint64{&t.Epoch, &t.From, &t.To} {
		if *field, rest, ok = cutUvarint(rest); !ok {
			return tagged, Tag{}
		}
	}
	return id, t
}
