package http_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// delayMembers makes the clients use the outsider, whose calls take some time.
func (w *regionWorld) delayMembers(delay time.Duration) {
	w.use(w.outsider)
	w.interceptAll(func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
		select {
		case <-time.After(delay):
			return serve(ctx, in)
		case <-ctx.Done():
			time.Sleep(10 * time.Millisecond) // the caller's deadline ends at the same instant, and no real reply travels in no time
			return nil, api.Fail(api.RegionUnreachable, "no member of region %s answers", in.Region)
		}
	})
}

func TestSplitScansOutlastTheDefaultDeadline(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newListWorld(t)
		usual, _ := w.server.Service().Timeout("")
		w.delayMembers(usual + 5*time.Second)
		w.expectReply(`"code":200`, "GET /kv/c/groups")
		w.expectReply("region-unreachable", "PUT /collection/d/truncate", deadlineHeader, "1s")
		w.expectReply(`"code":200`, "PUT /collection/d/truncate")
		w.delayMembers(w.server.Service().Limits().DeadlineMax + 10*time.Second)
		w.expectReply("region-unreachable", "PUT /collection/d/truncate")
	})
}

// Clients repeat a read after 503, and would wait for the whole deadline each time.
func TestShortListingOfASilentRegionTimesOut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newListWorld(t)
		w.delayMembers(time.Hour)
		if a := w.sendAsRoot("GET", base+"/kv/c/keys", "", deadlineHeader, "1s"); a.status != 504 || !strings.Contains(a.body, `"region":"eu"`) {
			t.Error(a.body)
		}
	})
}

func TestPointsAreListedInOnePage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newListWorld(t)
		times := make([]string, 10_000)
		for i := range times {
			times[i] = fmt.Sprint(i + 10)
		}
		w.good(202, "POST", base+"/timeseries/p", fmt.Sprintf(`{"site":"eu","at":[%s],"v":[%[1]s]}`, strings.Join(times, ",")))
		session := w.server.Backend().Dispatcher.NewSession("127.0.0.1")
		defer session.Close()
		session.Authorization = "apikey " + rootKey
		list := command.List{Collection: "p", Range: command.Range{Limit: -1}}
		if _, err := dispatch.Run(t.Context(), session, list); err == nil || api.AsError(err).Code != api.ResourceLimit {
			t.Errorf("more than a page: %v", err)
		}
		list.Offset = 3
		if page, err := dispatch.Run(t.Context(), session, list); err != nil || page.More || len(page.Rows) != len(times) {
			t.Errorf("exactly a page: %d rows, more %v, %v", len(page.Rows), page.More, err)
		}
	})
}

func TestRefusalOfAWholeRegionIsNotBisected(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		var calls atomic.Int32
		w.intercept("command", func(ctx context.Context, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			if calls.Add(1) == 1 {
				return serve(ctx, in)
			}
			return nil, api.Fail(api.CollectionNotFound, "orders")
		})
		d := w.connect(5, w.writerLogin())
		d.inOneBatch(func() {
			for id := range uint16(4) {
				d.publish(id+2, 1, "orders/eu:a")
			}
		})
		d.expect("1 2:87 3:87 4:87 5:87")
		if n := calls.Load(); n != 2 {
			t.Errorf("two batches take %d calls", n)
		}
	})
}

func TestKeylessMessagesShareAShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(202, "POST", ordersStream, `{"placement":{"shardBy":"_key","shards":2}}`)
		w.good(202, "POST", ordersStream+"/publish", "1")
		for _, padding := range []string{"", strings.Repeat(" ", MaxShortBodyBytes)} { // as a command, and opaque
			w.good(202, "POST", base+"/batch/atomic", `{"operations":[{"op":"publish","stream":"orders","value":1}]}`+padding)
		}
		w.expectReply(`"count":3`, "GET /collection/orders/count", "Selvedge-Region", "s1of2")
	})
}
