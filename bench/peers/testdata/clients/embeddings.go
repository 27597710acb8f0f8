package main

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
)

const (
	topHits       = 10
	recallQueries = 200

	latentDimension = 48
	topicCount      = 1000
	embeddingNoise  = 0.2 // relative to the signal
)

// embeddings makes synthetic vectors that resemble those of a model: overlapping topics in a space of few dimensions with falling
// variance, projected to the full dimension, with noise, and scaled to length 1.
type embeddings struct{ topics, projection [][]float32 }

func newEmbeddings(dimension int) *embeddings {
	random := rand.New(rand.NewPCG(0, 0))
	rows := make([][]float32, topicCount+dimension)
	for i := range rows {
		for range latentDimension {
			rows[i] = append(rows[i], float32(random.NormFloat64()))
		}
	}
	return &embeddings{topics: rows[:topicCount], projection: rows[topicCount:]}
}

func vectorKey(number int) string { return fmt.Sprintf("%08d", number) }

// vectors returns count vectors, each of which depends on its number alone.
func (e *embeddings) vectors(first, count int) [][]float32 {
	all := make([][]float32, count)
	for n := range all {
		random := rand.New(rand.NewPCG(1, uint64(first+n)))
		latent := slices.Clone(e.topics[random.IntN(topicCount)])
		for i := range latent {
			latent[i] = (latent[i] + float32(random.NormFloat64())) / float32(math.Sqrt(float64(i+4)))
		}
		normalize(latent)
		all[n] = make([]float32, len(e.projection))
		for i, row := range e.projection {
			all[n][i] = dot(row, latent) + embeddingNoise*float32(random.NormFloat64())
		}
		normalize(all[n])
	}
	return all
}

type neighbour struct {
	Key   string
	Score float32
}

// exactNeighbours compares each query with every vector, unless an earlier run has left the result in the file.
func (e *embeddings) exactNeighbours(file string, records int, queries [][]float32) ([][]neighbour, error) {
	exact := make([][]neighbour, len(queries))
	if text, err := os.ReadFile(file); err == nil {
		err = json.Unmarshal(text, &exact)
		return exact, err
	}
	for n := range records {
		v := e.vectors(n, 1)[0]
		for i, best := range exact {
			score, at := dot(v, queries[i]), len(best)
			for at > 0 && best[at-1].Score < score {
				at--
			}
			if at < topHits {
				exact[i] = slices.Insert(best, at, neighbour{vectorKey(n), score})[:min(topHits, len(best)+1)]
			}
		}
	}
	text, err := json.Marshal(exact)
	if err != nil {
		return nil, err
	}
	return exact, os.WriteFile(file, text, 0o600)
}

func dot(a, b []float32) (sum float32) {
	for i, x := range a {
		sum += x * b[i]
	}
	return sum
}

func normalize(v []float32) {
	length := float32(math.Sqrt(float64(dot(v, v))))
	for i := range v {
		v[i] /= length
	}
}
