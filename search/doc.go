// Package search defines ranked text search and vector search: indexes, views, queries and scores. It is pure.
//
// Guarantees: the terms of a document depend only on its content and the index definition. A score depends only on those terms,
// the query and the Statistics. Statistics of several collections or shards add up to those of one collection with all the documents.
//
// Storage is in fabric/inverted and fabric/vectors.
package search
