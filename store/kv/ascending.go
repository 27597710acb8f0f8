package kv

import "bytes"

// minAscendingRun is the number of ascending keys after which more of them are likely.
const minAscendingRun = 8

// AscendingReader speeds up a series of Gets of existing, ascending keys, such as those of a bulk update, by serving them from one
// iterator. Other Gets go to the Reader, with its caches and filters.
//
// The keys that it reads must not be written before Close. It belongs to one goroutine.
type AscendingReader struct {
	Reader
	// PrefixBytes is the length of the prefix that the keys of a run share. The iterator stays within it.
	PrefixBytes int

	last []byte
	run  int      // the existing keys that have ascended to last
	it   Iterator // over the prefix of last; nil outside a run
}

// Get implements Reader.
func (r *AscendingReader) Get(key []byte) (value []byte, found bool, err error) {
	if len(key) <= r.PrefixBytes || key[r.PrefixBytes] == 0xff {
		return r.Reader.Get(key)
	}
	prefix := key[:r.PrefixBytes:r.PrefixBytes]
	if !bytes.HasPrefix(r.last, prefix) || bytes.Compare(key, r.last) <= 0 {
		r.Close()
	}
	if r.run == minAscendingRun {
		if r.it, err = r.Scan(bytes.Clone(prefix), append(prefix, 0xff)); err != nil {
			return nil, false, err
		}
	}
	if seeker, ok := r.it.(Seeker); !ok {
		value, found, err = r.Reader.Get(key)
	} else if found = seeker.Find(key); found {
		value = append([]byte{}, seeker.Value()...)
	} else {
		err = seeker.Err()
	}
	if r.last, r.run = append(r.last[:0], key...), r.run+1; !found {
		r.Close()
	}
	return value, found, err
}

// Close ends the run. The reader stays usable, and then sees the writes that were made in between.
func (r *AscendingReader) Close() {
	if r.it != nil {
		_ = r.it.Close() // Get has returned its error
	}
	r.it, r.run = nil, 0
}
