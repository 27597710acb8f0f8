package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/selvedge-db/selvedge/bench/world"
)

// erlangFlags are those of the release, without a node name, which would start the daemon epmd. There is one scheduler, which
// does not spin, because it shares two cores with four other servers.
const erlangFlags = `-kernel error_logger silent
-sasl sasl_error_logger false
+S 1 +SDio 16
+Bd -noinput
+sbwt none +sbwtdcpu none +sbwtdio none
`

// couchConfig takes the data folder and the port. The default log level writes a line for each request.
// With the default connection_timeout of 30 s, the replications did not catch up within a minute after the cut.
// One worker for each replication makes larger batches, which leaves more processor time for the clients.
const couchConfig = `[couchdb]
single_node = true
database_dir = %[1]s
view_index_dir = %[1]s
[cluster]
q = 1
n = 1
[chttpd]
bind_address = 127.0.0.1
port = %[2]s
[admins]
bench = bench
[log]
level = warning
[replicator]
startup_jitter = 100
worker_processes = 1
connection_timeout = 120000
socket_options = [{keepalive, true}, {nodelay, true}]
`

// startCouchDB starts a server in each city that pulls from all others.
func startCouchDB(ctx context.Context, l *lab) (s started, err error) {
	addresses, err := l.addresses()
	if err != nil {
		return s, err
	}
	shops := make([]couchShop, world.Cities)
	for city, address := range addresses {
		transport := &http.Transport{MaxIdleConnsPerHost: world.Callers}
		l.closers = append(l.closers, transport.CloseIdleConnections)
		shops[city] = couchShop{&http.Client{Transport: transport}, couchURL(address), city}
		s.shops = append(s.shops, shops[city])
	}
	if err := world.Each(world.Cities, func(city int) error { return serveCouchDB(ctx, l, shops[city], addresses[city]) }); err != nil {
		return s, err
	}
	if err := world.Each(world.Cities*world.Cities, func(pair int) error {
		city, source := pair/world.Cities, pair%world.Cities
		if city == source {
			return nil
		}
		route, err := l.network.Route(city, source, addresses[source])
		if err != nil {
			return err
		}
		job := map[string]any{"source": couchURL(route) + "/shop", "target": shops[city].url + "/shop", "continuous": true}
		return shops[city].call(ctx, "POST", "/_replicate", job, nil)
	}); err != nil {
		return s, err
	}
	var welcome struct{ Version string }
	err = shops[world.Home].call(ctx, "GET", "/", nil, &welcome)
	s.settings = welcome.Version + "; a sync before each answer, one shard, one scheduler; 20 continuous pull replications with one worker, `nodelay` and a timeout of 120 s"
	return s, err
}

func couchURL(address string) string { return "http://bench:bench@" + address }

// serveCouchDB starts one server and loads the catalogue. Equal documents get equal revisions, so the cities have no conflicts.
func serveCouchDB(ctx context.Context, l *lab, shop couchShop, address string) error {
	for suffix, text := range map[string]string{".args": erlangFlags, ".ini": fmt.Sprintf(couchConfig, l.path(shop.city, ""), portOf(address))} {
		if err := os.WriteFile(l.path(shop.city, suffix), []byte(text), 0o600); err != nil {
			return err
		}
	}
	command := exec.Command(filepath.Join(l.couch, "bin/couchdb"))
	command.Env = append(os.Environ(), "COUCHDB_ARGS_FILE="+l.path(shop.city, ".args"),
		"COUCHDB_INI_FILES="+filepath.Join(l.couch, "etc/default.ini")+" "+l.path(shop.city, ".ini"))
	if err := l.start(shop.city, command, syscall.SIGKILL); err != nil {
		return err
	}
	if err := await(ctx, "CouchDB", func() (bool, error) { return true, shop.call(ctx, "GET", "/_replicator", nil, nil) }); err != nil {
		return err
	}
	if err := shop.call(ctx, "PUT", "/shop", nil, nil); err != nil {
		return err
	}
	var documents []couchDocument
	for i, p := range l.lengths.Catalogue() {
		documents = append(documents, couchDocument{ID: productKey(i), Description: p.Description, Stock: p.Stock})
		for city := range world.Cities {
			documents = append(documents, couchDocument{ID: tallyKey(i, city)})
		}
	}
	return shop.call(ctx, "POST", "/shop/_bulk_docs", map[string]any{"docs": documents}, nil)
}
