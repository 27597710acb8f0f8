package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/selvedge-db/selvedge/client"
)

const (
	wantedRecall = 0.95
	maxEffort    = 1000 // the limit of hnsw.ef_search
	timedQueries = 10000
)

// vectorStore has the table or collection "items", which vectors.sh creates and indexes.
type vectorStore interface {
	loadVectors(ctx context.Context, first int, vectors [][]float32) error
	// searcher returns a search with this nProbe or ef_search.
	searcher(ctx context.Context, effort int) (nearestFunc, error)
}

type nearestFunc func(query []float32) (keys []string, err error)

func vectorWorkload(ctx context.Context, o *options, db vectorStore, workload string) (metrics, error) {
	model := newEmbeddings(o.dimension)
	if workload == "vectors-search" {
		return searchVectors(ctx, o, db, model)
	}
	const batch = 200
	for first := 0; first < int(o.records); first += batch {
		if err := db.loadVectors(ctx, first, model.vectors(first, min(batch, int(o.records)-first))); err != nil {
			return nil, err
		}
	}
	return metrics{"records": float64(o.records)}, nil
}

// searchVectors measures the rate of searches at the least effort that reaches the wanted recall.
func searchVectors(ctx context.Context, o *options, db vectorStore, model *embeddings) (metrics, error) {
	queries := model.vectors(int(o.records), timedQueries)
	exact, err := model.exactNeighbours(o.neighbours, int(o.records), queries[:recallQueries])
	if err != nil {
		return nil, err
	}
	for effort := 2; effort <= maxEffort; effort += 1 + effort/12 { // an nProbe of 1 means automatic
		nearest, err := db.searcher(ctx, effort)
		if err != nil {
			return nil, err
		}
		recall, err := measureRecall(nearest, queries, exact)
		if err != nil {
			return nil, err
		}
		if recall < wantedRecall {
			continue
		}
		result, err := closedLoop(o, func() error {
			keys, err := nearest(queries[rand.IntN(len(queries))])
			if err == nil && len(keys) != topHits {
				return fmt.Errorf("a search returned %d rows", len(keys))
			}
			return err
		})
		if err == nil {
			result["recall_percent"], result["effort"] = 100*recall, float64(effort)
		}
		return result, err
	}
	return nil, fmt.Errorf("recall stays below %v up to an effort of %d", wantedRecall, maxEffort)
}

func measureRecall(nearest nearestFunc, queries [][]float32, exact [][]neighbour) (float64, error) {
	found := 0
	for i, wanted := range exact {
		keys, err := nearest(queries[i])
		if err != nil {
			return 0, err
		}
		for _, n := range wanted {
			if slices.Contains(keys, n.Key) {
				found++
			}
		}
	}
	return float64(found) / float64(topHits*len(exact)), nil
}

func (s selvedge) loadVectors(ctx context.Context, first int, vectors [][]float32) error {
	documents := make([]map[string]any, len(vectors))
	for i, v := range vectors {
		documents[i] = map[string]any{"_key": vectorKey(first + i), "v": v}
	}
	items, err := s.client.InsertMany(ctx, "items", documents, client.WriteOptions{})
	for _, item := range items {
		if item.Err != nil {
			return item.Err
		}
	}
	return err
}

func (s selvedge) searcher(ctx context.Context, effort int) (nearestFunc, error) {
	text := fmt.Sprintf("FOR d IN items SORT APPROX_NEAR_COSINE(d.v, @q, {nProbe: %d}) DESC LIMIT %d RETURN d._key", effort, topHits)
	return func(query []float32) (keys []string, err error) {
		err = s.client.QueryAll(ctx, client.Query{Text: text, Bind: map[string]any{"q": query}}, &keys)
		return keys, err
	}, nil
}

// Vectors go to PostgreSQL as real[], which pgx sends in binary.
func (p postgres) loadVectors(ctx context.Context, first int, vectors [][]float32) error {
	var batch pgx.Batch
	for i, v := range vectors {
		batch.Queue("INSERT INTO items VALUES ($1, $2::real[]::vector)", vectorKey(first+i), v)
	}
	return p.pool.SendBatch(ctx, &batch).Close()
}

func (p postgres) searcher(ctx context.Context, effort int) (nearestFunc, error) {
	_, err := p.pool.Exec(ctx, "ALTER ROLE CURRENT_USER SET hnsw.ef_search = "+strconv.Itoa(effort))
	p.pool.Reset() // the setting applies to new connections
	// The vectors have length 1, for which the inner product ranks as the cosine does and costs pgvector less.
	text := "SELECT key FROM items ORDER BY v <#> $1::real[]::vector LIMIT " + strconv.Itoa(topHits)
	return func(query []float32) ([]string, error) {
		rows, _ := p.pool.Query(ctx, text, query) // CollectRows returns the error
		return pgx.CollectRows(rows, pgx.RowTo[string])
	}, err
}
