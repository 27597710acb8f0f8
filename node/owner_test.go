package node_test

import (
	"context"
	"fmt"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// numbersIn returns the JSON field n of each message in a stream.
func numbersIn(t *testing.T, f *fabric.Fabric, name string) (numbers []int64) {
	t.Helper()
	v := f.View()
	defer func() { _ = v.Close() }()
	in, _ := v.Collection(name)
	first, next, err := v.Bounds(in)
	if err == nil {
		err = stream.EachBatch(v, in, first, next, func(_ uint64, batch []delivery.Message) bool {
			for _, m := range batch {
				member, _ := value.Lazy(m.Payload).Get("n")
				n, _ := member.Int64()
				numbers = append(numbers, n)
			}
			return true
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return numbers
}

// publishNumbers publishes {"n": 0}, {"n": 1} and so on, one for each element of the channel, and returns their count when that is closed.
func publishNumbers(ctx context.Context, f *fabric.Fabric, name string, requests <-chan struct{}) (count int, err error) {
	for range requests {
		batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Payload: []byte(`{"n":` + strconv.Itoa(count) + `}`), JSON: true})
		if _, err := f.Commit(ctx, fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: name, Batch: batch}}}); err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// labelledStacks returns the stacks of the goroutines that have the name of the test as a label.
// It omits the sweeper of idle function instances, which belongs to the location and inherits the label of the call that starts it.
func labelledStacks(t *testing.T) []string {
	t.Helper()
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(profile.String(), "\n\n"), func(stack string) bool {
		return !strings.Contains(stack, strconv.Quote(t.Name())) || strings.Contains(stack, "sandbox.(*Pool).sweep")
	})
}

// TestDemoteAndPromoteUnderLoad stops (Demote) and restarts (Promote) a fabric's background services 100 times while messages
// arrive. A function and a pipeline must handle each message once, and no goroutine may leak.
func TestDemoteAndPromoteUnderLoad(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const rounds, messagesPerRound = 100, 6
		s := newStorm(t, "fra", "ams")
		fra, f := caller{t, s.dev.Node("fra")}, s.at("fra")
		outputs := []string{"by-function", "by-pipeline"}
		for _, name := range append(outputs, "in") {
			fra.expect(202, "", "POST", "/_api/streams/"+name, "")
		}
		fra.expect(200, "", "PUT", "/_api/functions/copy", `{"stream":"in","attempts":1,"code":"export default (event, db) => { db.publish('by-function', event.value) }"}`)
		fra.expect(200, "", "PUT", "/_api/pipelines/pipe", fmt.Sprintf(`{"text":%q}`,
			`CREATE STREAM s (n LONG) WITH (stream = 'in'); CREATE STREAM o (n LONG) WITH (stream = 'by-pipeline'); INSERT INTO o SELECT n FROM s;`))
		fra.expect(200, "", "POST", "/_api/collection", `{"name":"view","materialized":"FOR d IN c RETURN d"}`)
		owner, err := s.dev.Node("fra").Owner("demo", "_system")
		if err != nil {
			t.Fatal(err)
		}
		requests, published := make(chan struct{}, rounds*messagesPerRound), 0
		var load sync.WaitGroup
		load.Go(func() { published, err = publishNumbers(t.Context(), f, "in", requests) })
		finishLoad := sync.OnceFunc(func() { close(requests); load.Wait() })
		defer finishLoad()
		for round := range rounds {
			for range messagesPerRound {
				requests <- struct{}{}
			}
			for _, name := range outputs { // the runners have begun this round's messages
				testplanet.Await(t, fmt.Sprint(name, " grows in round ", round), func() bool { return len(numbersIn(t, f, name)) > round*messagesPerRound })
			}
			owner.Demote()
			pprof.Do(t.Context(), pprof.Labels("test", t.Name()), func(context.Context) { owner.Promote() }) // goroutines inherit labels
		}
		if finishLoad(); err != nil {
			t.Fatal(err)
		}
		for _, name := range outputs {
			testplanet.Await(t, name+" has all messages", func() bool { return len(numbersIn(t, f, name)) >= published })
		}
		same(t, s.fabrics...)
		if len(labelledStacks(t)) == 0 {
			t.Fatal("no goroutine of the owner has the label")
		}
		owner.Demote()
		var leaked []string
		defer func() {
			for _, stack := range leaked {
				t.Log(stack)
			}
		}()
		testplanet.Await(t, "the goroutines of all owners have ended", func() bool {
			leaked = labelledStacks(t)
			return len(leaked) == 0
		})
		for _, name := range outputs {
			numbers, seen := numbersIn(t, f, name), map[int64]bool{}
			for _, n := range numbers {
				seen[n] = true
			}
			if len(numbers) != published || len(seen) != published {
				t.Errorf("%s has %d messages, %d of them distinct, want %d", name, len(numbers), len(seen), published)
			}
		}
	})
}
