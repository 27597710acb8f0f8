package world

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

type action int

const (
	browse action = iota
	like
	addToCart
	buy
)

// request is one call of the open loop, with its outcome.
type request struct {
	city, product int
	action        action
	line          Line
	latency       time.Duration // from the planned start
	sold          bool
	err           error
}

func newRequest(random *rand.Rand, city int) request {
	r := request{city: city, product: random.IntN(Products)}
	switch percent := random.IntN(100); {
	case percent < salePercent:
		r.action, r.product = buy, r.product%onSale
	case percent < 30:
		r.action, r.line = addToCart, newLine(random)
	case percent < 50:
		r.action = like
	}
	return r
}

func (r *request) send(ctx context.Context, shop Shop, planned time.Time) {
	ctx, cancel := context.WithDeadline(ctx, planned.Add(timeout))
	defer cancel()
	switch r.action {
	case browse:
		_, r.err = shop.Browse(ctx, r.product)
	case like:
		r.err = shop.Like(ctx, r.product)
	case addToCart:
		r.err = shop.AddToCart(ctx, r.line)
	case buy:
		r.sold, r.err = shop.Buy(ctx, r.product)
	}
	r.latency = time.Since(planned)
}

// requests are the calls of one phase.
type requests []request

// openLoop sends the shop's requests at a fixed rate, however long earlier ones take. A seed gives each system the same ones.
func openLoop(ctx context.Context, shops []Shop, length time.Duration, seed uint64) requests {
	const interval = time.Second / (Cities * cityRate)
	random := rand.New(rand.NewPCG(seed, 0))
	all := make(requests, length/interval)
	var running sync.WaitGroup
	began := time.Now()
	for i := range all {
		all[i] = newRequest(random, i%Cities)
		planned := began.Add(time.Duration(i) * interval)
		if !sleep(ctx, time.Until(planned)) {
			break
		}
		running.Go(func() { all[i].send(ctx, shops[all[i].city], planned) })
	}
	running.Wait()
	return all
}

func (all requests) where(keep func(request) bool) requests {
	return slices.DeleteFunc(slices.Clone(all), func(r request) bool { return !keep(r) })
}

// byKind groups requests under the names that the figures have.
func (all requests) byKind() map[string]requests {
	kinds := map[string]requests{}
	for _, r := range all {
		kind := [...]string{browse: "read", like: "write", addToCart: "write", buy: "sale"}[r.action]
		kinds[kind] = append(kinds[kind], r)
	}
	return kinds
}

func (all requests) failed() requests { return all.where(func(r request) bool { return r.err != nil }) }

// latencies counts a failed request as a timeout, so that a quick refusal does not improve a percentile.
func (all requests) latencies() []time.Duration {
	list := make([]time.Duration, len(all))
	for i, r := range all {
		if list[i] = r.latency; r.err != nil {
			list[i] = max(r.latency, timeout)
		}
	}
	return list
}

// percentile returns milliseconds, by the nearest rank. The list must not be empty.
func percentile(list []time.Duration, percent float64) float64 {
	rank := int(math.Ceil(percent * float64(len(list)) / 100))
	return slices.Sorted(slices.Values(list))[rank-1].Seconds() * 1000
}
