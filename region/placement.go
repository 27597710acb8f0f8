package region

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A collection can be partitioned, for data residency or to spread load. Each partition is a region, such as eu, which a chosen set of
// locations stores. A hash shard is a region too, with a generated name.
//
// A stored document's key begins with its region, so the key alone routes a read. With {"by": "area"}, the document {"_key": "ana",
// "area": "eu"} gets the regional key eu:ana. The partition key, here area, is called the placing field. It may also hold a person's
// regional key: order 17 with the value eu:ana is stored as eu:ana:17, in the same region as that person.

// MaxShards bounds the shards of a collection. Each has its own heartbeats and background work, even when idle.
const MaxShards = 64

// KeyField, as the placing field, partitions rows by their own key.
const KeyField = "_key"

// Placement says in which region each row of a collection is stored. Exactly one of By, Here and ShardBy is set.
//
// Its errors about rows quote no key or value, because they may reach the log of a location outside the region.
type Placement struct {
	By      string   `json:"by,omitempty"`      // the field that holds a region or a regional key
	Here    []string `json:"here,omitempty"`    // regions; a row goes to the first that includes the location that receives the write
	ShardBy string   `json:"shardBy,omitempty"` // the field whose hash chooses a shard
	Shards  int      `json:"shards,omitempty"`
	Keys    string   `json:"keys,omitempty"` // PrefixedKeys or AnyKeys, if a field chooses the shard

	// Concurrent has the placements with which other locations created the collection at the same time. Their rows stay reachable.
	Concurrent []*Placement `json:"-"`
}

// ParsePlacement decodes and checks the JSON form.
func ParsePlacement(text []byte) (*Placement, error) {
	var p Placement
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if d.Decode(&p) != nil {
		return nil, errors.New(placementForms)
	}
	if err := p.Validate(); err != nil {
		return nil, err
	}
	return &p, nil
}

const placementForms = `a placement is one of {"by": FIELD}, {"here": [REGION, ...]} and {"shardBy": FIELD, "shards": NUMBER}`

// Validate checks the placement apart from its collection.
func (p *Placement) Validate() error {
	field := p.Field()
	switch {
	case (field == "") == (len(p.Here) == 0), p.By != "" && p.ShardBy != "", p.ShardBy == "" && p.Shards != 0:
		return errors.New(placementForms)
	case p.ShardBy != "" && (p.Shards < 2 || p.Shards > MaxShards):
		return fmt.Errorf("a sharded collection has 2 to %d shards, not %d", MaxShards, p.Shards)
	case field == "_id", field == "_rev", strings.ContainsAny(field, ".[`"):
		return fmt.Errorf("%q cannot place rows: name a top-level field, or _key", field)
	case p.Keys != "" && (!p.ShardsByField() || p.Keys != PrefixedKeys && p.Keys != AnyKeys):
		return fmt.Errorf("keys is %s or %s, and needs a shardBy other than _key", PrefixedKeys, AnyKeys)
	}
	for i, name := range p.Here {
		if err := CheckName(name); err != nil {
			return err
		}
		if slices.Contains(p.Here[:i], name) {
			return fmt.Errorf("the placement names region %s twice", name)
		}
	}
	return nil
}

// String returns the JSON form.
func (p *Placement) String() string {
	text, _ := json.Marshal(p) // strings and numbers always encode
	return string(text)
}

// Field returns the placing field, or "" if the region depends on the location that receives the write (Here).
func (p *Placement) Field() string {
	if p.By != "" {
		return p.By
	}
	return p.ShardBy
}

// Includes reports whether a region can hold rows of the collection.
func (p *Placement) Includes(region string) bool {
	for _, other := range p.Concurrent {
		if other.Includes(region) {
			return true
		}
	}
	if p.ShardBy != "" {
		number, rest := cutNumber(region, "s")
		count, rest := cutNumber(rest, "of")
		return rest == "" && number >= 1 && number <= count && count == p.Shards
	}
	return p.By != "" || slices.Contains(p.Here, region)
}

// RegionOfValue returns the region of rows whose placing field is v, or "" for a placement by Here.
func (p *Placement) RegionOfValue(v value.Value) (string, error) {
	switch {
	case p.ShardBy != "":
		return p.shardOf(v)
	case p.By == "":
		return "", nil
	}
	prefix, err := p.prefixOf(v)
	region, _, _ := strings.Cut(prefix, ":")
	return region, err
}

// prefixOf returns the key prefix that a value of the field By names: a region, such as eu, or a data subject (a person), such as eu:ana.
func (p *Placement) prefixOf(v value.Value) (string, error) {
	if v.Kind() == value.KindString {
		text := v.Str()
		if validName(text) {
			return text, nil
		}
		if subject, ok := SubjectOf(text); ok {
			return subject, nil
		}
		_, key, _ := strings.Cut(text, "/") // an _id
		if subject, ok := SubjectOf(key); ok {
			return subject, nil
		}
	}
	return "", fmt.Errorf("the collection is placed by %s, which must hold a region in lower case, such as eu, or a regional key, such as eu:ana", p.By)
}

func (p *Placement) shardOf(v value.Value) (string, error) {
	if v.Kind() != value.KindString && v.Kind() != value.KindNumber {
		return "", fmt.Errorf("the collection is sharded by %s, which must hold a string or a number", p.ShardBy)
	}
	if p.ShardBy == KeyField {
		if region, ok := p.includedRegionOf(v.Str()); ok {
			v = value.String(v.Str()[len(region)+1:])
		}
	}
	var room [96]byte
	sum := sha256.Sum256(value.AppendKey(room[:0], v)) // stored keys depend on this hash, so it never changes
	return ShardName(1+int(binary.BigEndian.Uint64(sum[:])%uint64(p.Shards)), p.Shards), nil
}

func (p *Placement) includedRegionOf(key string) (string, bool) {
	region, ok := OfKey(key)
	return region, ok && p.Includes(region)
}

// RegionOfKey returns the region of the stored row with a key.
func (p *Placement) RegionOfKey(key string) (string, error) {
	if region, ok := p.includedRegionOf(key); ok {
		return region, nil
	}
	return "", errors.New("a key of this collection begins with one of its regions, as in eu:ana: use the key that the insert returned")
}

// Target returns the region of a new document, or "" for a placement by Here. If key is empty, the document's _key is used, if
// any. For a message or a time-series point, use RegionOfValue.
func (p *Placement) Target(key string, doc value.Value) (string, error) {
	if named, ok := doc.Get(KeyField); ok && key == "" && named.Kind() == value.KindString {
		key = named.Str()
	}
	if _, ok := p.includedRegionOf(key); ok || p.By == KeyField {
		return p.RegionOfKey(key)
	}
	return p.RegionOfValue(p.placingValue(key, doc))
}

func (p *Placement) placingValue(key string, doc value.Value) value.Value {
	if p.Field() == KeyField && key != "" {
		return value.String(key)
	}
	v, _ := doc.Get(p.Field())
	return v
}

// Key returns the whole key (with its region prefix) of a new document that is written in a region, from the key that was given or generated.
// The result begins with another region if the document belongs there.
func (p *Placement) Key(region, key string, doc value.Value) (string, error) {
	if _, whole := p.includedRegionOf(key); whole {
		return key, nil
	}
	prefix, err := region, error(nil)
	switch {
	case p.ShardBy != "":
		prefix, err = p.shardOf(p.placingValue(key, doc))
	case p.By != "" && p.By != KeyField:
		prefix, err = p.prefixOf(p.placingValue(key, doc))
	}
	return prefix + ":" + key, err
}

// CheckDocument refuses a document whose placing field contradicts its whole key.
func (p *Placement) CheckDocument(key string, doc value.Value) error {
	if p.Field() == "" || p.By == KeyField {
		return nil
	}
	prefixOf := p.prefixOf
	if p.ShardBy != "" {
		prefixOf = p.shardOf
	}
	prefix, err := prefixOf(p.placingValue(key, doc))
	if err != nil {
		return err
	}
	if rest, ok := strings.CutPrefix(key, prefix); !ok || rest != "" && rest[0] != ':' {
		return fmt.Errorf("the key's region or subject does not match the field %s: leave that part of the key out", p.Field())
	}
	return p.checkPrefix(BareKey(key), doc)
}

// cutNumber cuts a word and a number of up to nine digits, without a leading zero, off a text. The number is 0 if there is none.
func cutNumber(text, word string) (n int, rest string) {
	rest, ok := strings.CutPrefix(text, word)
	if !ok || strings.HasPrefix(rest, "0") {
		return 0, text
	}
	for digits := 0; digits < 9 && rest != "" && rest[0] >= '0' && rest[0] <= '9'; digits++ {
		n, rest = 10*n+int(rest[0]-'0'), rest[1:]
	}
	return n, rest
}
