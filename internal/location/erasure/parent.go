package erasure

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

var errNoParent = errors.New("the global collections are not at this location yet")

// parentCopies says how the data of a region has reached its parent.
type parentCopies struct {
	views    bool // a global materialized query has read it
	joins    pipelinerunner.ShardJoins
	requests outbox.GlobalRequests
	sources  subject.UnshardedSources
	// dropped lists the dropped sources, or is empty once a purge of the parent has followed all those drops.
	dropped string
}

// purgedSourcesKey is the key of the last parentCopies.dropped that this member has had purged.
const purgedSourcesKey = "\x01purged-sources"

func copiesInParent(region local.Copy) (c parentCopies, parent local.Copy, err error) {
	if parent = region.Parent(); parent == nil {
		return c, nil, errNoParent
	}
	f, name := region.Fabric(), region.Named().Ref().Region
	c.views, c.sources = matview.MayHaveCopied(parent.Fabric(), name), subject.SourcesOf(parent.Fabric(), name)
	purged, err := local.InView(f, func(v *fabric.View) ([]byte, error) {
		stored, _, err := f.Streams().Record(v, purgedSourcesKey)
		return slices.Clone(stored), err
	})
	if c.dropped = strings.Join(c.sources.Dropped, ","); c.dropped == string(purged) {
		c.dropped = ""
	}
	var joinsErr, requestsErr error
	c.joins, joinsErr = pipelinerunner.JoinsOf(parent.Fabric(), name)
	c.requests, requestsErr = outbox.FindGlobalRequests(parent.Fabric())
	return c, parent, cmp.Or(err, joinsErr, requestsErr)
}

// origin names what has left the region's data in the parent's log, or returns "". It leaves out requests, which concern only erasures.
func (c parentCopies) origin() string {
	switch {
	case c.joins.InParent():
		return "a pipeline that has joined the shard"
	case len(c.sources.Existing) > 0 || c.dropped != "":
		return "a collection that was copied into shards or had unplaced rows"
	case c.views:
		return "global materialized queries"
	}
	return ""
}

// wereLogged reports whether the copies have replicated. Each location computes the rows of materialized queries by itself.
func (c parentCopies) wereLogged() bool {
	c.views = false
	return c.origin() != "" || len(c.requests.All) > 0
}

// held returns the erased subjects that the parent still stores, each with what the operator must do. A purge of the parent would be too early.
func (p parentPurger) held(c parentCopies, parent local.Copy, hashes []string) (map[string]string, error) {
	if !c.joins.InParent() && len(c.requests.All)+len(c.sources.Existing) == 0 {
		return nil, nil
	}
	erasedAt, err := subject.ErasedAtWithAliases(p.region.Fabric(), hashes)
	if err != nil || len(erasedAt) == 0 {
		return nil, err
	}
	held, err := local.InView(parent.Fabric(), func(v *fabric.View) (map[string]string, error) {
		return c.sources.Holding(v, p.region.Named().Ref().Region, slices.Collect(maps.Keys(erasedAt)))
	})
	markedAt, marksErr := local.InView(p.region.Fabric(), fabric.Erasure{Subjects: hashes}.MarkedAt)
	err = cmp.Or(err, marksErr)
	inStreams := map[int64]string{} // the subjects of one pass share their mark, and so one scan
	for hash, ms := range erasedAt {
		reason, failure := c.joins.Holdup(parent.Fabric(), ms)
		if reason == "" && failure == nil {
			readMs := cmp.Or(markedAt[hash], math.MaxInt64) // its rows can be read for a while after the erasure has begun
			if _, scanned := inStreams[readMs]; !scanned {
				inStreams[readMs], failure = c.streamHoldup(parent.Fabric(), readMs)
			}
			reason = inStreams[readMs]
		}
		if err = cmp.Or(err, failure); reason != "" {
			held[hash] = reason
		}
	}
	return held, err
}

// streamHoldup says which global stream may have what was read from the region up to a time, or returns "".
func (c parentCopies) streamHoldup(parent *fabric.Fabric, readMs int64) (string, error) {
	if reason, err := c.joins.StreamHoldup(parent, readMs); reason != "" || err != nil {
		return reason, err
	}
	handled, err := checkRequests(parent, c.requests, readMs)
	return handled.Holdup, err
}

// checkRequests says whether the global requests up to a time may be deleted, and their answers are gone.
func checkRequests(parent *fabric.Fabric, requests outbox.GlobalRequests, readMs int64) (outbox.Handled, error) {
	if len(requests.All) == 0 {
		return outbox.Handled{}, nil
	}
	pipelines, err := pipelinerunner.List(parent)
	if err != nil {
		return outbox.Handled{}, err
	}
	return requests.Check(parent, readMs, func(stream string) bool { // a pipeline has a subscription for only one of its inputs
		return slices.ContainsFunc(pipelines, func(d pipelinerunner.Definition) bool { return strings.Contains(d.Text, stream) })
	})
}

// purgeRequests deletes the global requests that may have what was read from a region, from this copy of the parent.
// readMs is viewPurge.Reads. It fails while one of them has to stay, or an answer is stored.
func purgeRequests(ctx context.Context, parent *fabric.Fabric, readMs map[string]int64) error {
	requests, err := outbox.FindGlobalRequests(parent)
	if err == nil {
		err = requests.Record(ctx, parent)
	}
	if err != nil || len(readMs) == 0 {
		return err
	}
	handled, err := checkRequests(parent, requests, slices.Max(slices.Collect(maps.Values(readMs))))
	switch {
	case err != nil:
		return err
	case handled.Holdup != "":
		return errcode.Fail(errcode.Overloaded, "%s", handled.Holdup)
	}
	return handled.Delete(ctx, parent, readMs)
}

// lastReads returns, for those of some subjects whose erasure is unfinished, the latest time at which their rows were readable.
func (p parentPurger) lastReads(hashes []string) (map[string]int64, error) {
	erasedAt, err := subject.ErasedAtWithAliases(p.region.Fabric(), hashes)
	markedAt, marksErr := local.InView(p.region.Fabric(), fabric.Erasure{Subjects: hashes}.MarkedAt)
	for hash, erasedMs := range erasedAt {
		erasedAt[hash] = max(erasedMs, markedAt[hash])
	}
	return erasedAt, cmp.Or(err, marksErr)
}

// checkExpired fails while this copy of the parent has messages that a member has already found gone from its own.
func checkExpired(parent *fabric.Fabric, region string, readMs int64) error {
	if readMs == 0 {
		return nil
	}
	joins, joinsErr := pipelinerunner.JoinsOf(parent, region)
	reason, err := joins.StreamHoldup(parent, readMs)
	if reason != "" {
		return errcode.Fail(errcode.Overloaded, "%s", reason)
	}
	return cmp.Or(joinsErr, err)
}

// notePurgedSources spares later erasures a purge of the parent for the same drops.
func (p parentPurger) notePurgedSources(ctx context.Context, c parentCopies) error {
	if c.dropped == "" {
		return nil
	}
	_, err := p.region.Fabric().Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: purgedSourcesKey, Data: []byte(c.dropped)}}})
	return err
}

// holdupKey is a key of Service.holdups.
type holdupKey struct {
	region call.Ref
	hash   string
}

// holdAll adds some subjects to held with one problem, and returns that.
func holdAll(held map[string]string, hashes []string, problem string) string {
	for _, hash := range hashes {
		held[hash] = problem
	}
	return problem
}

// noteHoldups keeps for the receipt what the last purge of some subjects has found in its way.
func (p Purger) noteHoldups(hashes []string, held map[string]string) {
	for _, hash := range hashes {
		if key := (holdupKey{p.parent.region.Named().Ref(), hash}); held[hash] != "" {
			p.holdups.Store(key, held[hash])
		} else {
			p.holdups.Delete(key)
		}
	}
}
