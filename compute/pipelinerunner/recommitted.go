package pipelinerunner

import (
	"context"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
)

// A pipeline with the placement "everywhere" writes to a global stream if that had the name of one of its own. A location that was evicted
// commits such messages again when it returns, or keeps them as conflicts. They can have joined values, and are older than they look.

// extraRecommitted is the option of a stream that has the Unix time in milliseconds until which it may have got such messages.
const extraRecommitted = "recommitted"

// recommitMarginMs allows for clocks that differ. The option gets twice as much, so that most transactions need not change it.
const recommitMarginMs = 30_000

const conflictsPage = 1000

func hasOwnSuffix(name string) bool {
	for suffix := range ownStreamMembers() {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

// NoteRecommit must precede a transaction that publishes to a stream again, and ends by a deadline.
func NoteRecommit(ctx context.Context, f *fabric.Fabric, stream *fabric.Collection, deadlineMs int64) error {
	if f.Scope.Region != "" || !hasOwnSuffix(stream.Name) || !HadOlder(f) || recommittedUntil(stream) >= deadlineMs+recommitMarginMs {
		return nil
	}
	options := map[string]string{extraRecommitted: strconv.FormatInt(deadlineMs+2*recommitMarginMs, 10)}
	return f.SchemaUpdate(ctx, fabric.SetProperties(stream.Name, fabric.Properties{Extra: options}))
}

func recommittedUntil(stream *fabric.Collection) int64 {
	ms, _ := strconv.ParseInt(stream.Extra[extraRecommitted], 10, 64) // 0 without the option
	return ms
}

// refusedHoldup says for which stream of a pipeline this location has messages among its conflicts, or returns "".
func refusedHoldup(parent *fabric.Fabric) (string, error) {
	for since := ""; ; {
		records, next, err := parent.Core().Conflicts("", since, conflictsPage)
		for i := range records {
			if r := &records[i]; r.Key == "" && strings.HasPrefix(r.Reason, "salvaged") && r.Lost.Value.Len() > 0 && hasOwnSuffix(r.Collection) {
				return "the conflicts feed has messages for the stream " + r.Collection + " from before an eviction, which may have joined values " +
					"of the data subject: read them there, and let them expire with the history", nil
			}
		}
		if since = next; since == "" || err != nil {
			return "", err
		}
	}
}
