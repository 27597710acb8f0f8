// Package tail follows the changes or messages of other scopes. A scope is a fabric's global data, a region or a shard.
//
// A Tail reads one page after a position, and returns the position after it. The member that answers keeps no state between two reads,
// so a reader can repeat each, at any member that has its position. A Follower reads several scopes with one Position, for
// change feeds and readers of streams. A Watcher tells live queries, materialized queries and pipelines when to read.
//
// # Guarantees
//
//   - A Follower returns the entries of each scope in order. While a scope does not answer, it continues with the others.
//   - It returns no entry that was read more than MaxHold ago, but reads it again. An erasure waits that long before it confirms.
//   - Of the idle readers of one source, one at a time waits at the member. The others read when it has seen something happen.
package tail

import (
	"context"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
)

const (
	// MaxHold is how long a reader may pass on what it has from a region, without asking that again.
	MaxHold = fabric.MaxHold
	// MaxWait is the longest wait of a member for something to happen.
	MaxWait = time.Second
	// PageBytes ends a page with the entry that reaches it.
	PageBytes = 256 << 10

	maxPageEntries = 1000
)

// Tail reads a page of one source, such as the changes of a collection in a shard. It is not called concurrently.
type Tail[T any] func(context.Context, Request) (Page[T], error)

// Request says where a page begins.
type Request struct {
	Position string
	Hint     string // what the member has added to the position; clients do not get it
	Limit    int    // of entries
	Wait     bool   // for up to MaxWait, if nothing has happened after the position
}

// Entry is an item with the position after it.
type Entry[T any] struct {
	Position string
	Hint     string // empty if it has not changed
	Item     T
}

// Page is the result of one read.
type Page[T any] struct {
	Entries        []Entry[T]
	Position, Hint string // after the page, and after what the reader may not see
	More           bool   // the next read need not wait
	Quiet          bool   // nothing has happened after the position of the request, also for other readers
	Alone          bool   // the reader waits for more than what other readers wait for

	Member string // the location that has answered; without it, readers share no wait
	Mark   uint64 // how far the page reaches in the source at that member; it rises with whatever happens there

	Age time.Duration // by which the entries are older than the read
}

// AnsweredAt returns the time from which the answer of a region is good for MaxHold. An erasure may have run while the answer travelled,
// so that is the time of the question. Half of MaxHold always remains, or a reader on a slow link would do nothing but ask.
func AnsweredAt(asked, received time.Duration) time.Duration { return max(asked, received-MaxHold/2) }

// Interrupted reports whether asking again may overcome an error.
func Interrupted(err error) bool {
	if err == nil {
		return false
	}
	e := errcode.From(err)
	return e.Status == http.StatusServiceUnavailable || e.Code == errcode.DeadlineExceeded
}
