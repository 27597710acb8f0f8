package machineroute

import "strings"

// A location may be several Raft groups, called replica sets, each with its own store and owner. One set serves each fabric.

// FirstSet names the replica set that has the system fabrics. A location of one set consists of it.
const FirstSet = "a"

const setPrefix = "set " // no machine has a space in its name

// OwnerOf is used in place of the name of the machine that owns another replica set.
func OwnerOf(set string) string { return setPrefix + set }

// SetOf reverses OwnerOf. It returns false for the name of a machine.
func SetOf(machine string) (set string, ok bool) { return strings.CutPrefix(machine, setPrefix) }

// InFirstSet reports whether this machine belongs to the first replica set. The table may be nil.
func (t *Table) InFirstSet() bool { return t == nil || t.cfg.Set == "" || t.cfg.Set == FirstSet }

// InSet reports whether this machine belongs to a replica set.
func (t *Table) InSet(set string) bool { return t.cfg.Set == set }

// OtherSet returns the replica set that serves a fabric, or "" if that is this one. While the fabric is about to open here, the
// result is the name of this set. The table may be nil.
func (t *Table) OtherSet(f Fabric) string {
	if t == nil || t.cfg.OtherSet == nil {
		return ""
	}
	return t.cfg.OtherSet(f)
}
