package flow

import (
	"bytes"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/geo"
	"github.com/selvedge-db/selvedge/value"
)

// proximity implements geo:proximity. It compares each row with the last places of all other objects, and passes it once for each
// object that it has come near or has left. An id in a key is JSON, and ends in 0.
//
//	groupSpace | scope | id         -> longitude | latitude | owners
//	nearSpace  | scope | id | other -> owners; both objects of a pair have such a cell
type proximity struct{ windowBase }

const (
	nearSpace = 'n'

	maxProximityObjects = 10_000 // of one scope, because each row reads them all
)

var errTooManyObjects = errors.New("geo:proximity has the places of 10,000 objects already: divide them with PARTITION WITH")

// pairChange says that another object is now near, or no longer.
type pairChange struct {
	other  []byte
	near   bool
	owners owners
}

func (o *proximity) processRow(_ int, row []value.Value, m eventMeta) {
	const id, longitude, latitude, metres, with, isNear = 0, 1, 2, 3, 4, 5
	if !o.evaluate(row) {
		return
	}
	isNumber := func(i int) bool { return o.args[i].Kind() == value.KindNumber }
	place := geo.Point{Longitude: o.args[longitude].Float64(), Latitude: o.args[latitude].Float64()}
	if o.args[id].IsNull() || !isNumber(longitude) || !isNumber(latitude) || !isNumber(metres) || !place.Valid() {
		return // as in the other processors, a row without a valid place changes nothing
	}
	self := append(value.AppendJSON(nil, o.args[id]), 0)
	changes, others := o.compare(self, place, o.args[metres].Float64(), m)
	if others >= maxProximityObjects {
		o.r.fail(errTooManyObjects)
		return
	}
	key, cell := slices.Concat(o.groupKey(), self), append(appendRow(nil, o.args[longitude:metres]), m.owners...)
	stored, _ := o.table.Get(key)
	growth := len(cell) - len(stored)
	for _, c := range changes {
		if c.near {
			growth += 2 * (len(key) + len(c.other) + len(c.owners))
		}
	}
	if !o.r.hasCapacity(growth) {
		return
	}
	o.table.Put(key, cell)
	fields := o.result[len(o.q.keys):]
	for _, c := range changes {
		for _, key := range [][]byte{o.nearKey(self, c.other), o.nearKey(c.other, self)} {
			if c.near {
				o.table.Put(key, c.owners)
			} else {
				o.table.Delete(key)
			}
		}
		copy(fields, o.args)
		fields[with], fields[isNear] = value.Lazy(string(c.other[:len(c.other)-1])), value.Bool(c.near)
		o.r.isolateFaults(m.Depth, func() { o.send(o.scope, o.result, m.Time, m.with(c.owners)) })
	}
}

func (o *proximity) nearKey(id, other []byte) []byte {
	return slices.Concat(o.key(nearSpace), o.scope, id, other)
}

// compare returns what changes if an object moves to a place, and counts the other objects.
func (o *proximity) compare(self []byte, place geo.Point, metres float64, m eventMeta) (changes []pairChange, others int) {
	pairs := map[string]owners{}
	o.scan(o.nearKey(self, nil), nil, func(other, cell []byte) bool {
		if !o.r.anyErased(cell) {
			pairs[string(other)] = cell
		}
		return true
	})
	o.scan(bytes.Clone(o.groupKey()), nil, func(other, cell []byte) bool {
		dec := o.decode(cell)
		there := geo.Point{Longitude: dec.value().Float64(), Latitude: dec.value().Float64()}
		if bytes.Equal(other, self) || o.r.anyErased(dec.remaining) {
			return true
		}
		others++
		earlier, wasNear := pairs[string(other)]
		if wasNear == (geo.Distance(place, there) <= metres) {
			return true
		}
		change := pairChange{bytes.Clone(other), !wasNear, m.with(dec.remaining).owners}
		if wasNear {
			change.owners = change.owners.union(earlier)
		}
		changes = append(changes, change)
		return true
	})
	return changes, others
}

func (o *proximity) advance() bool   { return true }
func (o *proximity) deadline() int64 { return never }

func (o *proximity) planErasure(e *Erasure) {
	sweep := func(space byte, values int) {
		e.eachCell(o.key(space), func(key, cell []byte) {
			if e.removesEncoded(key, values, cell) {
				o.table.Delete(append(o.key(space), key...))
			}
		})
	}
	sweep(groupSpace, 2)
	sweep(nearSpace, 0)
}
