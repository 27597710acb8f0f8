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
	// feedTimeout ends the wait for a shard that does not answer.
	feedTimeout = time.Minute
	// smallLag counts as caught up while the source takes writes.
	smallLag = time.Second
	// maxGaps bounds how often one call may fall behind the feed's history.
	maxGaps = 3
)

func (c *copier) tokenOfNow(ctx context.Context, collection string) (string, error) {
	feed := c.client.Changes(client.FeedConfig{Collection: collection})
	defer func() { _ = feed.Close() }() // it never fails
	err := feed.Open(ctx)
	return feed.Token(), err
}

// catchUp copies all changes from before its call, and goes on until few are left.
func (c *copier) catchUp(ctx context.Context) error {
	for gaps := 0; gaps < maxGaps; {
		if c.state.Gap {
			if err := c.withFilesLast(ctx, c.repair); err != nil {
				return err
			}
			c.state.Gap = false
		}
		short, err := c.readBacklog(ctx, c.Source, "copied", &c.state.Token, c.copyKeys)
		if hasCode(err, historyGone) {
			c.report("the change feed no longer has the position of the copy: comparing all rows instead")
			c.state.Gap, gaps = true, gaps+1
			c.state.Token, err = c.tokenOfNow(ctx, c.Source)
		}
		if short || err != nil {
			return err
		}
	}
	return fmt.Errorf("the changes of %s expire before they are copied: keep a longer history, or make it read-only first", c.Source)
}

// readBacklog passes the keys that have changed between a token and now to handle, and advances the token. It reports whether that was quick.
func (c *copier) readBacklog(ctx context.Context, collection, verb string, token *string, handle func(context.Context, []string) error) (short bool, _ error) {
	feed := c.client.Changes(client.FeedConfig{Collection: collection, Since: *token, ReportCaughtUp: true})
	defer func() { _ = feed.Close() }() // it never fails
	start, count := time.Now(), 0
	for {
		batch, err := c.readChanges(ctx, feed, collection)
		if err != nil {
			return false, err
		}
		if err := handle(ctx, batch.keys); err != nil {
			return false, err
		}
		*token, count = feed.Token(), count+len(batch.keys)
		if count > 0 && time.Since(c.reportedAt) >= progress.ReportEvery {
			c.reportedAt = time.Now()
			c.report("%s %d changes, %.0f/s, lag %s", verb, count, float64(count)/time.Since(start).Seconds(), batch.lag.Round(100*time.Millisecond))
		}
		if batch.last {
			return count < batchRows || time.Since(start) < smallLag, nil
		}
		if err := c.saveIfDue(ctx); err != nil {
			return false, err
		}
	}
}

type changeBatch struct {
	keys []string
	lag  time.Duration // the age of its oldest transaction when that was read
	last bool          // of the backlog
}

func (c *copier) readChanges(ctx context.Context, feed *client.Feed, collection string) (batch changeBatch, err error) {
	for len(batch.keys) < batchRows && !batch.last {
		wait, cancel := context.WithTimeout(ctx, feedTimeout)
		message, err := feed.Next(wait)
		if cancel(); errors.Is(err, context.DeadlineExceeded) {
			return batch, fmt.Errorf("the change feed of %s has stalled: check that all its shards answer, and repeat the command", collection)
		} else if err != nil {
			return batch, err
		}
		if batch.last = message.CaughtUp; len(message.Changes) > 0 {
			batch.lag = max(batch.lag, ageOf(string(message.Transaction)))
		}
		for _, change := range message.Changes {
			if change.Type == "drop" {
				return batch, fmt.Errorf("%s was dropped during the copy: start again without %s", collection, c.Target)
			}
			batch.keys, c.largestRow = append(batch.keys, c.bareKey(collection, change.Key)), max(c.largestRow, len(change.Document))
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
