package deploy

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

const (
	maxLinesPerPoll = 1000
	logPollTimeout  = 50 * time.Second
	// logRetryInterval is the pause after a failed poll, as when a function has not replicated to a location yet.
	logRetryInterval = 500 * time.Millisecond
)

// logFollowers keeps one long poll open for each function at each location.
type logFollowers struct {
	out       io.Writer
	locations []Location
	cancels   map[string]context.CancelFunc // by fabric and function
	// lastPrinted has the number of the last line by location, fabric and function, since a log outlives the removal of its function.
	lastPrinted sync.Map
	running     sync.WaitGroup
}

// follow starts following the given functions, and stops following all others.
func (f *logFollowers) follow(ctx context.Context, c *client.Client, functions []client.Deployment) {
	obsolete := f.cancels
	f.cancels = map[string]context.CancelFunc{}
	for _, function := range functions {
		key := c.FabricName() + "/" + function.Name
		if f.cancels[key] = obsolete[key]; f.cancels[key] != nil {
			delete(obsolete, key)
			continue
		}
		following, stop := context.WithCancel(ctx)
		f.cancels[key] = stop
		for _, location := range f.locations {
			f.running.Go(func() { f.tail(following, c, location, function.Name) })
		}
	}
	for _, stop := range obsolete {
		stop()
	}
}

// reset stops following, and forgets the numbers of the lines, which start over in a new fabric.
func (f *logFollowers) reset() {
	for _, stop := range f.cancels {
		stop()
	}
	f.running.Wait()
	f.cancels = nil
	f.lastPrinted.Clear()
}

func (f *logFollowers) tail(ctx context.Context, c *client.Client, location Location, function string) {
	locationClient, err := c.At(location.URL)
	if err != nil {
		fmt.Fprintf(f.out, "warning: no logs of %s: %v\n", location.Name, err)
		return
	}
	locationClient.SetSession("") // without a session token, a partitioned location can still serve its logs
	key := [...]string{location.Name, c.FabricName(), function}
	for ctx.Err() == nil {
		printed, _ := f.lastPrinted.Load(key)
		after, _ := printed.(uint64)
		lines, err := locationClient.FunctionLogs(ctx, function, after, maxLinesPerPoll, logPollTimeout)
		if err != nil {
			sleep(ctx, logRetryInterval)
		}
		if len(lines) == maxLinesPerPoll {
			fmt.Fprintf(f.out, "warning: %s logs faster at %s than its log is read; lines may be missing\n", function, location.Name)
		}
		for _, line := range lines {
			fmt.Fprintf(f.out, "%s %s %s %s: %s\n", timeOfDay(), path.Join(location.Name, line.Region), function, line.Level, strings.ReplaceAll(line.Text, "\n", "\n    "))
			f.lastPrinted.Store(key, line.Number)
		}
	}
}
