package crdt

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// freedMember is an absent member, below which KeepFreed hides values. No content has a member of this name. Its own register is never
// written, so it takes part in no merge, and locations may differ in what it holds.
const freedMember = "_id"

// KeepFreed remembers the value at a path, before a removal of the document unsets it. It lasts as long as the document can come back,
// and an insert clears it.
func (d *Document) KeepFreed(path value.Path) {
	v, _ := d.root.assemble(nil).At(path)
	if v.IsNull() || d.key != nil {
		return
	}
	n := d.root.expand(freedMember, true)
	if len(n.Plain.Members()) == 0 {
		n.Plain, n.PlainStamp, n.Children = value.Object(), d.touched, nil
	}
	n.Plain = n.Plain.With(path.String(), v)
}

// Freed returns what KeepFreed remembers, named by path, and the newest stamp that the document had before its removal.
func (d *Document) Freed() (values []value.Member, written clock.Stamp) {
	i, found := d.root.find(freedMember)
	if !found {
		return nil, written
	}
	n := d.root.Children[i].Node
	return n.Plain.Members(), n.PlainStamp
}
