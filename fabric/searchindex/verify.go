package searchindex

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/inverted"
)

// Discrepancy reads the whole index and all documents, and returns a hash of their difference, which is 0 if they agree. Of a vector
// index it compares the keys.
func (r *Reader) Discrepancy() (sum uint64, err error) {
	var hash func(key string, content []byte) uint64
	if r.Inverted != nil {
		extractor, release := r.extractor()
		defer release()
		hash = func(key string, content []byte) uint64 { return inverted.DocumentChecksum(extractor, key, content) }
		sum, err = r.version.set.Checksum(r.store)
	} else {
		hash = func(key string, content []byte) uint64 { return vectorHash(key, r.vectorOf(content) != nil) }
		for key, vector := range r.version.vectors {
			sum += vectorHash(key, vector != nil)
		}
		err = r.clusters().Keys(r.Committed, func(key string) {
			_, changed := r.version.vectors[key]
			sum += vectorHash(key, !changed)
		})
	}
	if err != nil {
		return 0, err
	}
	scanErr := r.eachDocument(r.Current, "", func(key string, content []byte) bool {
		sum -= hash(key, content)
		err = r.interrupt()
		return err == nil
	})
	return sum, cmp.Or(err, scanErr)
}

func vectorHash(key string, counts bool) uint64 {
	if !counts {
		return 0
	}
	return xxhash.Sum64String(key)
}
