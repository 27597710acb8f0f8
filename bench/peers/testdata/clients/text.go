package main

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/selvedge-db/selvedge/client"
)

// textSearcher runs a statement with one parameter, and returns the number of its rows.
type textSearcher interface {
	searchText(ctx context.Context, statement, words string) (int, error)
}

// searchTexts searches for random lines of the standard input.
func searchTexts(ctx context.Context, o *options, db textSearcher) (metrics, error) {
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(string(input)), "\n")
	found := 0
	for _, words := range lines[:min(len(lines), 100)] {
		rows, err := db.searchText(ctx, o.statement, words)
		if found += rows; err != nil {
			return nil, err
		}
	}
	if found == 0 {
		return nil, errors.New("the searches find nothing")
	}
	return closedLoop(o, func() error {
		_, err := db.searchText(ctx, o.statement, lines[rand.IntN(len(lines))])
		return err
	})
}

func (s selvedge) searchText(ctx context.Context, statement, words string) (int, error) {
	var keys []string
	err := s.client.QueryAll(ctx, client.Query{Text: statement, Bind: map[string]any{"q": words}}, &keys)
	return len(keys), err
}

func (p postgres) searchText(ctx context.Context, statement, words string) (int, error) {
	rows, _ := p.pool.Query(ctx, statement, words) // CollectRows returns the error
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int32])
	return len(ids), err
}
