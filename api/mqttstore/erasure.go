package mqttstore

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// erasedKeys reports whether a message key belongs to a data subject (a person) whose data was erased. It is nil outside regions.
//
// An erasure rewrites the records of all sessions. A connected session still has the subject in memory, so its writes leave it out too.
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

// filterScans leaves out the scans for erased subjects. A scan that has stopped at such a subject begins again.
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
