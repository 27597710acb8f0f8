package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/selvedge-db/selvedge/bench/world"
)

const cartsTable = "CREATE TABLE carts (key text PRIMARY KEY, product int NOT NULL, note text NOT NULL)"

// startPostgresPrimary starts a primary at Home, and a streaming replica in each other city.
func startPostgresPrimary(ctx context.Context, l *lab) (s started, err error) {
	addresses, err := l.addresses()
	if err != nil {
		return s, err
	}
	primary := addresses[world.Home]
	// A base backup needs the log from before it has created its slot.
	config := fmt.Sprintf("max_connections = %d\nwal_keep_size = 256MB", world.Cities*world.Callers+60)
	if err := createPostgres(ctx, l, world.Home, primary, config,
		"CREATE TABLE products (id int PRIMARY KEY, description text NOT NULL, stock int NOT NULL, likes int NOT NULL DEFAULT 0)"); err != nil {
		return s, err
	}
	routes := make([]string, world.Cities)
	if err := world.Each(world.Cities, func(city int) (err error) {
		if routes[city], err = l.network.Route(city, world.Home, primary); err != nil || city == world.Home {
			return err
		}
		if err := initPostgres(ctx, l, city, "pg_basebackup", "-d", postgresURL(routes[city]), "--checkpoint=fast", "--no-sync",
			"--write-recovery-conf", "--create-slot", "--slot", world.Place(city).ID); err != nil {
			return err
		}
		return servePostgres(ctx, l, city, addresses[city])
	}); err != nil {
		return s, err
	}
	for city := range world.Cities {
		shop, err := openPostgresShop(l, addresses[city], routes[city], primaryStatements())
		if err != nil {
			return s, err
		}
		s.shops = append(s.shops, shop)
	}
	s.settings, err = postgresSettings(ctx, primary, "asynchronous streaming replication with slots", "max_connections")
	return s, err
}

// startPostgresLogical starts a server in each city that subscribes to all others.
func startPostgresLogical(ctx context.Context, l *lab) (s started, err error) {
	addresses, err := l.addresses()
	if err != nil {
		return s, err
	}
	config := fmt.Sprintf("max_connections = %d\nwal_level = logical\nmax_logical_replication_workers = 8\nmax_worker_processes = 16", 2*world.Callers)
	if err := world.Each(world.Cities, func(city int) error {
		if err := createPostgres(ctx, l, city, addresses[city], config,
			"CREATE TABLE products (id int PRIMARY KEY, description text NOT NULL, stock int NOT NULL)"); err != nil {
			return err
		}
		return publish(ctx, city, addresses[city])
	}); err != nil {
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
		return runSQL(ctx, addresses[city], fmt.Sprintf("CREATE SUBSCRIPTION from_%s CONNECTION '%s' PUBLICATION shop "+
			"WITH (origin = none, copy_data = false, create_slot = false, slot_name = %s)", world.Place(source).ID, postgresURL(route), world.Place(city).ID))
	}); err != nil {
		return s, err
	}
	for city, address := range addresses {
		shop, err := openPostgresShop(l, address, address, tallyStatements(city))
		if err != nil {
			return s, err
		}
		s.shops = append(s.shops, shop)
	}
	s.settings, err = postgresSettings(ctx, addresses[world.Home], "20 subscriptions with `origin = none`", "wal_level")
	return s, err
}

// publish creates the slots ahead: concurrent subscriptions that create their own wait for each other's transactions.
func publish(ctx context.Context, city int, address string) error {
	statements := []string{
		"CREATE TABLE tallies (product int, city int, likes int NOT NULL DEFAULT 0, sold int NOT NULL DEFAULT 0, PRIMARY KEY (product, city))",
		fmt.Sprintf("INSERT INTO tallies SELECT id, generate_series(0, %d) FROM products", world.Cities-1),
		"ANALYZE tallies",
		"CREATE PUBLICATION shop FOR ALL TABLES",
	}
	for other := range world.Cities {
		if other != city {
			statements = append(statements, fmt.Sprintf("SELECT pg_create_logical_replication_slot('%s', 'pgoutput')", world.Place(other).ID))
		}
	}
	return runSQL(ctx, address, statements...)
}

// createPostgres starts a new server and loads the catalogue.
func createPostgres(ctx context.Context, l *lab, city int, address, config, productsTable string) error {
	if err := initPostgres(ctx, l, city, "initdb", "-U", "bench", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"); err != nil {
		return err
	}
	config = "listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\nshared_buffers = 256MB\nmax_wal_size = 4GB\n" + config + "\n"
	if err := os.WriteFile(l.path(city, "/postgresql.auto.conf"), []byte(config), 0o600); err != nil {
		return err
	}
	if err := servePostgres(ctx, l, city, address); err != nil {
		return err
	}
	var rows []string
	for i, p := range l.lengths.Catalogue() {
		rows = append(rows, fmt.Sprintf("(%d, '%s', %d)", i, p.Description, p.Stock))
	}
	return runSQL(ctx, address, productsTable, cartsTable, "INSERT INTO products VALUES "+strings.Join(rows, ", "), "ANALYZE products")
}

// nobody runs PostgreSQL if this program runs as root, which PostgreSQL refuses.
const nobody = 65534

func postgresCommand(ctx context.Context, l *lab, city int, program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(l.postgres, program), append([]string{"-D", l.path(city, "")}, arguments...)...)
	command.Dir = l.dir
	if os.Geteuid() == 0 {
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return command
}

// initPostgres runs a program that fills the data folder.
func initPostgres(ctx context.Context, l *lab, city int, program string, arguments ...string) error {
	err := os.Mkdir(l.path(city, ""), 0o700)
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(l.path(city, ""), nobody, nobody)
	}
	if err == nil {
		_, err = output(postgresCommand(ctx, l, city, program, arguments...))
	}
	syscall.Sync() // or the kernel would write these files during the measurement
	return err
}

func servePostgres(ctx context.Context, l *lab, city int, address string) error {
	// SIGQUIT also ends the backends, and frees the shared memory.
	if err := l.start(city, postgresCommand(context.WithoutCancel(ctx), l, city, "postgres", "-p", portOf(address)), syscall.SIGQUIT); err != nil {
		return err
	}
	return await(ctx, "PostgreSQL", func() (bool, error) { return true, runSQL(ctx, address) })
}

func postgresURL(address string) string {
	return "postgres://bench@" + address + "/postgres?sslmode=disable"
}

func runSQL(ctx context.Context, address string, statements ...string) error {
	c, err := pgx.Connect(ctx, postgresURL(address))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }()
	for _, statement := range statements {
		if _, err := c.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%.60s: %w", statement, err)
		}
	}
	return nil
}

func postgresSettings(ctx context.Context, address, replication, setting string) (text string, err error) {
	c, err := pgx.Connect(ctx, postgresURL(address))
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close(ctx) }()
	err = c.QueryRow(ctx, "SELECT current_setting('server_version') || '; ' || string_agg(name || '=' || current_setting(name), ', ') FROM unnest($1::text[]) name",
		[]string{"fsync", "synchronous_commit", "full_page_writes", "shared_buffers", setting}).Scan(&text)
	return text + "; " + replication, err
}
