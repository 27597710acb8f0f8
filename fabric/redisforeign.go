package fabric

import (
	"errors"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A feed's reader may come from a location that lacked the extension of a Redis key, and so has told it that the members expired.
// They have never expired here, and no transaction names them. The feed therefore adds them to its first message.

// extendedKeys has the keys whose expiry was written before a reader's last expiries, in entries that the reader had not seen.
type extendedKeys struct {
	seen clock.Vector
	keys []documentID
}

var errPastExpiries = errors.New("the rest of the log is later than the reader's expiries")

// unseenExtensions returns nil if there are no such keys, as is usual without a partition.
func unseenExtensions(c *Core, seen clock.Vector, since *Token) (*extendedKeys, error) {
	state := c.state.Load()
	if !hasRedisKeys(state.schema) {
		return nil, nil
	}
	out, listed := extendedKeys{seen: seen}, map[documentID]bool{}
	for _, m := range state.members.Members() {
		_, err := c.EachEntry(m.Origin, seen.At(m.Origin), func(stamp clock.Stamp, changes []codec.Change) error {
			if stamp.Time.Millis() > since.expired && !since.expiring {
				return errPastExpiries
			}
			for i := range changes {
				ch := &changes[i]
				id := documentID{ch.Collection, ch.Generation, ch.Key}
				if isKeyChange(ch) && ch.Ops[0].Key.ClearExpiry && len(ch.Key) == rediskey.KeyChars && !listed[id] {
					out.keys, listed[id] = append(out.keys, id), true
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errPastExpiries) {
			return nil, err
		}
	}
	if len(out.keys) == 0 {
		return nil, nil
	}
	return &out, nil
}

// takeExtendedMembers returns, once, the members of the extended keys that are alive. Those with unseen writes follow in their transactions.
func (f *Feed) takeExtendedMembers() ([]FeedChange, error) {
	if f.extended == nil {
		return nil, nil
	}
	v := f.core.NewView(f.core.state.Load().now.Millis())
	defer func() { _ = v.Close() }()
	var members []changelog.Change
	for _, key := range f.extended.keys {
		coll, exists := v.state.schema.Identified(schema.Identity{Name: key.collection, Generation: key.generation})
		if !exists || !f.wants(&changelog.Change{Collection: coll.Number, Name: coll.Name}) {
			continue
		}
		if expired, err := v.RedisKeyExpired(coll.Number, key.key); err != nil {
			return nil, err
		} else if expired {
			continue
		}
		id, _ := rediskey.ParseID(key.key)
		index := keyindex.Index{Reader: v.reader, Keys: v.core.keys, Collection: coll.Number}
		err := eachKeyDocument(&index, id.Key, key.key, func(member string, record []byte) bool {
			if change := revivalChange(coll, member, record); f.extended.seen.Covers(change.Stamp) {
				members = append(members, change)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	f.extended = nil
	return f.appendChanges(nil, members, clock.Stamp{})
}
