package pipelinerunner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/api"
)

func TestKafkaSourceContinuesAfterDropOfFirstInput(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"one", "key"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			b, l := newBroker(t), newNetworkedLocation(t, loopback)
			program := fmt.Sprintf(`@App:name('p') @App:placement('%s') CREATE STREAM s (v LONG); INSERT INTO out SELECT v FROM s;`, placement) +
				strings.TrimPrefix(b.sourceProgram(""), "@App:name('p')")
			var want []string
			produce := func() {
				v := len(want)
				want = append(want, fmt.Sprintf(`{"v":%d}`, v))
				b.check(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: fmt.Append(nil, v%3), Value: []byte(want[v])}).FirstErr())
				l.awaitMessages("p-k-inbox", want...)
			}
			wantOutput := func() {
				l.await(func() (any, bool) {
					got := l.messages("out")
					return got, len(got) >= len(want) && l.info().Backlog == 0
				})
				if got := slices.Sorted(slices.Values(l.messages("out"))); !slices.Equal(got, want) {
					t.Fatalf("the output is %s, want %s", got, want)
				}
			}
			l.deploy(program)
			for _, restart := range []func(){l.resume, func() { l.deploy(program) }, l.resume} {
				produce()
				produce()
				wantOutput()
				l.check(api.StreamsOf(l.service).Drop(t.Context(), l.rootCall(), "s"))
				produce() // it waits in the source's stream
				restart()
				wantOutput()
			}
		})
	}
}
