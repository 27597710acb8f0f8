package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup/s3"
	"github.com/selvedge-db/selvedge/node/logdedup"
)

// closeWithin is how long a planet may take to end after a signal; the
// process has 5 seconds in all.
const closeWithin = 4500 * time.Millisecond

// closeMore is how much longer it may take to close the store once requests were cut off.
const closeMore = 300 * time.Millisecond

// planet is what serves: one location, or all of dev.
type planet interface {
	// Failed gives the error after which the planet can't go on.
	Failed() <-chan error
	Close(ctx context.Context) error
}

// server is what the serve command runs: a location, or one of its machines.
type server interface {
	planet
	URL() string
}

// devFlags are the flags of the dev command.
type devFlags struct {
	locations, apiKey, rootPassword, data, wan string
	demo                                       string
	log                                        node.LogConfig
	port, redisPort, machines, sets, edition   int
	encryption                                 node.EncryptionConfig
	application                                devApplication
	test                                       bool
}

func (a *app) devCommand() *cobra.Command {
	var o devFlags
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run several locations on this machine",
		Long: "Run a planet of several locations in one process, with realistic network delays between them. Location i\n" +
			"listens on 127.0.0.1, port PORT+i, for HTTP and HTTPS alike. Without --data all data is deleted on exit;\n" +
			"with it the next start resumes where this one stopped, locations and keys included; DIR/pid holds the process ID.\n\n" +
			"With --machines each location runs on the machines a, b, c and so on, at most 48 in all. The ports of the machines b\n" +
			"follow those of the machines a. A later start may have more machines but not fewer, and takes removed ones back.\n" +
			"With --sets each location has the replica sets a, b and so on. The machines of set b are b1, b2 and so on.\n\n" +
			"With --app it applies a project folder (see selvedge init) at the start and on every save, and prints the logs of its functions.",
		Example: "  selvedge dev --edition 2\n  selvedge dev --locations fra,syd,tok --port 8400 --api-key demo.root.secret\n" +
			"  selvedge dev --locations 3 --data ./planet --wan none\n  selvedge dev --locations 5 --demo flights\n  selvedge dev --locations 1 --machines 3",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.test {
				return a.devTest(cmd, &o)
			}
			if cmd.Flags().Changed("sets") && o.sets == 0 {
				return usagef("sets 0: want at least 1")
			}
			if cmd.Flags().Changed("machines") && o.machines == 0 {
				return usagef("machines 0: want at least 1")
			}
			if err := checkEditionFlag(cmd, o.edition); err != nil {
				return err
			}
			if o.edition == 0 && o.demo != "" && o.data == "" { // a data folder is raised only on request
				o.edition = int(edition.Latest)
			}
			cfg, err := o.config(cmd.Flags().Changed("root-password"))
			if err != nil {
				return usageError{err}
			}
			cfg.Logger, cfg.FunctionCommand = newLogger(a.err, o.log), a.functions
			misnamed, err := node.Misnamed(cfg.Places)
			if err != nil {
				return err
			}
			if misnamed != "" {
				fmt.Fprintln(a.err, "warning:", misnamed)
			}
			node.LimitHeap(env.ContainerMemory(), cfg.Logger)
			return a.dev(cmd.Context(), cfg, &o)
		},
	}
	f := c.Flags()
	f.StringVar(&o.locations, "locations", "", "number of locations, or their city or airport codes, such as fra,lon,nyc; any other name gets an unused city (default: those of the data folder, or 10)")
	f.IntVar(&o.port, "port", 8400, "port of the first location; the next ones follow")
	f.IntVar(&o.redisPort, "redis-port", 0, "port of the first location for clients of Redis, or 0 for none; the next ones follow")
	f.IntVar(&o.sets, "sets", 0, "replica sets of each location, up to 26; without it those of the data folder, or 1")
	f.IntVar(&o.machines, "machines", 0, "machines of each location or set, up to 7; without it those of the data folder, or 1")
	f.StringVar(&o.apiKey, "api-key", "", "API key of the user root, TENANT.KEYID.SECRET (default: generated)")
	f.StringVar(&o.rootPassword, "root-password", "", "password of the user root; the empty one lets everybody on this machine in (default: generated)")
	f.StringVar(&o.data, "data", "", "data folder (default: a temporary one)")
	keyFileFlag(c, &o.encryption)
	f.StringVar(&o.wan, "wan", "real", "delay between locations: real, none, or a round trip in milliseconds")
	f.IntVar(&o.edition, "edition", 0, "raise _system to this edition, which chooses its defaults and those of new fabrics")
	f.StringVar(&o.demo, "demo", "", "run a demo workload: "+strings.Join(demoNames(), ", ")+"; links are cut and heal now and then")
	f.StringVar(&o.application.dir, "app", "", "project folder to apply on every save")
	f.BoolVar(&o.application.allowDestructive, "allow-destructive", false, "with --app, "+allowDestructiveHelp)
	f.StringArrayVar(&o.application.envFiles, "env-file", nil, "with --app, "+envFileHelp)
	f.BoolVar(&o.test, "test", false, "with --app, run a fresh planet for each test of the test kit, which starts this command itself")
	f.StringVar(&o.log.Level, "log-level", "warn", "minimum log level: debug, info, warn or error")
	f.StringVar(&o.log.Format, "log-format", "text", "text or json")
	return c
}

func (o *devFlags) config(withPassword bool) (node.DevConfig, error) {
	cfg := node.DevConfig{OwnsProcess: true, Machines: o.machines, Sets: o.sets}
	var err error
	if cfg.Places, err = node.DevPlaces(o.locations, o.data); err != nil {
		return cfg, err
	}
	if cfg.WAN, err = node.ParseWAN(o.wan); err != nil {
		return cfg, err
	}
	if last := o.port + len(cfg.Places) - 1; o.port < 1 || last > 65535 {
		return cfg, fmt.Errorf("port %d: want ports from 1 to 65535 for %d locations", o.port, len(cfg.Places))
	}
	if cfg.RedisPort = o.redisPort; o.redisPort < 0 || o.redisPort+len(cfg.Places)-1 > 65535 {
		return cfg, fmt.Errorf("redis-port %d: want ports from 1 to 65535 for %d locations", o.redisPort, len(cfg.Places))
	}
	if o.apiKey != "" {
		if err := node.CheckAPIKey(o.apiKey); err != nil {
			return cfg, err
		}
	}
	if withPassword {
		cfg.RootPassword = &o.rootPassword
	}
	cfg.Port, cfg.APIKey, cfg.Data, cfg.Encryption = o.port, o.apiKey, o.data, o.encryption
	cfg.Limits = node.DefaultConfig().Limits
	if err := checkDemo(o.demo); err != nil {
		return cfg, err
	}
	if err := o.application.check(); err != nil {
		return cfg, err
	}
	cfg.TestUsers = o.application.testUsers
	return cfg, checkLog(o.log)
}

func checkLog(l node.LogConfig) error {
	switch l.Level {
	case "debug", "info", "warn", "error":
	default:
		return fmt.Errorf("log-level %q: want debug, info, warn or error", l.Level)
	}
	if l.Format != "text" && l.Format != "json" {
		return fmt.Errorf("log-format %q: want text or json", l.Format)
	}
	return nil
}

func newLogger(w io.Writer, l node.LogConfig) *slog.Logger {
	options := &slog.HandlerOptions{Level: l.SlogLevel()}
	if l.Format == "json" {
		return slog.New(logdedup.New(slog.NewJSONHandler(w, options)))
	}
	return slog.New(logdedup.New(slog.NewTextHandler(w, options)))
}

func (a *app) serveCommand() *cobra.Command {
	var file, cpuProfile string
	c := &cobra.Command{
		Use:   "serve --config FILE",
		Short: "Run one location",
		Long: "Run one location of a planet. The file is YAML; every key can be overridden by an environment variable, as\n" +
			"docs/reference/configuration.md lists. The location logs to the standard error and prints `ready` when it serves.",
		Example: "  selvedge serve --config fra.yaml\n  SELVEDGE_DATA=./fra SELVEDGE_LOG_LEVEL=debug selvedge serve --config fra.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usagef("--config is missing: the file that describes the location")
			}
			text, err := os.ReadFile(file)
			if err != nil {
				return usagef("configuration: %w", err)
			}
			resources := node.MachineResources()
			cfg, err := node.LoadConfigWithin(resources, text, a.environment)
			if err != nil {
				return usagef("%s: %w", file, err)
			}
			cfg.Logger, cfg.FunctionCommand = newLogger(a.err, cfg.Log), a.functions
			node.LimitHeap(resources.Container, cfg.Logger)
			node.PreferHugePages(cfg.Limits)
			node.PaceGC()
			node.TuneThreads()
			stopProfile, err := startCPUProfile(cpuProfile)
			if err != nil {
				return err
			}
			defer stopProfile()
			return a.serve(cmd.Context(), cfg)
		},
	}
	c.Flags().StringVar(&file, "config", "", "YAML file (required)")
	c.Flags().StringVar(&cpuProfile, "cpuprofile", "", "write a CPU profile of the whole run to this file")
	c.Flags().Lookup("cpuprofile").Hidden = true // for the profile with which releases are optimised
	return c
}

// pidFile is where dev notes the number of its process, in the data folder.
const pidFile = "pid"

// notePID leaves the number of this process in the data folder, for scripts
// that end it, until forget.
func notePID(data string) (forget func(), err error) {
	file := filepath.Join(data, pidFile)
	err = os.WriteFile(file, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		_ = os.Remove(file) // an empty one; the planet serves reads without it
		return func() {}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("data folder: %w", err)
	}
	return func() { _ = os.Remove(file) }, nil
}

// errHung is the end of a process whose disk does not answer: a call to the system that waits for it cannot be ended.
var errHung = errors.New("the disk does not answer: the process ends without closing the data folder, which loses nothing that was acknowledged")

// startEnds is how long a start may go on after the signal to end.
const startEnds = 3 * time.Second

// unhung does a start, and gives up startEnds after the signal to end.
func unhung[T any](ctx context.Context, do func() (T, error)) (T, error) {
	type outcome struct {
		made T
		err  error
	}
	done := make(chan outcome, 1)
	go func() {
		made, err := do()
		done <- outcome{made, err}
	}()
	select {
	case o := <-done:
		return o.made, o.err
	case <-ctx.Done():
	}
	select {
	case o := <-done:
		return o.made, o.err
	case <-time.After(startEnds):
		var none T
		return none, errHung
	}
}

// reopening runs a planet, and once more in this process whenever it has to be started again: when its disk was full.
func reopening(ctx context.Context, run func(first bool) error) error {
	err := run(true)
	for errors.Is(err, node.ErrReopen) && ctx.Err() == nil {
		err = run(false)
	}
	if errors.Is(err, node.ErrReopen) {
		return nil // asked to end while it started
	}
	return err
}

// untilEnd waits for a signal or for the planet to fail, and closes it.
func untilEnd(ctx context.Context, p planet, told io.Writer) error {
	var failed error
	select {
	case <-ctx.Done():
	case failed = <-p.Failed():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeWithin)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- p.Close(end) }()
	select {
	case err := <-closed:
		if err != nil && failed == nil {
			return fmt.Errorf("while stopping: %w", err)
		}
	case <-time.After(closeWithin + closeMore):
		return errHung
	}
	if errors.Is(failed, node.ErrLeft) {
		fmt.Fprintf(told, "selvedge: %v\n", failed)
		return nil // as it was asked to
	}
	return failed
}

func (a *app) backupCommand() *cobra.Command {
	var to string
	c := a.withClientFlags(&cobra.Command{
		Use:   "backup [FOLDER]",
		Short: "Copy a location's data while it runs",
		Long: "Copy all data of the location at --url, consistently and while it runs, to a folder on the location's own machine.\n" +
			"The folder must not exist; a relative path starts at the current folder, and works only if the location is on this machine.\n" +
			"selvedge restore turns the copy into a data folder. The location verifies the copy, and deletes it if it is damaged.\n" +
			"Each of several replica sets writes FOLDER/SET on its owner's machine. The backup fails if a set does not answer.\n\n" +
			"With --to s3://BUCKET/PATH the location uploads an encrypted snapshot, without the parts that are there already, and reads it back.\n" +
			"It takes the endpoint, the credentials and the key from its own configuration. Its setting backup.to makes backups continuous.",
		Example: "  selvedge backup ./fra-2026-01-31\n  selvedge backup ./syd-2026-01-31 --url http://127.0.0.1:8401",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to != "" {
				args = append(args, to)
			}
			if len(args) != 1 {
				return usagef("want either a FOLDER or --to s3://BUCKET/PATH")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			folder, err := backupFolder(args[0], c.URL())
			if err != nil {
				return err
			}
			if progress.IsTerminal(a.err) {
				fmt.Fprintln(a.err, "copying and verifying; this takes as long as it takes to read all of the location's data")
			}
			if err := progress.While(a.err, "copying and verifying", func() error { return c.Backup(cmd.Context(), folder) }); err != nil {
				return fmt.Errorf("backup: %w", err)
			}
			return a.print(map[string]string{"folder": folder}, func(w io.Writer) { fmt.Fprintf(w, "copied to %s\n", folder) })
		},
	})
	c.Flags().StringVar(&to, "to", "", "s3://BUCKET/PATH, in place of a folder")
	return c
}

// backupFolder is the folder as the location's machine knows it. A relative one
// means something only where that is this machine.
func backupFolder(folder, location string) (string, error) {
	if filepath.IsAbs(folder) || s3.IsURL(folder) {
		return folder, nil
	}
	if strings.Contains(folder, "://") {
		return "", usagef("%s: want a folder or s3://BUCKET/PATH", folder)
	}
	where, err := url.Parse(location)
	if err == nil {
		host := strings.TrimPrefix(where.Hostname(), "api-")
		if ip := net.ParseIP(host); host == "localhost" || ip != nil && ip.IsLoopback() {
			return filepath.Abs(folder)
		}
	}
	return "", usagef("folder %s: want an absolute path: it is one of the machine of %s, not of this one", folder, location)
}
