package mqttstore

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// When a person (a data subject) has their data erased, as under the GDPR, the message keys that name them must go too. Persistent
// MQTT sessions store such keys in two records: the head has the topic filters, and the progress record has the unfinished deliveries.
// An erasure rewrites the stored records of all sessions. A connected session still has the keys in memory, so its later writes must
// filter them out as well.

// erasedKeys reports whether a message key belongs to an erased subject. A nil function means that none does.
type erasedKeys func(key string) bool

// erasedIn looks keys up in f's records of erased subjects. It returns nil unless f is a region, a geo-partition of a database,
// because subjects exist only there. Their keys begin with the region and the person, as in eu:alice.
func erasedIn(f *fabric.Fabric) erasedKeys {
	if f.Scope.Region == "" {
		return nil
	}
	_, isShard := region.CutShard(f.Scope.Region)
	return func(key string) bool {
		key = f.Scope.UnescapedKey(key)
		if _, regional := region.OfKey(key); !regional && !isShard {
			return false
		}
		v := f.View()
		defer closeView(v)
		return fabric.CodeOf(f.Scope.CheckSubject(v, key)) == fabric.SubjectErased || f.Scope.IsMessageErased(v, key, nil)
	}
}

func keysOf(subjects *fabric.SubjectSet) erasedKeys {
	return func(key string) bool { return cmp.Or(subjects.OfDocumentKey(key), subjects.OfShardKey(key)) != "" }
}

// Erasers returns what a fabric.Erasure needs to remove data subjects from the records of sessions.
func Erasers() []fabric.RecordEraser {
	return []fabric.RecordEraser{{Prefix: headPrefix, Erase: eraseFromHead}, {Prefix: progressPrefix, Erase: eraseFromProgress},
		{Prefix: willPrefix, Erase: eraseWill}, {Prefix: willCopyPrefix, Erase: eraseWill}}
}

func eraseFromHead(data []byte, subjects *fabric.SubjectSet) ([]byte, error) {
	var h head
	if err := json.Unmarshal(data, &h); err != nil {
		return nil, err
	}
	return encodeHead(h, keysOf(subjects)), nil
}

func eraseFromProgress(data []byte, subjects *fabric.SubjectSet) ([]byte, error) {
	p, h, err := decodeProgress(data)
	if err != nil {
		return nil, err
	}
	return encodeProgress(&p, h, keysOf(subjects)), nil
}

// encodeHead encodes a session's metadata record, without the subscriptions that name an erased subject.
func encodeHead(h head, erased erasedKeys) []byte {
	if erased != nil {
		h.Subscriptions = slices.DeleteFunc(slices.Clone(h.Subscriptions), func(s Subscription) bool { return erased.matchesFilter(s.Filter) })
	}
	data, _ := json.Marshal(h) // texts and numbers cannot fail
	return data
}

// matchesFilter reports whether a topic filter, KEY or STREAM/KEY, names an erased subject. A $share filter never matches:
// RemoveFilters takes it, once its client has left the group.
func (erased erasedKeys) matchesFilter(filter string) bool {
	first, rest, _ := strings.Cut(filter, "/")
	names := func(key string) bool { _, whole := region.OfKey(key); return whole && erased(key) } // a bare word may be the name of a stream
	return erased != nil && first != "$share" && (names(first) || names(rest))
}

// filterScans drops the retained-message scans whose filter names an erased subject. A scan whose resume key belongs to such a subject restarts.
func (erased erasedKeys) filterScans(all []Scan) (kept []Scan) {
	for _, s := range all {
		if erased != nil && erased(s.After) {
			s.After = ""
		}
		if !erased.matchesFilter(s.Filter) {
			kept = append(kept, s)
		}
	}
	return kept
}

// storedKey returns the key of the message that r refers to, or "" if r does not store it. r.key is set for a retained message, and
// r.copy holds the whole of a delayed one.
func (r *Ref) storedKey() string {
	if r.copy == "" {
		return r.key
	}
	m, _ := delivery.DecodeCopy([]byte(r.copy)) // Load reports a damaged copy
	return string(m.Key)
}

// SessionsWithFilters returns the names of the stored sessions that have a matching filter.
func (s *Store) SessionsWithFilters(matches func(filter string) bool) (names []string, err error) {
	v := s.fabric.View()
	defer closeView(v)
	scanErr := s.fabric.Streams().EachRecordKey(v, headPrefix, headPrefix+"\xff", func(key string) bool {
		var data []byte
		var h head
		if data, _, err = s.fabric.Streams().Record(v, key); err == nil {
			err = json.Unmarshal(data, &h)
		}
		if slices.ContainsFunc(h.Subscriptions, func(sub Subscription) bool { return matches(sub.Filter) }) {
			names = append(names, key[len(headPrefix):])
		}
		return err == nil
	})
	return names, translate(cmp.Or(err, scanErr))
}

// RemoveFilters removes the matching filters from a session. It fails if there are any, and the client is connected.
func (s *Store) RemoveFilters(name string, matches func(filter string) bool) error {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	n, err := s.load(name)
	if err != nil {
		return err
	}
	next, p := n.head, &n.Progress
	next.Subscriptions = slices.DeleteFunc(slices.Clone(next.Subscriptions), func(sub Subscription) bool { return matches(sub.Filter) })
	switch {
	case len(next.Subscriptions) == len(n.head.Subscriptions):
		return nil
	case s.connected[name]:
		return stream.Translate(delivery.ErrBusy)
	}
	p.dropUnsubscribed(&next)
	for _, c := range p.Cursors { // a zero byte marks the start of a repeated SUBSCRIBE
		maps.DeleteFunc(c.Starts, func(key string, _ uint64) bool { return matches(strings.Trim(key, "\x00")) })
	}
	return n.save(&writeBatch{}, &next, p, true)
}
