package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/selvedge-db/selvedge/bench/world"
)

// statements take the product as $1. Each is a transaction of its own, so it needs one round trip.
type statements struct{ browse, like, buy string }

const insertLine = "INSERT INTO carts VALUES ($1, $2, $3)"

func primaryStatements() statements {
	return statements{
		browse: "SELECT description, likes, stock FROM products WHERE id = $1",
		like:   "UPDATE products SET likes = likes + 1 WHERE id = $1",
		buy:    "UPDATE products SET stock = stock - 1 WHERE id = $1 AND stock > 0",
	}
}

// tallyStatements let each city write only its own row of a product. Logical replication copies whole rows, so updates of a
// shared row would overwrite each other.
func tallyStatements(city int) statements {
	return statements{
		browse: "SELECT description, sum(likes), stock - sum(sold) FROM products JOIN tallies ON product = id WHERE id = $1 GROUP BY id",
		like:   fmt.Sprintf("UPDATE tallies SET likes = likes + 1 WHERE product = $1 AND city = %d", city),
		buy: fmt.Sprintf("UPDATE tallies SET sold = sold + 1 WHERE product = $1 AND city = %d AND sold < "+
			"(SELECT stock FROM products WHERE id = $1) - (SELECT sum(sold) FROM tallies WHERE product = $1 AND city <> %[1]d)", city),
	}
}

// postgresShop has a pool for reads and one for writes, so that stalled writes do not hold up reads.
type postgresShop struct {
	reads, writes *pgxpool.Pool
	statements
}

func openPostgresShop(l *lab, reads, writes string, st statements) (s postgresShop, err error) {
	s.statements = st
	if s.reads, err = openPool(l, reads, 8, st.browse); err == nil {
		s.writes, err = openPool(l, writes, world.Callers, st.like, st.buy, insertLine)
	}
	return s, err
}

// openPool avoids two round trips that pgx would otherwise add to some requests: to prepare, and to ping an idle connection.
func openPool(l *lab, address string, size int32, prepared ...string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(postgresURL(address))
	if err != nil {
		return nil, err
	}
	config.MinConns, config.MaxConns = min(size, openConnections), size
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		for _, statement := range prepared {
			if _, err := c.Prepare(ctx, statement, statement); err != nil {
				return err
			}
		}
		return nil
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err == nil {
		l.closers = append(l.closers, pool.Close)
	}
	return pool, err
}

func (s postgresShop) Browse(ctx context.Context, product int) (p world.Product, err error) {
	err = s.reads.QueryRow(ctx, s.browse, product).Scan(&p.Description, &p.Likes, &p.Stock)
	return p, err
}

func (s postgresShop) Like(ctx context.Context, product int) error {
	_, err := s.writes.Exec(ctx, s.like, product)
	return err
}

func (s postgresShop) Buy(ctx context.Context, product int) (bool, error) {
	result, err := s.writes.Exec(ctx, s.buy, product)
	return result.RowsAffected() == 1, err
}

func (s postgresShop) AddToCart(ctx context.Context, line world.Line) error {
	_, err := s.writes.Exec(ctx, insertLine, line.Key, line.Product, line.Note)
	return err
}

func (s postgresShop) HasLine(ctx context.Context, key string) (has bool, err error) {
	err = s.reads.QueryRow(ctx, "SELECT EXISTS (SELECT FROM carts WHERE key = $1)", key).Scan(&has)
	return has, err
}

func (s postgresShop) CountLines(ctx context.Context) (n int, err error) {
	err = s.reads.QueryRow(ctx, "SELECT count(*) FROM carts").Scan(&n)
	return n, err
}
