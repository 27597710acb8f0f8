package keyindex

import (
	"encoding/binary"
	"errors"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// Entry is what a document contributes to the index.
type Entry struct {
	SortKey   string // empty unless it has a value
	ExpiresMs int64
}

// stringSortKey stands for the value of a string, which is in no tree.
const stringSortKey = "value"

// EntryOf returns the entry of a document.
func EntryOf(id rediskey.ID, c *rediskey.Content) Entry {
	switch {
	case !c.HasValue:
		return Entry{ExpiresMs: c.ExpiresMs}
	case id.Type == rediskey.String:
		return Entry{SortKey: stringSortKey, ExpiresMs: c.ExpiresMs}
	}
	return Entry{SortKey: c.SortKey(id)}
}

// Change is a write of one document. With the type None it says that the collection's index has been deleted.
type Change struct {
	Collection    uint32
	Key           rediskey.Digest
	Type          rediskey.Type
	Before, After Entry
	Head          *Head // as the store has it, if the writer has read it
	// Removed has the texts of members that a removal by prefix has taken, in place of Before and After. They are seldom parsed,
	// because they are usually all that the container has.
	Removed [][]byte
}

// Guard returns the hash by which readers of a key notice the writes of all its documents.
func Guard(collection uint32, key rediskey.Digest) uint64 {
	return binary.BigEndian.Uint64(key[:]) ^ CollectionGuard(collection)<<1 | 1
}

// CollectionGuard is the same for readers of all keys.
func CollectionGuard(collection uint32) uint64 { return uint64(collection)*0x9e3779b97f4a7c15 | 1 }

// Writer is the open batch. It copies what it is given.
type Writer interface {
	Set(key, value []byte)
	Delete(key []byte)
}

// Update applies the changes of one batch to the index of one collection. Its Reader must show the store without that batch.
type Update struct {
	Index
	// FirstExpiryMs is the earliest expiry that the changes have added, or 0.
	FirstExpiryMs int64

	keys     map[rediskey.Digest]*keyUpdate
	order    []*keyUpdate
	expiries []expiryUpdate
}

type keyUpdate struct {
	digest       rediskey.Digest
	before, head Head
	trees        [rediskey.LastType + 1]*Tree
}

type expiryUpdate struct {
	key     []byte
	present bool
}

// Clash is a container that a key of another type has begun to hide, or that has changed while it is hidden.
type Clash struct {
	Shown      rediskey.ID   // the first document of the type that shows
	Hidden     []rediskey.ID // the first ones of the container
	HiddenSize int64
}

// clashSample bounds Clash.Hidden.
const clashSample = 100

// Apply takes the next change.
func (u *Update) Apply(c *Change) error {
	if c.Type == rediskey.None {
		*u = Update{Index: Index{Keys: u.Keys, Collection: u.Collection}}
		return nil
	}
	if before, after := c.Before.ExpiresMs, c.After.ExpiresMs; before != after {
		if before != 0 {
			u.expiries = append(u.expiries, expiryUpdate{u.expiryKey(before, c.Key), false})
		}
		if after != 0 {
			u.expiries = append(u.expiries, expiryUpdate{u.expiryKey(after, c.Key), true})
		}
		if after != 0 && (u.FirstExpiryMs == 0 || after < u.FirstExpiryMs) {
			u.FirstExpiryMs = after
		}
	}
	if c.Before.SortKey == c.After.SortKey && c.Removed == nil {
		return nil
	}
	k, err := u.open(c)
	if err != nil {
		return err
	}
	if c.Type == rediskey.String {
		k.head.Sizes[c.Type] = int64(min(len(c.After.SortKey), 1))
		return nil
	}
	if k.trees[c.Type] == nil {
		if k.trees[c.Type], err = u.Tree(c.Key, c.Type, &k.head); err != nil {
			return err
		}
	}
	if c.Removed != nil {
		return removeMembers(k.trees[c.Type], c.Removed)
	}
	return k.trees[c.Type].Move(c.Before.SortKey, c.After.SortKey)
}

func removeMembers(t *Tree, texts [][]byte) error {
	if t.Size() == int64(len(texts)) {
		return t.removeAll()
	}
	for _, text := range texts {
		content, err := rediskey.ParseContent(text)
		if err != nil {
			return corrupt(t.pageKey(0), err)
		}
		if err := t.Move(content.SortKey(content.ID()), ""); err != nil {
			return err
		}
	}
	return nil
}

func (u *Update) open(c *Change) (k *keyUpdate, err error) {
	if k = u.keys[c.Key]; k != nil {
		return k, nil
	}
	k = &keyUpdate{digest: c.Key}
	if c.Head != nil && u.Reader != nil {
		k.head = *c.Head
	} else if k.head, err = u.Head(c.Key); err != nil {
		return nil, err
	}
	if u.keys == nil {
		u.keys = map[rediskey.Digest]*keyUpdate{}
	}
	k.before, u.keys[c.Key], u.order = k.head, k, append(u.order, k)
	return k, nil
}

// HasMembers reports whether a key is a container after the changes. It follows Flush.
func (u *Update) HasMembers(key rediskey.Digest) (bool, error) {
	if k := u.keys[key]; k != nil {
		return k.head.HasMembers(), nil
	}
	head, err := u.Head(key)
	return head.HasMembers(), err
}

// Flush writes the result.
func (u *Update) Flush(w Writer) (clashes []Clash, err error) {
	for _, e := range u.expiries {
		if e.present {
			w.Set(e.key, nil)
		} else {
			w.Delete(e.key)
		}
	}
	var buffer []byte
	heads := u.key(headLetter, len(rediskey.Digest{})) // the writer copies, so all heads share the room for their digest
	added := int64(0)
	for _, k := range u.order {
		for typ, t := range k.trees {
			if t != nil {
				t.flush(w, &buffer)
				k.head.Sizes[typ], k.head.lastPage[typ] = t.Size(), t.lastPage
			}
		}
		existed, exists := k.before.Type() != rediskey.None, k.head.Type() != rediskey.None
		if existed && !exists {
			w.Delete(append(heads, k.digest[:]...))
			added--
		} else if k.head != k.before {
			buffer = k.head.appendTo(buffer[:0])
			w.Set(append(heads, k.digest[:]...), buffer)
		}
		if exists && !existed {
			added++
		}
		if clashes, err = u.appendClashes(clashes, k); err != nil {
			return nil, err
		}
	}
	if added == 0 {
		return clashes, nil
	}
	count, err := u.Count()
	w.Set(u.key(countLetter, 0), layout.Long(nil, uint64(count+added)))
	return clashes, err
}

func (u *Update) appendClashes(clashes []Clash, k *keyUpdate) ([]Clash, error) {
	shown := k.head.Type()
	for typ := shown + 1; typ <= rediskey.LastType; typ++ {
		size := k.head.Sizes[typ]
		if size == 0 || size <= k.before.Sizes[typ] && k.before.Type() != typ {
			continue
		}
		first, errShown := u.firstDocuments(k, shown, 1)
		hidden, errHidden := u.firstDocuments(k, typ, clashSample)
		if err := errors.Join(errShown, errHidden); err != nil {
			return nil, err
		}
		clashes = append(clashes, Clash{Shown: first[0], Hidden: hidden, HiddenSize: size})
	}
	return clashes, nil
}

func (u *Update) firstDocuments(k *keyUpdate, typ rediskey.Type, limit int) (ids []rediskey.ID, err error) {
	if typ == rediskey.String {
		return []rediskey.ID{{Key: k.digest, Type: typ}}, nil
	}
	t := k.trees[typ]
	if t == nil {
		if t, err = u.Tree(k.digest, typ, &k.head); err != nil {
			return nil, err
		}
	}
	err = t.Range(0, false, func(sortKey string) bool {
		ids = append(ids, rediskey.ID{Key: k.digest, Type: typ, Member: rediskey.MemberOf(typ, sortKey)})
		return len(ids) < limit
	})
	return ids, err
}
