package node_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/replication"
)

// fillableDisk reports a size of 100 GiB, so that no alert depends on the disk of the machine.
type fillableDisk struct {
	disk.FS
	usedGiB atomic.Uint64
}

func (d *fillableDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	used := d.usedGiB.Load() << 30
	return vfs.DiskUsage{TotalBytes: 100 << 30, UsedBytes: used, AvailBytes: 100<<30 - used}, nil
}

// monitoredCluster is a set of locations whose scraped metrics become test cases for the Prometheus alert rules.
type monitoredCluster struct {
	*served
	rules   *ruleTest
	targets []string
	last    scrape
	disk    *fillableDisk // shared by all locations
	clocks  map[string]*settable
}

func newMonitored(s *served, rules *ruleTest) *monitoredCluster {
	return &monitoredCluster{served: s, rules: rules, targets: s.names, disk: &fillableDisk{FS: disk.Real()}, clocks: map[string]*settable{}}
}

func (m *monitoredCluster) startWith(cfg node.Config) {
	m.t.Helper()
	clock := &settable{Clock: env.RealClock()}
	n, err := node.StartOnClockAndDisk(within(m.t), cfg, clock, m.disk)
	if err != nil {
		m.t.Fatal(err)
	}
	m.nodes[cfg.Location.Name], m.clocks[cfg.Location.Name] = n, clock
}

// await scrapes all targets until a condition holds.
func (m *monitoredCluster) await(what string, condition func(scrape) bool) {
	m.t.Helper()
	eventually(m.t, what, func() bool {
		m.last = scrape{}
		for _, name := range m.targets {
			up := fmt.Sprintf(`up{instance=%q,job="selvedge"}`, name)
			m.last[up] = 0
			if code, _, text := page(m.t, "http://"+m.config(name).HTTP.Listen+"/metrics", key); code == http.StatusOK {
				m.last[up] = 1
				m.last.add(m.t, name, text)
			}
		}
		return condition(m.last)
	})
}

// expect waits until a scrape meets condition, and adds a case: the change since the previous scrape must fire the given
// alerts, or none if there are none.
func (m *monitoredCluster) expect(what string, condition func(scrape) bool, alerts ...string) {
	m.t.Helper()
	before := m.last
	m.await(what, condition)
	m.rules.add(what, before, m.last, alerts...)
}

// allPositive returns the condition that each prefix has a series above 0.
func allPositive(prefixes ...string) func(scrape) bool {
	return func(s scrape) bool {
		return !slices.ContainsFunc(prefixes, func(prefix string) bool { return s.highest(prefix) == 0 })
	}
}

// isHealthy reports whether all locations are ready, linked and up to date.
func isHealthy(s scrape) bool {
	for series, v := range s {
		switch metric, _, _ := strings.Cut(series, "{"); metric {
		case "up", "selvedge_ready", "selvedge_peer_up":
			if v == 0 {
				return false
			}
		case "selvedge_replication_lag_seconds", "selvedge_read_only", "selvedge_pipeline_stalled":
			if v > 0 {
				return false
			}
		case "selvedge_clock_offset_seconds": // a busy machine distorts single measurements
			if max(v, -v) > 0.5 {
				return false
			}
		}
	}
	return true
}

// TestAlertRules causes failures, and lets promtool evaluate the rules of the manual over the scrapes.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	rules := newRuleTest(t)
	m := newMonitored(newServed(t, 0, "fra", "syd", "tok"), rules)
	m.startHealthy()
	m.cutLink()
	m.removeLocation()
	m.failWorkers()
	m.failMachine()
	m.damageBatch()
	m.losePeer()
	m.stop("fra")
	newMonitored(newServed(t, 0, "fra"), rules).breakDisk()
	newMonitored(newServed(t, 0, "fra", "syd"), rules).loseAnchor()
	newMonitored(newShop(t, "fra"), rules).damageFiles()
	rules.run(t)
}

func (m *monitoredCluster) startHealthy() {
	for _, name := range m.names {
		m.startWith(m.config(name))
	}
	m.awaitContact()
	if err := m.nodes["fra"].CreateFabric(within(m.t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		m.t.Fatal(err)
	}
	makeCollection(m.t, m.at("fra", "shop"), "c")
	same(m.t, m.at("fra", "shop"), m.at("syd", "shop"), m.at("tok", "shop"))
	m.shopRequest("fra", "PUT", "/pipelines/copy", `{"locations":["syd"],"text":"@App:placement('one') CREATE STREAM sales (sum LONG); INSERT INTO sums SELECT sum FROM sales;"}`)
	caller{m.t, m.nodes["fra"]}.expect(200, "", "PUT", "functions/check", `{"stream":"sales","attempts":1,"code":"export default event => { if (!event.value.sum) throw new Error('no sum') }"}`)
	m.expect("no backup", isHealthy, "SelvedgeBackupOld")
	m.backUp("fra")
	m.publishSales("fra", 1)
	m.expect("a healthy planet", func(s scrape) bool {
		return isHealthy(s) && allPositive("selvedge_function_calls_total", "selvedge_pipeline_events_total")(s)
	})
}

func (m *monitoredCluster) cutLink() {
	for _, end := range []string{"fra", "tok"} {
		if err := m.nodes[end].Links().Cut("fra", "tok", false); err != nil {
			m.t.Fatal(err)
		}
	}
	m.expect("a cut link", func(s scrape) bool { return s[`selvedge_peer_up{instance="fra",to="tok"}`] == 0 }, "SelvedgePeerDown")
	m.nodes["fra"].Links().HealAll()
	m.nodes["tok"].Links().HealAll()
	m.await("a healed link", isHealthy)
}

func (m *monitoredCluster) damageBatch() {
	const alarms = `selvedge_replication_events_total{instance="syd",event="alarms",fabric="shop"`
	before := m.last.highest(alarms)
	frame := mesh.Frame{Fabric: "demo:shop:g1", Payload: replication.Entries{Pulled: true, Batch: []byte{0xff}}.Append(nil)}
	m.expect("a batch that cannot be read", func(s scrape) bool {
		m.nodes["syd"].OnFrame("fra", frame)
		return s.highest(alarms) > before
	}, "SelvedgeReplicationAlarm")
}

// loseAnchor stops the anchor (the membership coordinator), and checks that the alerts clear after a forced takeover and its eviction.
func (m *monitoredCluster) loseAnchor() {
	for _, name := range m.names {
		m.startWith(m.config(name))
	}
	m.createFabrics(map[string][]string{"shop": m.names})
	m.backUp("syd")
	m.stop("fra")
	m.targets = []string{"syd"}
	put(m.t, m.at("syd", "shop"), "c", "alone", 1)
	m.expect("a dead anchor", func(s scrape) bool {
		return s.highest("selvedge_peer_up") == 0 && s.highest("up") == 1
	}, "SelvedgePeerAway")
	m.wantOutcomes("syd", api.Eviction{Locations: []string{"fra"}, Replace: true}, "shop=kept/syd _system=kept/syd")
	m.await("the end of the eviction", isHealthy)
	put(m.t, m.at("syd", "shop"), "c", "evicted", 1)
	m.expect("no alert after a forced eviction", isHealthy)
	m.stop("syd")
}

func (m *monitoredCluster) removeLocation() {
	if err := m.nodes["tok"].Leave(within(m.t), "demo", "", false); err != nil {
		m.t.Fatal(err)
	}
	m.stop("tok")
	m.targets = []string{"fra", "syd"}
	put(m.t, m.at("fra", "shop"), "c", "after-tok", 1)
	m.expect("no lag after a planned removal", isHealthy)
}

func (m *monitoredCluster) failWorkers() {
	m.shopRequest("fra", "POST", "/streams/sales/messages", `[{"value":"no sale"}]`)
	m.shopRequest("fra", "PUT", "/streams/sums/subscriptions/mail", `{}`)
	m.shopRequest("fra", "POST", "/streams/sums/messages", "["+strings.Repeat(`{"value":1},`, 999)+`{"value":1}]`)
	m.shopRequest("fra", "POST", "/streams/sums/messages", `[{"value":1}]`)
	m.expect("a bad message, and a subscription without consumers",
		allPositive("selvedge_function_failures_total", "selvedge_function_fault_messages", "selvedge_pipeline_fault_messages"),
		"SelvedgeFunctionFailing", "SelvedgeFunctionFaults", "SelvedgePipelineFaults", "SelvedgeBacklog")
}

func (m *monitoredCluster) failMachine() {
	m.disk.usedGiB.Store(90)
	m.expect("a disk that fills", isHealthy, "SelvedgeDiskLow")
	m.disk.usedGiB.Store(0)

	release := m.nodes["syd"].Hold() // refuses writes, as during a start before any peer's clock is known
	m.expect("a location that waits for other clocks", allPositive("selvedge_read_only"), "SelvedgeNotReady")
	release(m.t.Context())

	m.clocks["syd"].ahead.Store(hour)
	for range 10 {
		caller{m.t, m.nodes["syd"]}.expect(503, "clock", "POST", "document/c", `{}`)
	}
	m.expect("a clock that jumps", func(s scrape) bool {
		return s.highest("selvedge_clock_offset_seconds") > 3000 && s.highest("selvedge_read_only") == 1
	}, "SelvedgeClock", "SelvedgeReadOnly", "SelvedgeErrors")
	m.clocks["syd"].ahead.Store(0)
	m.await("a clock that is right again", isHealthy)
}

func (m *monitoredCluster) losePeer() {
	m.stop("syd")
	m.expect("a dead idle peer", func(s scrape) bool { return s.highest("selvedge_peer_up") == 0 }, "SelvedgeDown", "SelvedgePeerDown", "SelvedgePeerAway")
	m.publishSales("fra", 2)
	m.expect("writes for a dead peer", allPositive("selvedge_replication_lag_seconds", "selvedge_pipeline_stalled"), "SelvedgeLag", "SelvedgePipelineStalled")
}

// damageFiles restarts a single location with a damaged table, a torn log, a missing bucket and a certificate that expires tomorrow.
func (m *monitoredCluster) damageFiles() {
	t, cfg, dir := m.t, m.config("fra"), m.t.TempDir()
	texts := fillShop(m.served, 1000)
	m.backUp("fra")
	m.stop("fra")
	m.start("fra") // recovery flushes the log to a table
	m.await("the time of the backup after a restart", allPositive("selvedge_last_backup_timestamp_seconds"))
	put(t, m.at("fra", "shop"), "c", "torn", 1)
	m.stop("fra")
	damageText(t, cfg.Data, texts[500:510])
	tearLog(t, cfg.Data)
	writeCertificate(t, dir, 1, time.Now().Add(24*time.Hour))
	cert := filepath.Join(dir, "cert.pem")
	cfg.Mesh.Key, cfg.Mesh.TLS = "", node.TLSFiles{Cert: cert, CA: cert, Key: filepath.Join(dir, "key.pem")}
	useObjectStore(t, &cfg, http.NotFoundHandler())
	m.startWith(cfg)
	m.expect("damaged files", allPositive("selvedge_store_damaged_files"), "SelvedgeDamage", "SelvedgeLogDiscarded", "SelvedgeCertificateEnds")
	m.expect("an object store that refuses", allPositive("selvedge_backup_lag_seconds", "selvedge_backup_failures"), "SelvedgeBackupLag", "SelvedgeBackupFailing")
}
