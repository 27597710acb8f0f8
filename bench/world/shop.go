package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// The size of the shop and of its load.
const (
	Products = 100
	// Callers write at once in each city while the write rate is measured. A pool must allow as many connections.
	Callers = 128

	onSale      = 10 // the first products
	cityRate    = 20 // requests per second. With more, five servers of CouchDB time out on two cores
	salePercent = 15
	// timeout ends a request of the open loop, which then counts as failed.
	timeout = 3 * time.Second
)

// Shop is the application in one city. It reads from that city's server, and a write returns once it is on disk.
type Shop interface {
	Browse(ctx context.Context, product int) (Product, error)
	Like(ctx context.Context, product int) error
	// Buy takes one item from the stock. It returns false without an error if the product is sold out.
	Buy(ctx context.Context, product int) (bool, error)
	AddToCart(ctx context.Context, line Line) error
	HasLine(ctx context.Context, key string) (bool, error)
	CountLines(ctx context.Context) (int, error)
}

// Product is what a customer sees.
type Product struct {
	Description string `json:"description"`
	Likes       int    `json:"likes"`
	Stock       int    `json:"stock"`
}

// Line is one entry of a cart. Each has a new key.
type Line struct {
	Key     string `json:"-" bson:"_id"`
	Product int    `json:"product"`
	Note    string `json:"note"`
}

// Lengths are the durations of the phases of a run.
type Lengths struct {
	Warmup, Steady, Flood, Cut time.Duration
	// Settle limits each wait for replication.
	Settle time.Duration
}

// Catalogue returns the products before a run. The stock lasts until a third of the cut has passed, so that both sides compete for the rest.
func (l Lengths) Catalogue() []Product {
	demand := (l.Warmup + l.Steady + l.Cut/3).Seconds() * Cities * cityRate * salePercent / 100
	random := rand.New(rand.NewPCG(1, 1))
	products := make([]Product, Products)
	for i := range products {
		products[i].Description = letters(random, 560)
		if i < onSale {
			products[i].Stock = int(demand / onSale)
		}
	}
	return products
}

func newLine(random *rand.Rand) Line {
	return Line{Key: fmt.Sprintf("c%016x", random.Uint64()), Product: random.IntN(Products), Note: letters(random, 100)}
}

// letters returns random text, because a repeated one would favour the systems that compress.
func letters(random *rand.Rand, size int) string {
	text := make([]byte, size)
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	return string(text)
}
