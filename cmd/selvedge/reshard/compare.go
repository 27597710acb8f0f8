package reshard

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// The two collections list their rows in different orders. So a comparison adds up the hashes of the rows in buckets of keys, and looks
// up only the rows of buckets that differ.
const buckets = 1 << 16

func bucketOf(key string) uint32 { return crc32.ChecksumIEEE([]byte(key)) % buckets }

type digest struct {
	rows int64
	hash uint64
}

func (d *digest) add(other digest) { d.rows, d.hash = d.rows+other.rows, d.hash+other.hash }

// scanAll is scan with progress.
func (c *copier) scanAll(ctx context.Context, collection, verb string, visit func(row) error) error {
	total, err := c.client.Count(ctx, collection)
	if err != nil {
		return err
	}
	bar := progress.OfRows(c.Progress, collection+": "+verb, total, false)
	defer bar.Close()
	return c.scan(ctx, collection, 0, func(r row) error { bar.Rows(1); return visit(r) })
}

// hashBuckets returns the digests of the source and the target.
func (c *copier) hashBuckets(ctx context.Context) (digests [2][]digest, _ error) {
	for i, name := range []string{c.Source, c.Target} {
		digests[i] = make([]digest, buckets)
		err := c.scanAll(ctx, name, "hashed", func(r row) error {
			sum := sha256.Sum256(r.text)
			digests[i][bucketOf(r.key)].add(digest{1, binary.BigEndian.Uint64(sum[:])})
			return nil
		})
		if err != nil {
			return digests, err
		}
	}
	return digests, nil
}

// eachSuspect calls suspect with batches of the keys whose buckets differ.
func (c *copier) eachSuspect(ctx context.Context, digests [2][]digest, suspect func(context.Context, []string) error) error {
	if slices.Equal(digests[0], digests[1]) {
		return nil
	}
	var keys []string
	for _, name := range []string{c.Source, c.Target} {
		err := c.scanAll(ctx, name, "compared", func(r row) (err error) {
			if b := bucketOf(r.key); digests[0][b] != digests[1][b] {
				keys = append(keys, r.key)
			}
			if len(keys) >= c.keysPerLookup() {
				keys, err = nil, suspect(ctx, keys)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return suspect(ctx, keys)
}

// repair copies all rows that differ.
func (c *copier) repair(ctx context.Context) error {
	digests, err := c.hashBuckets(ctx)
	if err != nil {
		return err
	}
	return c.eachSuspect(ctx, digests, c.copyKeys)
}
