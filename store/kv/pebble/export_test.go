package pebble

import "runtime"

// AwaitFilter returns when a space has a key filter.
func AwaitFilter(d *DB, space string) {
	for !d.filters.Absent([]byte(space)) {
		d.filters.Missed([]byte(space))
		runtime.Gosched()
	}
}
