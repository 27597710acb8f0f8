package reshard

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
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

// compare calls suspect with batches of keys that include all whose rows differ. It returns the digest of the source.
func (c *copier) compare(ctx context.Context, suspect func(context.Context, []string) error) (total digest, err error) {
	collections := []string{c.Source, c.Target}
	var digests [2][]digest
	for i, name := range collections {
		digests[i] = make([]digest, buckets)
		err := c.scanAll(ctx, name, "hashed", func(r row) error {
			sum := sha256.Sum256(r.text)
			digests[i][bucketOf(r.key)].add(digest{1, binary.BigEndian.Uint64(sum[:])})
			return nil
		})
		if err != nil {
			return total, err
		}
	}
	for _, d := range digests[0] {
		total.add(d)
	}
	if slices.Equal(digests[0], digests[1]) {
		return total, nil
	}
	var keys []string
	for _, name := range collections {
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
			return total, err
		}
	}
	return total, suspect(ctx, keys)
}

var errMismatch = errors.New("the collections differ")

// verify fails with errMismatch unless both collections have the same rows. Hashes may differ only if rows can expire between the scans.
func (c *copier) verify(ctx context.Context) (digest, error) {
	equal := true
	total, err := c.compare(ctx, func(ctx context.Context, keys []string) error {
		equal = false
		return c.requireEqual(ctx, keys)
	})
	expires := c.definition.KeyValue != nil && c.definition.KeyValue.Expiration
	for _, x := range c.definition.Indexes {
		expires = expires || x.Type == "ttl"
	}
	if err == nil && !equal && !expires {
		err = fmt.Errorf("%w in their counts or hashes", errMismatch)
	}
	return total, err
}

// requireEqual looks twice at a row that differs, because it may have expired between the two lookups.
func (c *copier) requireEqual(ctx context.Context, keys []string) error {
	for attempt := 0; len(keys) > 0; attempt++ {
		if attempt == 2 {
			return fmt.Errorf("%w in the row %s", errMismatch, keys[0])
		}
		differences, err := c.diff(ctx, keys)
		if err != nil {
			return err
		}
		keys = nil
		for _, d := range differences {
			keys = append(keys, d.key)
		}
	}
	return nil
}
