package http_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

func TestMessageIDsDifferBetweenShards(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		w.good(200, "PUT", clicksStream+"/subscriptions/all", "{}")
		published := field(t, w.good(202, "POST", clicksStream+"/messages", `[{"key":"a","value":1},{"key":"b","value":1},{"key":"c","value":1},{"key":"d","value":1}]`), "result")
		seen := map[string]bool{}
		for _, id := range published.Items() {
			seen[id.Str()] = true
		}
		count := 0
		check := func(reply value.Value) (ids []value.Value) {
			for _, m := range field(t, reply, "result").Items() {
				if ids, count = append(ids, field(t, m, "id")), count+1; !seen[field(t, m, "id").Str()] {
					t.Errorf("%s is not among %s", m, published)
				}
			}
			return ids
		}
		check(w.good(200, "GET", clicksStream+"/messages", ""))
		for range 2 {
			pulled := w.good(200, "POST", clicksStream+"/subscriptions/all/pull?limit=9", "")
			w.good(200, "POST", clicksStream+"/subscriptions/all/ack", fmt.Sprintf(`{"lease":%s,"ids":%s}`, field(t, pulled, "lease"), value.Array(check(pulled)...)))
		}
		w.use(w.member)
		for _, shard := range []string{"s1of2", "s2of2"} {
			ids := check(w.good(200, "GET", clicksStream+"/messages", "", region.Header, shard))
			wantMessageValues(t, w.good(200, "GET", clicksStream+"/messages?after="+ids[len(ids)-1].Str(), "", region.Header, shard), "")
			other := map[string]string{"s1of2": "s2of2", "s2of2": "s1of2"}[shard]
			if r := w.call("GET", clicksStream+"/messages?after="+ids[0].Str(), "", region.Header, other); r.status != 400 {
				t.Errorf("an id of %s is a position in %s: %d", shard, other, r.status)
			}
		}
		if len(seen) != 4 || count != 12 {
			t.Errorf("%d messages were read, after %s", count, published)
		}
	})
}

func TestLocationsKeepTheirOwnDeadLetters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSubscribeWorld(t)
		for i, s := range []*Server{w.member, w.outsider} {
			w.use(s)
			w.good(200, "PUT", clicksStream+"/subscriptions/work", `{"attempts":1}`)
			w.good(202, "POST", clicksStream+"/messages", fmt.Sprintf(`[{"key":"a","value":%d}]`, i))
			pulled := w.good(200, "POST", clicksStream+"/subscriptions/work/pull", "")
			id := field(t, field(t, pulled, "result").Items()[0], "id")
			w.good(200, "POST", clicksStream+"/subscriptions/work/ack", fmt.Sprintf(`{"lease":%s,"failed":[%s]}`, field(t, pulled, "lease"), id))
			w.good(200, "GET", clicksStream+"-work-DLQ/messages?wait=60", "")
		}
		for i, s := range []*Server{w.member, w.outsider} {
			w.use(s)
			dead := w.good(200, "GET", clicksStream+"-work-DLQ/messages?wait=60", "")
			if wantMessageValues(t, dead, fmt.Sprint(i)); !strings.Contains(dead.String(), `"REAL_SUBSCRIPTION":"work"`) {
				t.Errorf("the dead letters are %s", dead)
			}
			shard, _ := (&region.Placement{ShardBy: region.KeyField, Shards: 2}).RegionOfValue(value.String("a"))
			if counted := w.good(200, "GET", base+"/collection/clicks-work-DLQ/count", "", region.Header, shard); field(t, counted, "count").String() != "1" {
				t.Errorf("one dead letter is counted as %s", counted)
			}
			for _, counted := range []fmt.Stringer{
				w.good(200, "PUT", clicksStream+"-work-DLQ/subscriptions/again", `{"after":"earliest"}`),
				w.good(200, "POST", clicksStream+"-work-DLQ/subscriptions/again/seek", `{"after":"earliest"}`),
			} {
				if text := counted.String(); !strings.Contains(text, `"backlog":1,`) {
					t.Errorf("one dead letter is counted as %s", text)
				}
			}
			wantMessageValues(t, w.good(200, "POST", clicksStream+"-work-DLQ/subscriptions/again/pull?limit=9&wait=60", ""), fmt.Sprint(i))
		}
	})
}

// A shard that does not answer must not hold up a waiting pull when a message arrives in another.
func TestPullGoesOnWithoutASilentShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSubscribeWorld(t)
		w.use(w.outsider)
		w.good(200, "PUT", ordersStream+"/subscriptions/all", `{"type":"shared"}`)
		var calls atomic.Int32
		w.intercept("subscription/1", func(ctx context.Context, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			if in.Region != "us" {
				return serve(ctx, in)
			}
			if calls.Add(1) == 2 { // the pull has found nothing elsewhere
				time.AfterFunc(time.Second, func() { w.sendUnchecked("POST", ordersStream+"/messages", `[{"key":"eu:a","value":1}]`) })
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		wantMessageValues(t, w.good(200, "POST", ordersStream+"/subscriptions/all/pull?wait=30", "", "Selvedge-Deadline", "30s"), "1")
	})
}
