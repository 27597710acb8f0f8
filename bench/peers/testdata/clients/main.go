// Command clients loads Selvedge, PostgreSQL or MongoDB through its Go client, from concurrent callers in a closed loop, and prints the
// metrics as a line of JSON. It is a separate module, so that the product does not depend on the other drivers.
//
// usage: clients -url URL [flags] point|indexed|ycsb-load|ycsb-a|ycsb-b|ycsb-e|ycsb-count|vectors-load|vectors-search|text
//
// The scheme of the URL selects the database: http, postgres or mongodb. SELVEDGE_API_KEY holds the key for Selvedge.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

type options struct {
	url, profile     string
	duration, warmup time.Duration
	callers          int
	records          int64
	dimension        int
	neighbours       string
	statement        string
	serverPID        int
}

type metrics map[string]float64

func main() {
	var o options
	flag.StringVar(&o.url, "url", "", "address of the server")
	flag.StringVar(&o.profile, "cpuprofile", "", "file for a processor profile of the client")
	flag.DurationVar(&o.duration, "duration", 30*time.Second, "measured time")
	flag.DurationVar(&o.warmup, "warmup", 10*time.Second, "time before it")
	flag.IntVar(&o.callers, "callers", 64, "concurrent callers")
	flag.Int64Var(&o.records, "records", 1_000_000, "records of the initial load")
	flag.IntVar(&o.serverPID, "server-pid", 0, "process of the server, for its processor time")
	flag.IntVar(&o.dimension, "dimension", 128, "dimension of the vectors")
	flag.StringVar(&o.neighbours, "neighbours", "neighbours.json", "file that keeps the exact neighbours of these vectors between runs")
	flag.StringVar(&o.statement, "statement", "", "query of the workload text")
	flag.Parse()
	workload := flag.Arg(0)
	system, _, _ := strings.Cut(o.url, "://")
	if system == "http" {
		system = "selvedge"
	}
	result, err := run(context.Background(), &o, system, workload)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(map[string]any{"name": system + "-go-" + workload, "figures": result})
	}
	if err != nil {
		log.Fatalf("%s at %s: %v", workload, system, err)
	}
}

func run(ctx context.Context, o *options, system, workload string) (metrics, error) {
	step, isYCSB := strings.CutPrefix(workload, "ycsb-")
	isVectors := workload == "vectors-load" || workload == "vectors-search"
	switch {
	case system == "selvedge":
		db, err := openSelvedge(o.url)
		if err != nil {
			return nil, err
		}
		if workload == "text" {
			return searchTexts(ctx, o, db)
		}
		if isVectors {
			return vectorWorkload(ctx, o, db, workload)
		}
		if isYCSB {
			return ycsb(ctx, o, db, step)
		}
		return lookups(ctx, o, db, workload)
	case system == "postgres" && !isYCSB:
		db, err := openPostgres(ctx, o.url, o.callers)
		if err != nil {
			return nil, err
		}
		defer db.pool.Close()
		if workload == "text" {
			return searchTexts(ctx, o, db)
		}
		if isVectors {
			return vectorWorkload(ctx, o, db, workload)
		}
		return lookups(ctx, o, db, workload)
	case system == "mongodb" && isYCSB:
		db, err := openMongoDB(o.url)
		if err != nil {
			return nil, err
		}
		return ycsb(ctx, o, db, step)
	}
	return nil, fmt.Errorf("-url %q: want http://, postgres:// for lookups, or mongodb:// for YCSB", o.url)
}
