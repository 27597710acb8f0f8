package main

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
)

// postgres has a connection for each caller. pgx prepares each statement once, and then needs one round trip for a query.
type postgres struct{ pool *pgxpool.Pool }

func openPostgres(ctx context.Context, url string, callers int) (postgres, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return postgres{}, err
	}
	config.MaxConns = int32(callers)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	return postgres{pool}, err
}

func (p postgres) byKey(ctx context.Context, key string) (document []byte, err error) {
	err = p.pool.QueryRow(ctx, "SELECT doc FROM docs WHERE key = $1", key).Scan(&document)
	return document, err
}

func (p postgres) byName(ctx context.Context, name string) (document []byte, err error) {
	err = p.pool.QueryRow(ctx, "SELECT doc FROM docs WHERE doc->>'name' = $1", name).Scan(&document)
	return document, err
}
