package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// TestShutdownSendsTheLastPositions acknowledges a message of a global subscription, which all locations share, and stops the
// location before it has stored the acknowledgement. The subscription's new position must still reach the other location.
func TestShutdownSendsTheLastPositions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		s := newStorm(t, "fra", "ams") // starts a cluster of two locations
		fra := caller{t, s.dev.Node("fra")}
		fra.expect(202, "", "POST", "/_api/streams/in", "")
		fra.expect(200, "", "PUT", "/_api/streams/in/subscriptions/all", `{"type":"shared","scope":"global"}`)
		one := make(chan struct{}, 1)
		one <- struct{}{}
		close(one)
		_, err := publishNumbers(t.Context(), s.at("fra"), "in", one)
		check(err)
		coordinator, err := fra.to.Delivery("demo", "_system")
		check(err)
		pulled, err := coordinator.PullAsWorker(testplanet.Ctx(t), s.at("fra"), "in", "all", stream.PullRequest{Max: 1, MaxBytes: 1, Lease: time.Hour, Wait: time.Minute})
		if check(err); len(pulled.Messages) != 1 {
			t.Fatalf("pulled %d messages, want 1", len(pulled.Messages))
		}
		same(t, s.fabrics...) // waits until both locations have converged
		testplanet.Await(t, "fra is connected", func() bool { return fra.to.HasConnectedPeer("demo", "_system") })
		receipt := pulled.Messages[0].Receipt
		check(receipt.Consumer().Done(receipt.ID))
		check(fra.to.Close(testplanet.Ctx(t)))

		log, err := stream.OpenLog(s.at("ams"), "in")
		check(err)
		subscription, err := partition.Lookup(log, "all")
		check(err)
		testplanet.Await(t, "ams has the acknowledgement", func() bool {
			v, in, err := log.Open()
			check(err)
			defer func() { _ = v.Close() }()
			backlogs, err := subscription.Backlogs(v, in, subscription.Partitions())
			check(err)
			return slices.Max(backlogs) == 0
		})
	})
}
