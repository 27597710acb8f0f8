package guard

import (
	"io"

	"github.com/selvedge-db/selvedge/access/policy"
)

// maxOpenAttempts bounds the attempts of Open, so that memberships that keep changing do not starve their caller.
const maxOpenAttempts = 3

// Open opens a snapshot of a fabric, and returns it with rights whose memberships (attributes that roles look up in
// collections) are at least as new. If they have changed, Open takes another snapshot, so that a commit that changes both
// memberships and documents appears atomic.
func Open[T io.Closer](r *policy.Rights, open func() (T, error)) (T, *policy.Rights, error) {
	for attempt := 1; ; attempt++ {
		state, err := open()
		if err != nil {
			return state, r, err
		}
		current, err := r.Current()
		if err == nil && (current == r || attempt == maxOpenAttempts) {
			return state, current, nil
		}
		_ = state.Close() // nothing was read
		if err != nil {
			return state, r, err
		}
		r = current
	}
}
