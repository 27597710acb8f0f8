package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/console"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/docs/site"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/renewal"
	"github.com/selvedge-db/selvedge/query"
)

// Version is the program's version. Between releases it is the next one with "-dev". The JavaScript client and
// docs/operate/upgrade.md state the same.
const Version = "0.5.0-dev"

// web is the gateway of a location.
type web struct {
	server   *web_.Server
	service  *api.Service
	backend  *dispatch.Backend
	mqtt     *mqtt.Server
	redis    *redis.Metrics
	listener net.Listener
	others   []net.Listener // for MQTT and Redis
	url      string

	followers sync.Map // on the owner, has the *rpc.Conn of each follower as a key
}

// listen takes the address for clients, first of all, so that a port in use fails the start before a
// folder is made.
func (n *Node) listen(ctx context.Context) error {
	if owned := n.shared.owned; owned != nil { // the machine holds the ports
		n.web = &web{url: owned.url}
		return nil
	}
	l := n.shared.listener
	if l == nil {
		var err error
		if l, err = n.env.Net.Listen(ctx, "tcp", n.cfg.HTTP.Listen); err != nil {
			return fmt.Errorf("listening for clients: %w", err)
		}
	}
	n.web = &web{listener: l, url: n.cfg.HTTP.urlOf(l)}
	var err error
	if n.web.others, err = n.cfg.listenForProtocols(ctx, n.env.Net); err != nil {
		return errors.Join(err, l.Close())
	}
	return nil
}

// urlOf is the address that clients are told.
func (c HTTPConfig) urlOf(l net.Listener) string {
	switch {
	case c.publicURL() != "":
		return c.publicURL()
	case c.TLS.Empty():
		return "http://" + l.Addr().String()
	}
	return "https://" + l.Addr().String()
}

// openWeb starts to answer clients: with the health pages alone until serveWeb.
func (n *Node) openWeb() error {
	config, err := n.shared.webTLS(&n.cfg, n.renewal)
	if err != nil {
		return err
	}
	authorities, err := n.cfg.MQTT.Authorities.open(n.renewal)
	if err != nil {
		return err
	}
	l := n.cfg.Limits
	networks, err := n.cfg.Functions.networks()
	if err != nil {
		return fmt.Errorf("functions.networks: %w", err)
	}
	proxy, err := n.cfg.Functions.proxy()
	if err != nil {
		return fmt.Errorf("functions.proxy: %w", err)
	}
	functions, loadPages := functionRunner(n), n.shared.pages
	if f := n.cfg.Fixture; f != nil {
		loadPages = f.pages
		if functions == nil {
			functions = f.newRunner()
		}
	}
	if n.traces, err = n.cfg.Tracing.open(n.cfg.Location.Name, n.env, n.log); err != nil {
		return err
	}
	var planet api.Planet = n
	if f := n.shared.follower; f != nil {
		planet = followerPlanet{n, f.Owner}
	}
	service := api.New(*showPart(n, &api.Config{Planet: planet, Routes: n.routes, Regions: n.regions, Failovers: failovers{n}, Rooms: roomsOf(n), Views: viewsOf(n), Delivery: n.deliveryOf, Holders: holdersOf(n), Forwarders: forwardersOf(n), CheckSystemData: systemDataCheck(n), OldCopies: &n.oldCopies, Purges: &n.purges, Plans: n.shared.plans, Env: n.agreedEnv(), Queries: n.engine(), Version: Version, Limits: apiLimits(&l), Accounts: n.accounts(), SignUp: n.cfg.signUp(n), Log: n.log,
		TenantLimits: func(string) *api.TenantLimits { return &l.Tenant }, Functions: functions, ScriptCommand: scriptCommand(n.shared.functions), Networks: networks, Proxy: proxy, Tracer: n.traces.tracer, Dev: n.shared.devIssuer != nil}))
	n.web.service, n.web.backend = service, dispatch.NewBackend(service, n.shared.dispatcher(), n.log)
	n.web.backend.Starting.Store(true)
	n.interceptRequests(service)
	n.erasure.ReportActions(&service.Compute.RunningActions)
	if budget := n.cfg.Machine.queryBudget; budget > 0 {
		service.Offload.Budget = budget
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(&collector{n}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	service.FlushFollowers, service.PinFabric = n.web.flushFollowers, n.delegator.pin
	if n.routes != nil {
		transport := setTransport{n}
		service.Sets.Transport, service.Sets.Name, service.Sets.ReportUsage = transport, n.cfg.Machine.Set, transport.reportUsage
	}
	pages := maps.Clone(loadPages()) // each location has devices of its own
	devices, err := mqtt.New(mqtt.Config{Service: service, Backend: n.web.backend, Log: n.log, Registry: registry, Authorities: authorities})
	if err != nil {
		return fmt.Errorf("serving MQTT: %w", err)
	}
	pages["mqtt"], n.web.mqtt = devices, devices
	return n.startServer(web_.Config{Service: service, Backend: n.web.backend, Log: n.log, Registry: registry, TLS: config, AskCertificates: len(authorities) > 0, Spools: spoolFolder(&n.cfg),
		FabricMetrics: func(c *api.Call, all bool) prometheus.Collector { return fabricCollector{n, c.Identity, all} },
		Multiplex:     n.cfg.HTTP.Multiplex, Warning: n.guard.agreed.warning,
		PlainRefused: !n.cfg.HTTP.TLS.Empty(), Hosts: n.cfg.HTTP.servedHosts(), SiteDomain: n.cfg.HTTP.SiteDomain, Connections: int(l.Connections), Pages: pages, Machines: n.shared.owned.admin(), Fabrics: n.delegator.admin(),
		Sets: newSetAdmin(n)})
}

// startServer makes the HTTP server, and lets it accept on the ports of a location of one machine.
func (n *Node) startServer(cfg web_.Config) (err error) {
	n.web.redis = redis.NewMetrics(cmp.Or(n.shared.redis, new(redis.Counters)))
	cfg.Registry.MustRegister(n.web.redis)
	if n.web.listener != nil {
		if cfg.Protocols, err = n.cfg.clientProtocols(n.web.backend.Dispatcher, n.web.redis.Counters()); err != nil {
			return err
		}
	}
	cfg.DevIssuer = n.devRoutes()
	n.web.server, err = web_.New(*showPart(n, &cfg))
	if err != nil {
		return err
	}
	showPart(n, n.web.server)
	for _, l := range append([]net.Listener{n.web.listener}, n.web.others...) {
		if l == nil {
			continue
		}
		n.work.Go(func() {
			if err := n.web.server.Serve(l); err != nil && n.ctx.Err() == nil {
				n.fail(err)
			}
		})
	}
	return nil
}

// pages are what browsers get: the console, the documentation, and the way to them.
func pages() map[string]http.Handler {
	manual := site.Handler()
	return map[string]http.Handler{"": http.RedirectHandler("/console/planet", http.StatusFound), "console": console.Handler(),
		"docs": manual, site.List[1:]: manual, "openapi.json": openapi.Handler(Version)}
}

// engine makes what runs queries.
func (n *Node) engine() *query.Engine {
	l := n.cfg.Limits.Query
	var spills *spool.Folder
	if l.Spill > 0 {
		spills = spoolFolder(&n.cfg)
		spills.LeaveHalf = true
	}
	return query.New(query.Config{Clock: n.env.Clock, Random: n.env.Rand, SpillFolder: spills, Limits: query.Limits{Memory: l.Memory, Spill: l.Spill, Runtime: l.TimeMost,
		Running: int(l.Running), Waiting: int(l.Waiting), CachedPlans: int(l.Plans), SlowAfter: l.Slow}})
}

// spoolFolder holds the temporary files of imports, exports and queries. They leave twice the reserve free, so that they never make the location read-only.
func spoolFolder(cfg *Config) *spool.Folder {
	return &spool.Folder{Path: filepath.Join(cfg.Data, datafolder.SpoolName), Reserve: 2 * cfg.Limits.DiskReserve}
}

func apiLimits(l *LimitsConfig) api.Limits {
	return api.Limits{BodyBytes: l.Body, FileBytes: l.File, ImportBytes: l.Import, Items: int(l.Batch), AuditAge: l.AuditAge, Deadline: l.Deadline,
		Cursors: api.CursorLimits{Time: l.Query.Time, TimeMost: l.Query.TimeMost, Open: int(l.Query.Cursors), Memory: l.Query.CursorMemory,
			BatchBytes: int(l.Query.Batch), TTLMost: l.Query.CursorTime},
		Transactions: api.TransactionLimits{Open: int(l.Transaction.Open), Idle: l.Transaction.Idle, Time: l.Transaction.Time, Size: l.Transaction.Size},
		Jobs:         api.JobLimits{Kept: int(l.Job.Kept), Size: l.Job.Size, Memory: l.Job.Memory, TTL: l.Job.Time}}
}

// serveWeb begins to answer everything, and to back up what is written.
func (n *Node) serveWeb() {
	if err := spoolFolder(&n.cfg).Clear(); err != nil { // the store is open, so no other process uses the folder
		n.log.Warn("the temporary files of an earlier run cannot be removed", "error", err)
	}
	n.go_(n.backups.shipper.Run)
	n.web.service.Attach(n.access)
	n.started.Store(true)
	n.web.backend.Starting.Store(false)
	n.note(api.EventInfo, "start", "", "the location serves at %s, version %s", n.URL(), Version)
}

// fail tells that the location cannot go on.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

func (s *shared) webTLS(cfg *Config, certificates *renewal.Keeper) (*tls.Config, error) {
	files := cfg.HTTP.TLS
	switch {
	case s.tls != nil:
		certificates.Fixed("clients", s.tls.ends)
		return s.tls.config, nil
	case files.Empty():
		return nil, nil
	}
	return certificates.Pair("http.tls", files.Cert, files.Key)
}

func (w *web) close(ctx context.Context) error {
	if w.server == nil {
		_ = closeListeners(w.others)
		if w.listener == nil {
			return nil
		}
		return w.listener.Close()
	}
	err := w.server.Shutdown(ctx)
	w.mqtt.Close()
	w.service.Close() // cursors and transactions hold states of the store
	return err
}

// collector shows the figures of a location as metrics.
type collector struct{ node *Node }

var (
	metricDamaged = prometheus.NewDesc("selvedge_store_damaged_files", "Files of the store in which damage was found since the start.", nil, nil)
	metricDropped = prometheus.NewDesc("selvedge_store_discarded_bytes", "Unreadable bytes that the start has discarded from the ends of the store's log and manifest.", nil, nil)
	metricStore   = prometheus.NewDesc("selvedge_store_bytes", "Bytes of the store.", []string{"of"}, nil)
	metricRewrite = prometheus.NewDesc("selvedge_encryption_left_bytes", "Bytes of files that are still to be encrypted with the present key, or to be in plain text again.", nil, nil)
	metricEnds    = prometheus.NewDesc("selvedge_certificate_ends_seconds", "When the certificate that is shown to these ends, in Unix seconds.", []string{"of"}, nil)
	metricSyncs   = prometheus.NewDesc("selvedge_store_syncs_total", "Syncs of the store's log.", nil, nil)
	metricSyncing = prometheus.NewDesc("selvedge_store_sync_seconds_total", "Total duration of the syncs of the store's log.", nil, nil)
	metricStalls  = prometheus.NewDesc("selvedge_store_write_stalls_total", "Times that writes had to wait for a flush or a compaction.", nil, nil)
)

// Describe names the metrics.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{metricDamaged, metricDropped, metricStore, metricSyncs, metricSyncing, metricStalls, metricRewrite, metricEnds,
		metricBackupLag, metricBackupBuffer, metricBackupArchived, metricBackupFailures, metricBackupVersions} {
		to <- d
	}
	describeHealth(to)
	describeRecordCache(to)
	describeMachines(to)
	describeSetMetrics(to)
}

// Collect reads the figures.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	count := func(d *prometheus.Desc, v uint64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	m := c.node.db.Metrics()
	for of, v := range map[string]int64{"disk": m.DiskBytes, "memtable": m.MemtableBytes, "cache": m.CacheBytes, "log": m.LogBytes} {
		to <- prometheus.MustNewConstMetric(metricStore, prometheus.GaugeValue, float64(v), of)
	}
	count(metricSyncs, uint64(m.Syncs))
	to <- prometheus.MustNewConstMetric(metricSyncing, prometheus.CounterValue, time.Duration(m.SyncNanos).Seconds())
	count(metricStalls, uint64(m.Stalls))
	var discarded int64
	for _, tail := range c.node.db.Discarded() {
		discarded += tail.Bytes
	}
	to <- prometheus.MustNewConstMetric(metricDropped, prometheus.GaugeValue, float64(discarded))
	to <- prometheus.MustNewConstMetric(metricDamaged, prometheus.GaugeValue, float64(len(c.node.db.Damaged())))
	_, left := c.node.db.Encryption()
	to <- prometheus.MustNewConstMetric(metricRewrite, prometheus.GaugeValue, float64(left))
	for of, end := range c.node.renewal.Ends() {
		to <- prometheus.MustNewConstMetric(metricEnds, prometheus.GaugeValue, float64(end.Unix()), of)
	}
	n := c.node
	n.backups.collect(to)
	collectRecordCache(to, n.shared.records)
	n.shared.owned.collectMachines(to, n.cfg.Location.Name, n.cfg.Machine.setName())
	collectSetMetrics(n, to)
	healthSources{n.Health(), n.fabricByID(registry.SystemID), &n.cfg, n.shared.fs, n.guard, n.registry}.collect(to)
}
