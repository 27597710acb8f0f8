package reshard

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// All rows are compared while the source takes writes. A row that differs afterwards has changed in the source, and is copied, or in
// the target, and is compared again. So the work that is left for a read-only source depends only on the latest changes.

const (
	// maxRounds bounds the attempts to shorten that work, because writers can be faster than the comparison.
	maxRounds = 8
	// countTimeout is how long counts may differ, because an erasure hides rows before it removes them.
	countTimeout = 5 * time.Second
)

func (c *copier) verifyAll(ctx context.Context) (err error) {
	if c.verifiedToken, err = c.tokenOfNow(ctx, c.Target); err != nil {
		return err
	}
	digests, err := c.hashBuckets(ctx)
	if err != nil {
		return err
	}
	if err := c.catchUp(ctx); err != nil {
		return err
	}
	return c.eachSuspect(ctx, digests, c.requireEqual)
}

// verifyChanges copies and compares all that has changed before its call, and goes on until little is left.
func (c *copier) verifyChanges(ctx context.Context) (err error) {
	for round, short := 0, false; round < maxRounds && !short && err == nil; round++ {
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		if err := c.awaitLocations(ctx, c.Target, &c.placement, nil); err != nil {
			return err
		}
		if short, err = c.readBacklog(ctx, c.Target, "compared", &c.verifiedToken, c.requireEqual); hasCode(err, historyGone) {
			err = c.verifyAll(ctx)
		}
	}
	return err
}

// requireEqual fails if rows differ without a change of the source. It looks twice, because a row can expire between two lookups.
func (c *copier) requireEqual(ctx context.Context, keys []string) error {
	for attempt := 0; len(keys) > 0; attempt++ {
		if attempt == 2 {
			return c.mismatch("the row " + keys[0])
		}
		c.suspects = map[string]bool{}
		for part := range slices.Chunk(keys, c.keysPerLookup()) {
			differences, err := c.diff(ctx, part)
			if err != nil {
				return err
			}
			for _, d := range differences {
				c.suspects[d.key] = true
			}
		}
		if len(c.suspects) == 0 {
			break
		}
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		keys = slices.Sorted(maps.Keys(c.suspects))
	}
	return nil
}

// verifyCount returns the number of rows. The two counts may differ only if rows can expire between them.
func (c *copier) verifyCount(ctx context.Context) (int64, error) {
	expires := c.definition.KeyValue != nil && c.definition.KeyValue.Expiration
	for _, x := range c.definition.Indexes {
		expires = expires || x.Type == "ttl"
	}
	for start := time.Now(); time.Since(start) < countTimeout; {
		source, sourceErr := c.client.Count(ctx, c.Source)
		target, err := c.client.Count(ctx, c.Target)
		if err = cmp.Or(sourceErr, err); err != nil || source == target || expires {
			return target, err
		}
		if err := pause(ctx); err != nil {
			return 0, err
		}
	}
	return 0, c.mismatch("their counts")
}

func (c *copier) mismatch(where string) error {
	return fmt.Errorf("the collections differ in %s: stop other writers of %s, and repeat the command with --repair, which undoes their writes", where, c.Target)
}
