// Package region has the names, keys and placement rules of regions. It does no I/O.
//
// Some rows may be stored only at certain locations, say those of European customers only in Europe. A region holds such rows. A fabric
// replicates to all its locations, so the region eu of the fabric shop is a separate, hidden fabric, shop.eu, at only some of them. shop is
// called its parent.
//
// The key of a row in a region begins with the region's name, so routing needs no lookup per row:
//
//	eu:ana        a data subject: a person, whose rows are moved or erased together
//	eu:ana:0k3f   another row of that person, such as an order
package region

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Header is the HTTP header that selects a region.
const Header = "Selvedge-Region"

// Policy says what a location outside a region may do with its data.
type Policy string

// The policies, from the strictest to the most open.
const (
	Refuse     Policy = "refuse"     // nothing
	Aggregates Policy = "aggregates" // receive counts, sums and averages, grouped by public fields
	Forward    Policy = "forward"    // proxy requests and results, without storing them
)

// Data is what a message shows of a region.
type Data uint8

// The kinds of data, from the least to the most revealing.
const (
	NoData        Data = iota + 1 // at most definitions, progress, and whether something exists
	HashData                      // hashes of keys or values
	AggregateData                 // counts, sums and averages, and that a collection has changed
	RowData                       // keys, values or messages
)

// Releases reports whether the policy lets data pass through locations outside the region. An unknown policy is like Refuse, and
// unknown data like RowData. No other code compares policies to decide that.
func (p Policy) Releases(data Data) bool {
	return p == Forward || p == Aggregates && data == AggregateData || data == NoData || data == HashData
}

// Region is the definition of a region.
type Region struct {
	Name      string
	Locations []string
	Outside   Policy
	Public    []string // the fields by which Aggregates may group, each as "collection.field"
}

// Releases reports whether the region's policy lets data pass through other locations.
func (r Region) Releases(data Data) bool { return r.Outside.Releases(data) }

// FabricName returns the name of a region's fabric.
func FabricName(parent, region string) string { return parent + "." + region }

// SplitFabric reverses FabricName. For any other fabric it returns the name and no region.
func SplitFabric(name string) (parent, region string) {
	parent, region, _ = strings.Cut(name, ".")
	return parent, region
}

const maxNameLength = 32

func validName(name string) bool {
	for i, r := range name {
		if !(r >= 'a' && r <= 'z' || i > 0 && (r >= '0' && r <= '9' || r == '-')) {
			return false
		}
	}
	return name != "" && len(name) <= maxNameLength
}

// CheckName refuses what cannot be the name of a region.
func CheckName(name string) error {
	if !validName(name) {
		return fmt.Errorf("region name %.40q: use 1 to %d lower-case letters, digits and -, beginning with a letter", name, maxNameLength)
	}
	return nil
}

// ShardName returns the name of the region that holds shard i of n of a sharded collection. The first is 1.
func ShardName(i, n int) string { return "s" + strconv.Itoa(i) + "of" + strconv.Itoa(n) }

// OfKey returns the region with which a key begins. The region need not exist.
func OfKey(key string) (region string, ok bool) {
	region, rest, _ := strings.Cut(key, ":")
	if !validName(region) || rest == "" || rest[0] == ':' || rest[0] == '/' {
		return "", false
	}
	return region, true
}

// SubjectOf returns the data subject of a key: eu:ana for eu:ana:0k3f, and also for eu:ana/phone, the key of an MQTT message.
func SubjectOf(key string) (subject string, ok bool) {
	region, ok := OfKey(key)
	if !ok {
		return "", false
	}
	name, _, _ := strings.Cut(key[len(region)+1:], ":")
	name, _, _ = strings.Cut(name, "/")
	return key[:len(region)+1+len(name)], true
}

// RecordKey returns the key of the record that tracks a subject's move or erasure. It is a hash, because the record outlives the erasure.
func RecordKey(subject string) string {
	sum := sha256.Sum256([]byte(subject))
	return hex.EncodeToString(sum[:16])
}

// The states of a subject's record that block requests.
const (
	Moving = "moving" // its rows are being moved to another region
	Closed = "closed" // it was erased, or has moved away
)
