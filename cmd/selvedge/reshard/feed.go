package reshard

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

const (
	// quietPeriod is how long a feed must be silent to count as read to its end. The comparison catches a wrong guess.
	quietPeriod = 250 * time.Millisecond
	// smallLag counts as caught up while the source takes writes.
	smallLag = time.Second
	// maxGaps bounds how often one call may fall behind the feed's history.
	maxGaps = 3
)

func (c *copier) skipToNow(ctx context.Context) error {
	feed := c.client.Changes(client.FeedConfig{Collection: c.Source})
	defer func() { _ = feed.Close() }() // it never fails
	err := feed.Open(ctx)
	c.state.Token = feed.Token()
	return err
}

// catchUp copies changes until the feed is silent for quiet or, without drain, until the lag is small.
func (c *copier) catchUp(ctx context.Context, quiet time.Duration, drain bool) error {
	for range maxGaps {
		if c.state.Gap {
			if _, err := c.compare(ctx, c.copyKeys); err != nil {
				return err
			}
			c.state.Gap = false
		}
		err := c.follow(ctx, quiet, drain)
		if refusal := new(client.Error); !errors.As(err, &refusal) || refusal.Code != "history-gone" {
			return err
		}
		c.report("the change feed no longer has the position of the copy: comparing all rows instead")
		c.state.Gap = true
		if err := c.skipToNow(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("the changes of %s expire before they are copied: keep a longer history, or make it read-only first", c.Source)
}

func (c *copier) follow(ctx context.Context, quiet time.Duration, drain bool) error {
	feed := c.client.Changes(client.FeedConfig{Collection: c.Source, Since: c.state.Token})
	defer func() { _ = feed.Close() }() // it never fails
	if err := feed.Open(ctx); err != nil {
		return err
	}
	start, copied := time.Now(), 0
	var reportedAt time.Time
	for {
		batch, err := c.readChanges(ctx, feed, quiet)
		if err != nil {
			return err
		}
		if err := c.copyKeys(ctx, batch.keys); err != nil {
			return err
		}
		c.state.Token, copied = feed.Token(), copied+len(batch.keys)
		if copied > 0 && time.Since(reportedAt) >= progress.ReportEvery {
			reportedAt = time.Now()
			c.report("copied %d changes, %.0f/s, lag %s", copied, float64(copied)/time.Since(start).Seconds(), batch.lag.Round(100*time.Millisecond))
		}
		// The lag depends on this computer's clock, so a batch that does not fill counts too.
		if batch.silent || !drain && (batch.lag < smallLag || len(batch.keys) < batchRows) {
			return c.save(ctx)
		}
		if err := c.saveIfDue(ctx); err != nil {
			return err
		}
	}
}

type changeBatch struct {
	keys   []string
	lag    time.Duration // the age of its oldest transaction when that was read
	silent bool          // the feed had no more
}

func (c *copier) readChanges(ctx context.Context, feed *client.Feed, quiet time.Duration) (batch changeBatch, err error) {
	for start := time.Now(); len(batch.keys) < batchRows && time.Since(start) < smallLag; {
		wait, cancel := context.WithTimeout(ctx, quiet)
		message, err := feed.Next(wait)
		batch.silent = errors.Is(err, context.DeadlineExceeded)
		cancel()
		if batch.silent {
			return batch, ctx.Err()
		} else if err != nil {
			return batch, err
		}
		batch.lag = max(batch.lag, ageOf(string(message.Transaction)))
		for _, change := range message.Changes {
			if change.Type == "drop" {
				return batch, fmt.Errorf("%s was dropped during the copy: drop %s too", c.Source, c.Target)
			}
			batch.keys, c.largestRow = append(batch.keys, c.bareKey(c.Source, change.Key)), max(c.largestRow, len(change.Document))
		}
	}
	return batch, nil
}

// ageOf reads a stamp, whose time has Unix milliseconds above a counter of 16 bits. Expiries and long truncations have none.
func ageOf(stamp string) time.Duration {
	digits, _, _ := strings.Cut(stamp, "-")
	at, err := strconv.ParseUint(digits, 16, 64)
	if err != nil || at == 0 {
		return smallLag
	}
	return time.Since(time.UnixMilli(int64(at >> 16)))
}
