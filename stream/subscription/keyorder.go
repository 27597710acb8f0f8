package subscription

import "slices"

// blockedKeys preserves the order of each key's messages in a KeyShared subscription, which divides messages among its consumers by key.
// While a failed message awaits a retry, the dispatcher (Machine.Next) holds back the later ones with the same key.
//
// The map is indexed by the hash of the key; 0 means that a message has no key. Messages are identified by the sequence numbers that they
// get when they are loaded into memory. In other kinds of subscription the map is nil and blocks nothing.
type blockedKeys map[uint64]*blockedKey

type blockedKey struct {
	awaitingRetry []uint64 // failed messages that cannot be delivered yet, in order
	held          []uint64 // later messages, which Next has set aside
}

// block records that a message awaits a retry.
func (b blockedKeys) block(key, number uint64) {
	if b == nil || key == 0 {
		return
	}
	k := b[key]
	if k == nil {
		k = &blockedKey{}
		b[key] = k
	}
	if at, found := slices.BinarySearch(k.awaitingRetry, number); !found {
		k.awaitingRetry = slices.Insert(k.awaitingRetry, at, number)
	}
}

// unblock records that a message is done or can be delivered. If it was the first of its key that awaited a retry, unblock
// returns the held messages. Next holds them again if they follow another message that awaits a retry.
func (b blockedKeys) unblock(key, number uint64) (held []uint64) {
	k := b[key]
	if k == nil {
		return nil
	}
	at, found := slices.BinarySearch(k.awaitingRetry, number)
	if !found {
		return nil
	}
	if k.awaitingRetry = slices.Delete(k.awaitingRetry, at, at+1); len(k.awaitingRetry) == 0 {
		delete(b, key)
	}
	if at == 0 {
		held, k.held = k.held, nil
	}
	return held
}

// hold sets a message aside if an earlier one of its key awaits a retry, and reports whether it did.
func (b blockedKeys) hold(key, number uint64) bool {
	k := b[key]
	if k == nil || k.awaitingRetry[0] >= number {
		return false
	}
	k.held = append(k.held, number)
	return true
}
