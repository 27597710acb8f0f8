package mqttstore

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// erasedKeys reports whether a message key belongs to a data subject (a person) whose data was erased. It is nil unless the
// fabric is a region (a geo-partition). An erasure rewrites the stored records of all sessions, but a connected session still
// has the subject's keys in memory, so its later writes must filter them out too.
type erasedKeys func(key string) bool

func erasedIn(f *fabric.Fabric) erasedKeys {
	if f.Scope.Region == "" {
		return nil
	}
	return func(key string) bool {
		key = f.Scope.UnescapedKey(key)
		if _, regional := region.OfKey(key); !regional {
			return false
		}
		v := f.View()
		defer closeView(v)
		return fabric.CodeOf(f.Scope.CheckSubject(v, key)) == fabric.SubjectErased
	}
}

func keysOf(subjects *fabric.SubjectSet) erasedKeys {
	return func(key string) bool { return subjects.OfDocumentKey(key) != "" }
}

// Erasers returns what a fabric.Erasure needs to remove data subjects from the records of sessions.
func Erasers() []fabric.RecordEraser {
	return []fabric.RecordEraser{{Prefix: headPrefix, Erase: eraseFromHead}, {Prefix: progressPrefix, Erase: eraseFromProgress}}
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

// matchesFilter reports whether a filter names an erased subject, alone or after a stream. A shared filter stays, because it identifies a group.
func (erased erasedKeys) matchesFilter(filter string) bool {
	first, rest, _ := strings.Cut(filter, "/")
	return erased != nil && first != "$share" && (erased(first) || erased(rest))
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

// storedKey returns the key of the message if the Ref contains it.
func (r *Ref) storedKey() string {
	if r.copy == "" {
		return r.key
	}
	m, _ := delivery.DecodeCopy([]byte(r.copy)) // Load reports a damaged copy
	return string(m.Key)
}
