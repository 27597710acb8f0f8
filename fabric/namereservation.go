package fabric

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// If Frankfurt created "orders" with a placement while Tokyo created it without, Tokyo's rows would be stored at all locations.
// A plain creation must work during a partition, so the placed one coordinates:
//
//  1. It reserves the name. A location that has the reservation refuses plain creations of that name.
//  2. It waits until the reservation is stable. Every creation that has not seen the reservation has then arrived. It goes on without
//     a location that is cut off. If that has created the name too, its rows end up unplaced until they are moved to their regions.
//  3. It creates the collection unless that exists, and removes the reservations of the name in the same commit.
//
// A reservation never expires, because step 3 may have happened beyond a partition. One that a crash has left goes with the next step 3.

// ReservationsCollection has no documents. Its options are the reservations, so that a schema change checks them atomically. An option
// has the name "v1 COLLECTION RANK RANDOM", and the placement as its value.
const ReservationsCollection = "_system.reservednames"

// NameReservation is one attempt to create a placed collection.
type NameReservation struct{ name, option, placement string }

// NeedsReservation reports whether a collection restricts where its rows are stored. A sharded one waits only briefly in step 2.
func NeedsReservation(spec *CollectionSpec) bool {
	p := schema.PlacementOf(spec.Extra)
	return p != nil && p.Shards == 0
}

func reservationPrefix(name string) string { return "v1 " + name + " " }

// reservationsOf returns the reservations of a name, the highest rank last.
func reservationsOf(s *schema.Schema, name string) (list []NameReservation) {
	holder, ok := s.Collection(ReservationsCollection)
	if !ok {
		return nil
	}
	for option, placement := range holder.Extra {
		if strings.HasPrefix(option, reservationPrefix(name)) {
			list = append(list, NameReservation{name, option, placement})
		}
	}
	slices.SortFunc(list, func(a, b NameReservation) int { return strings.Compare(a.option, b.option) })
	return list
}

// NewNameReservation returns a reservation that outranks those in s.
func NewNameReservation(s *schema.Schema, spec *CollectionSpec, random uint64) NameReservation {
	prefix, rank := reservationPrefix(spec.Name), uint64(0)
	for _, r := range reservationsOf(s, spec.Name) {
		digits, _, _ := strings.Cut(r.option[len(prefix):], " ")
		rank, _ = strconv.ParseUint(digits, 16, 32) // this function has written it
	}
	return NameReservation{spec.Name, fmt.Sprintf("%s%08x %016x", prefix, rank+1, random), spec.Extra[schema.ExtraPlacement]}
}

// Reserve is the SchemaChange of step 1. ReservationsCollection must exist.
func (r NameReservation) Reserve(s *schema.Schema) ([]Write, error) {
	return writeReservations(s, value.String(r.placement), r)
}

// Release is the SchemaChange that gives the reservation up.
func (r NameReservation) Release(s *schema.Schema) ([]Write, error) {
	return writeReservations(s, value.Null(), r)
}

// Redeem returns the change of step 3. Of two concurrent creations with different placements, it refuses the one of lower rank.
func (r NameReservation) Redeem(create SchemaChange) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		writes, err := create(s)
		if err != nil {
			return nil, err
		}
		all := reservationsOf(s, r.name)
		own := slices.Index(all, r)
		if own < 0 || slices.ContainsFunc(all[own:], func(other NameReservation) bool { return other.placement != r.placement }) {
			return nil, failure(CollectionExists, "another request is creating collection %q at the same time", r.name).in(r.name, "")
		}
		removals, err := writeReservations(s, value.Null(), all...)
		return append(writes, removals...), err
	}
}

func writeReservations(s *schema.Schema, v value.Value, list ...NameReservation) ([]Write, error) {
	holder, ok := s.Collection(ReservationsCollection)
	if !ok {
		return nil, failure(CollectionNotFound, "collection %q does not exist", ReservationsCollection)
	}
	options := value.Object()
	for _, r := range list {
		options = options.With(r.option, v)
	}
	w := NewWrite(Update, schema.Replicated, holder.Key(), value.Object().With("extra", options))
	w.KeepNull = false
	return []Write{w}, nil
}

// checkNotReserved refuses a name that is reserved for another placement. That of a plain collection is empty.
func checkNotReserved(s *schema.Schema, name, placement string) error {
	if !slices.ContainsFunc(reservationsOf(s, name), func(r NameReservation) bool { return r.placement != placement }) {
		return nil
	}
	return failure(CollectionExists, "collection %q is being created with a placement: if that request was interrupted, repeat it", name).in(name, "")
}
