package kafka

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Brokers before Kafka 2.8 give topics no id.
func TestOffsetsOfAnotherClusterAreLost(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"), kfake.ClusterID("a"), kfake.MaxVersions(kversion.V2_7_0()))
	check(t, err)
	defer cluster.Close()
	cfg := Config{Kafka: &pipeline.Kafka{Servers: cluster.ListenAddrs(), Topics: []string{"in"}}, Clock: env.RealClock(),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return env.Real().Net.Dial(ctx, "tcp", address)
		}}
	const sample = `{"in":{"cluster":"a","partitions":{"0":{"next":0,"epoch":-1}}}}`
	for stored, want := range map[string]string{
		sample: sample,
		strings.Replace(sample, `"cluster":"a",`, "", 1): sample,
		strings.Replace(sample, `"a"`, `"b"`, 1):         "is in another cluster",
	} {
		var from Offsets
		check(t, json.Unmarshal([]byte(stored), &from))
		var got []byte
		if source, err := OpenSource(t.Context(), cfg, from); err != nil {
			got = []byte(err.Error())
		} else {
			got, err = json.Marshal(source.Offsets())
			source.Close()
			check(t, err)
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s gives %s, want %s", stored, got, want)
		}
	}
}
