// Command world starts each named system in five cities, measures it with package bench/world, and prints the results as lines of JSON.
//
// usage: world [FLAG...] SYSTEM...
//
// It needs Linux, and listens and connects only on loopback.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/selvedge-db/selvedge/bench/world"
)

// openConnections is the least size of a pool, so that no request of the steady load waits for a handshake with another city.
const openConnections = 20

type options struct {
	lengths                           world.Lengths
	dir                               string
	port                              int
	selvedge, postgres, mongod, couch string
}

// started is a system that is ready for the workload.
type started struct {
	shops    []world.Shop
	settings string // its version and what was configured
}

type starter func(context.Context, *lab) (started, error)

func starters() map[string]starter {
	return map[string]starter{
		"selvedge":          func(ctx context.Context, l *lab) (started, error) { return startSelvedge(ctx, l, false) },
		"selvedge-failover": func(ctx context.Context, l *lab) (started, error) { return startSelvedge(ctx, l, true) },
		"postgres-primary":  startPostgresPrimary,
		"postgres-logical":  startPostgresLogical,
		"mongodb":           startMongoDB,
		"couchdb":           startCouchDB,
	}
}

func main() {
	var o options
	flag.DurationVar(&o.lengths.Warmup, "warmup", 5*time.Second, "load before the latencies are taken")
	flag.DurationVar(&o.lengths.Steady, "steady", 25*time.Second, "load at a fixed rate")
	flag.DurationVar(&o.lengths.Flood, "flood", 5*time.Second, "writes as fast as possible")
	flag.DurationVar(&o.lengths.Cut, "cut", time.Minute, "the cut")
	flag.DurationVar(&o.lengths.Settle, "settle", time.Minute, "longest wait for replication")
	flag.StringVar(&o.dir, "dir", "/var/tmp", "folder for data, on a disk")
	flag.IntVar(&o.port, "port", 18400, "first port for servers")
	flag.StringVar(&o.selvedge, "selvedge", "", "the program selvedge")
	flag.StringVar(&o.postgres, "postgres", "", "folder of PostgreSQL's programs")
	flag.StringVar(&o.mongod, "mongod", "", "the program mongod")
	flag.StringVar(&o.couch, "couchdb", "", "folder of CouchDB's release")
	flag.Parse()
	log.SetFlags(log.Ltime)
	for _, name := range flag.Args() {
		if starters()[name] == nil {
			log.Fatalf("no system is named %q", name)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	status := 0
	for _, name := range flag.Args() {
		log.SetPrefix(name + " ")
		if err := measure(ctx, o, name); err != nil {
			log.Print("FAILED: ", err)
			status = 1
		}
	}
	stop()
	os.Exit(status)
}

func measure(ctx context.Context, o options, name string) (err error) {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	l, err := newLab(o)
	if err != nil {
		return err
	}
	defer func() { l.close(err != nil && ctx.Err() == nil) }()
	began := time.Now()
	starting, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	system, err := starters()[name](starting, l)
	if err != nil {
		return fmt.Errorf("set-up: %w", err)
	}
	log.Printf("set-up: %.1f s; %s", time.Since(began).Seconds(), system.settings)
	figures, err := world.Measure(ctx, world.System{Shops: system.shops, Network: l.network, ProcessorTime: l.processorTime, Logf: log.Printf}, o.lengths)
	if err != nil {
		return err
	}
	figures["cut_seconds"] = o.lengths.Cut.Seconds()
	out := json.NewEncoder(os.Stdout)
	if err := out.Encode(map[string]any{"name": "machine", "notes": map[string]string{"world-" + name: system.settings}}); err != nil {
		return err
	}
	return out.Encode(map[string]any{"name": "world-" + name, "figures": figures})
}

// await repeats a check during the set-up.
func await(ctx context.Context, what string, check func() (bool, error)) error {
	if err := world.Until(ctx, 100*time.Millisecond, check); err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	return nil
}

func productKey(product int) string { return fmt.Sprintf("p%03d", product) }
