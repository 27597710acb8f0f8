package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
)

// placeFinder queries the test documents (named "Place N") that queries.sh loads, and returns one as JSON text.
type placeFinder interface {
	byKey(ctx context.Context, key string) ([]byte, error)
	byName(ctx context.Context, name string) ([]byte, error)
}

// lookups finds uniformly random documents, and checks that each caller gets the one that it asked for.
func lookups(ctx context.Context, o *options, db placeFinder, workload string) (metrics, error) {
	if workload != "point" && workload != "indexed" {
		return nil, fmt.Errorf("unknown workload %q: want point or indexed", workload)
	}
	return closedLoop(o, func() (err error) {
		n := rand.Int64N(o.records)
		name := fmt.Sprintf("Place %09d", n)
		var document []byte
		if workload == "point" {
			document, err = db.byKey(ctx, "k"+strconv.FormatInt(n, 10))
		} else {
			document, err = db.byName(ctx, name)
		}
		if err == nil && !bytes.Contains(document, []byte(name)) {
			return fmt.Errorf("the lookup of %s returned %q", name, document)
		}
		return err
	})
}
