package api

import "github.com/selvedge-db/selvedge/query/parse"

// SimilarName returns the known name that a misspelt one was probably meant to be, or "" if none is close.
func SimilarName(name string, known []string) string { return parse.Nearest(name, known) }
