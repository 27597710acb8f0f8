package pebble

import "runtime"

// AwaitFilter reports lookup misses in a space (a key prefix) until the store has built a key filter for it.
func AwaitFilter(d *DB, space string) {
	for !d.filters.Absent([]byte(space)) {
		d.filters.Missed([]byte(space))
		runtime.Gosched()
	}
}
