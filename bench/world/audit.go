package world

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ledger is what the customers were told. A failed write may still have taken effect, so it is neither owed nor a surplus.
type ledger struct {
	likes, doubtfulLikes, sold [Products]int
	lines                      int
}

func (l *ledger) add(all requests) {
	for _, r := range all {
		switch {
		case r.action == like && r.err != nil:
			l.doubtfulLikes[r.product]++
		case r.err != nil:
		case r.action == like:
			l.likes[r.product]++
		case r.action == addToCart:
			l.lines++
		case r.sold:
			l.sold[r.product]++
		}
	}
}

// sales compares the acknowledged sales of each product with its first stock. The stored stock is no evidence: a lost update hides a sale.
func (l *ledger) sales(catalogue []Product) (oversold, unsold int) {
	for i, p := range catalogue {
		oversold += max(0, l.sold[i]-p.Stock)
		unsold += max(0, p.Stock-l.sold[i])
	}
	return oversold, unsold
}

// contents are what one city has stored.
type contents struct {
	likes, stock [Products]int
	lines        int
}

// findings compare the cities with the ledger. Each product is judged by the city that is furthest off.
type findings struct {
	lostLikes, surplusLikes, lostLines int
	converged                          bool
}

func (l *ledger) compare(cities []contents) findings {
	f := findings{converged: true}
	for _, c := range cities {
		f.converged = f.converged && c == cities[0]
		f.lostLines = max(f.lostLines, l.lines-c.lines)
	}
	for i, likes := range l.likes {
		lost, surplus := 0, 0
		for _, c := range cities {
			lost, surplus = max(lost, likes-c.likes[i]), max(surplus, c.likes[i]-likes-l.doubtfulLikes[i])
		}
		f.lostLikes, f.surplusLikes = f.lostLikes+lost, f.surplusLikes+surplus
	}
	return f
}

func readContents(ctx context.Context, shop Shop) (c contents, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for i := range Products {
		p, err := shop.Browse(ctx, i)
		if err != nil {
			return c, err
		}
		c.likes[i], c.stock[i] = p.Likes, p.Stock
	}
	c.lines, err = shop.CountLines(ctx)
	return c, err
}

// audit reads all cities until they agree and lack nothing, or until the limit. Agreement alone does not end it, because a
// system may restore writes later. It returns the last findings, and how long it took until they first appeared.
func (l *ledger) audit(ctx context.Context, shops []Shop, limit time.Duration) (f findings, after time.Duration, err error) {
	for began := time.Now(); ; {
		cities := make([]contents, len(shops))
		err = Each(len(shops), func(city int) (err error) {
			cities[city], err = readContents(ctx, shops[city])
			return err
		})
		if now := l.compare(cities); err == nil && now != f {
			f, after = now, time.Since(began)
		}
		complete := err == nil && f.converged && f.lostLikes == 0 && f.lostLines == 0
		if complete || time.Since(began) > limit || !sleep(ctx, 250*time.Millisecond) {
			return f, after, errors.Join(err, ctx.Err())
		}
	}
}

// Each calls do with 0 to n-1 at once, and returns the first error in that order.
func Each(n int, do func(int) error) error {
	failures := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { failures[i] = do(i) })
	}
	running.Wait()
	for _, err := range failures {
		if err != nil {
			return err
		}
	}
	return nil
}
