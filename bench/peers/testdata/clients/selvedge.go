package main

import (
	"context"
	"errors"
	"os"

	"github.com/selvedge-db/selvedge/client"
)

// selvedge is one client with the default options, which all callers share.
type selvedge struct{ client *client.Client }

func openSelvedge(url string) (selvedge, error) {
	c, err := client.New(client.Config{URL: url, APIKey: os.Getenv("SELVEDGE_API_KEY")})
	return selvedge{c}, err
}

func (s selvedge) byKey(ctx context.Context, key string) ([]byte, error) {
	return s.firstRow(ctx, "FOR d IN places FILTER d._key == @k RETURN d", key)
}

func (s selvedge) byName(ctx context.Context, name string) ([]byte, error) {
	return s.firstRow(ctx, "FOR d IN places FILTER d.name == @k RETURN d", name)
}

func (s selvedge) firstRow(ctx context.Context, query, k string) ([]byte, error) {
	rows, err := s.client.Query(ctx, client.Query{Text: query, Bind: map[string]any{"k": k}})
	if err != nil {
		return nil, err
	}
	rows.Next(ctx)
	return rows.Raw(), errors.Join(rows.Err(), rows.Close(ctx))
}

func (s selvedge) load(ctx context.Context, records []record) error {
	items, err := s.client.InsertMany(ctx, table, records, client.WriteOptions{})
	for _, item := range items {
		if item.Err != nil {
			return item.Err
		}
	}
	return err
}

func (s selvedge) count(ctx context.Context) (int64, error) { return s.client.Count(ctx, table) }

func (s selvedge) insert(ctx context.Context, r record) error {
	_, err := s.client.Insert(ctx, table, r, client.WriteOptions{})
	return err
}

func (s selvedge) read(ctx context.Context, key string) (r record, err error) {
	_, err = s.client.Get(ctx, table, key, &r)
	return r, err
}

func (s selvedge) update(ctx context.Context, key, field, text string) error {
	_, err := s.client.Update(ctx, table, key, map[string]string{field: text}, client.WriteOptions{})
	return err
}

func (s selvedge) scan(ctx context.Context, from string, limit int) (found []record, err error) {
	const query = "FOR d IN " + table + " FILTER d._key >= @from SORT d._key LIMIT @n RETURN d"
	err = s.client.QueryAll(ctx, client.Query{Text: query, Bind: map[string]any{"from": from, "n": limit}}, &found)
	return found, err
}
