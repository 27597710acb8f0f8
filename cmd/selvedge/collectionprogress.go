package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
)

// pollEvery is the time between two questions about work that a location does.
const pollEvery = 250 * time.Millisecond

// poll calls check at intervals, the first time after one interval. stop returns when check has ended.
func poll(ctx context.Context, interval time.Duration, check func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(interval):
				check(ctx)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// whileWorking prints every few seconds what a location is doing. An empty state prints nothing.
func (a *app) whileWorking(ctx context.Context, state func(context.Context) string) (stop func()) {
	return poll(ctx, progress.ReportEvery, func(ctx context.Context) {
		if text := state(ctx); text != "" && ctx.Err() == nil {
			fmt.Fprintln(a.err, plain([]string{text})[0])
		}
	})
}

// indexProgress describes the first index of a collection that is being built. It is empty if there is none, or the location does not say.
func indexProgress(ctx context.Context, c *client.Client, collection string) string {
	list, _ := c.Indexes(ctx, collection)
	for i := range list {
		if list[i].Building {
			return fmt.Sprintf("building the index %s: %.0f %%", list[i].Name, list[i].Progress)
		}
	}
	return ""
}

// truncate empties a collection, and shows how far that is by counting the documents that are left.
func (a *app) truncate(ctx context.Context, c *client.Client, collection string) error {
	local := c.With(client.Levels{Consistency: "eventual"})
	left, err := local.Count(ctx, collection)
	if err != nil || left == 0 { // the caller may lack the right to count
		return c.Truncate(ctx, collection)
	}
	var bar *progress.Progress
	stop := poll(ctx, pollEvery, func(ctx context.Context) {
		if bar == nil {
			bar = progress.OfRows(a.err, "removed", left, false)
		}
		if now, err := local.Count(ctx, collection); err == nil && now < left {
			bar.Rows(left - now)
			left = now
		}
	})
	err = c.Truncate(ctx, collection)
	if stop(); bar != nil {
		if err == nil {
			bar.Rows(left)
		}
		bar.Close()
	}
	return err
}
