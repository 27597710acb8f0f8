package failovertest_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// BenchmarkStrongWrite reports the median time of a strong write at its home, over HTTP. The nearer deputy is 10 ms away and back.
func BenchmarkStrongWrite(b *testing.B) {
	d := testplanet.NewDev(b, "fra,lon,iad", b.TempDir())
	ctx := b.Context()
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	c, err := client.New(client.Config{URL: d.Locations()[0].URL, APIKey: testplanet.Key})
	must(err)
	for far, oneWayMs := range map[string]float64{"lon": 5, "iad": 40} {
		change := client.LinkChange{OneWayMs: &oneWayMs, JitterMs: new(0.0)}
		must(c.SetLink(ctx, "fra", far, change))
		must(c.SetLink(ctx, far, "fra", change))
	}
	must(c.CreateFabric(ctx, "shop"))
	shop := c.InFabric("shop")
	_, err = shop.CreateCollection(ctx, client.CollectionSpec{Name: "seats", Strong: client.HomeDocument})
	must(err)
	for _, after := range []time.Duration{0, time.Minute} {
		_, err = shop.SetFailover(ctx, after)
		for scopes := []client.Failover(nil); err == nil && after > 0 && (scopes == nil || scopes[0].State != "on"); {
			must(env.Sleep(ctx, env.RealClock(), 100*time.Millisecond))
			scopes, err = shop.Failover(ctx)
		}
		must(err)
		for _, writers := range []int{1, 16} {
			b.Run(fmt.Sprintf("failover=%t/writers=%d", after > 0, writers), func(b *testing.B) { measureWrites(b, shop, writers) })
		}
	}
}

func measureWrites(b *testing.B, shop *client.Client, writers int) {
	times := make([][]time.Duration, writers)
	var work sync.WaitGroup
	for i := range writers {
		work.Go(func() {
			seat, err := shop.Insert(b.Context(), "seats", map[string]int{}, client.WriteOptions{})
			for n := 0; n < b.N && err == nil; n++ {
				began := time.Now()
				_, err = shop.Update(b.Context(), "seats", seat.Key, map[string]int{"n": n}, client.WriteOptions{})
				times[i] = append(times[i], time.Since(began))
			}
			if err != nil {
				b.Error(err)
			}
		})
	}
	if work.Wait(); !b.Failed() {
		all := slices.Sorted(slices.Values(slices.Concat(times...)))
		b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
	}
}
