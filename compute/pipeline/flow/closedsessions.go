package flow

import (
	"crypto/sha256"
	"encoding/binary"
)

// A row that is less than one gap behind the watermark can still begin a session, unless it belongs to one that has closed. So a
// closed session leaves a tombstone for at least one gap. The sessions of a group end at least a gap apart, which lets the tombstone be
// a single timer at a rounded time. It has a hash of the group's key, so that no value of a row outlives its session.
//
//	closedSessionSpace: a timer (tombstoneExpiry, hash of scope) -> the end of the session
const closedSessionSpace = 'z'

func (o *sessionWindow) tombstoneExpiry(end int64) int64 {
	gap := o.q.Window.Size
	return saturatingAdd(floor(end, gap), 2*gap)
}

func (o *sessionWindow) scopeHash() [16]byte {
	sum := sha256.Sum256(o.scope)
	return [16]byte(sum[:])
}

// leaveTombstone records that a session of the current group has closed.
func (o *sessionWindow) leaveTombstone(end int64) {
	if o.end(end) <= o.watermark {
		return
	}
	hash := o.scopeHash()
	o.cell = binary.AppendVarint(o.cell[:0], end)
	o.tombstones.Set(o.tombstoneExpiry(end), hash[:], o.cell)
}

// inClosedSession reports whether a time, which is less than a gap behind the watermark, precedes the end of a closed session of the current group.
func (o *sessionWindow) inClosedSession(at int64) bool {
	if at >= o.watermark {
		return false
	}
	hash := o.scopeHash()
	for _, end := range [...]int64{at, o.watermark} {
		cell, found := o.tombstones.Get(o.tombstoneExpiry(end), hash[:])
		dec := o.decode(cell)
		if found && at < dec.int() {
			return true
		}
	}
	return false
}

func (o *sessionWindow) expireTombstones() (done bool) {
	return o.tombstones.Fire(o.watermark, func(int64, []byte, []byte) bool { return !o.r.stepFull() })
}
