package node_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/replication"
)

// monitor scrapes the locations of a planet. The scrapes become test cases for the Prometheus alert rules.
type monitor struct {
	*testplanet.Planet
	rules   *ruleTest
	targets []string
	last    scrape
}

func newMonitor(p *testplanet.Planet, rules *ruleTest) *monitor {
	p.SetRoom("", testplanet.DiskBytes) // so that no alert depends on the disk of the machine
	return &monitor{Planet: p, rules: rules, targets: p.Locations()}
}

// await scrapes all targets until a condition holds.
func (m *monitor) await(what string, condition func(scrape) bool) {
	m.Helper()
	m.Await(what, func() bool {
		m.last = scrape{}
		for _, name := range m.targets {
			up := fmt.Sprintf(`up{instance=%q,job="selvedge"}`, name)
			m.last[up] = 0
			if code, _, text := page(m.T, m.URL(name)+"/metrics", key); code == http.StatusOK {
				m.last[up] = 1
				m.last.add(m.T, name, text)
			}
		}
		return condition(m.last)
	})
}

// expect waits until a scrape meets condition, and adds a case: the change since the previous scrape must fire the given
// alerts, or none if there are none.
func (m *monitor) expect(what string, condition func(scrape) bool, alerts ...string) {
	m.Helper()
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
	testnet.Run(t, func(t *testing.T) {
		rules := newRuleTest(t)
		m := newMonitor(testplanet.NewConnected(t, "fra", "syd", "tok"), rules)
		m.beginHealthy()
		m.cutLink()
		m.removeLocation()
		m.failWorkers()
		m.failMachine()
		m.damageBatch()
		m.losePeer()
		m.Stop("fra")
		newMonitor(testplanet.New(t, "fra"), rules).breakDisk()
		newMonitor(testplanet.NewConnected(t, "fra", "syd"), rules).loseAnchor()
		newMonitor(testplanet.NewConnected(t, "fra", "syd", "tok"), rules).blockFailover()
		newMonitor(newShop(t, "fra"), rules).damageFiles()
		rules.run(t)
	})
}

func (m *monitor) beginHealthy() {
	if err := m.Node("fra").CreateFabric(m.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		m.Fatal(err)
	}
	makeCollection(m.T, m.Fabric("fra", "shop"), "c")
	same(m.T, m.Fabric("fra", "shop"), m.Fabric("syd", "shop"), m.Fabric("tok", "shop"))
	shopRequest(m.Planet, "fra", "PUT", "/pipelines/copy", `{"locations":["syd"],"text":"@App:placement('one') CREATE STREAM sales (sum LONG); INSERT INTO sums SELECT sum FROM sales;"}`)
	caller{m.T, m.Node("fra")}.expect(200, "", "PUT", "functions/check", `{"stream":"sales","attempts":1,"code":"export default event => { if (!event.value.sum) throw new Error('no sum') }"}`)
	m.expect("no backup", isHealthy, "SelvedgeBackupOld")
	backUp(m.Planet, "fra")
	publishSales(m.Planet, "fra", 1)
	m.expect("a healthy planet", func(s scrape) bool {
		return isHealthy(s) && allPositive("selvedge_function_calls_total", "selvedge_pipeline_events_total")(s)
	})
}

func (m *monitor) cutLink() {
	heal := m.Cut("fra", "tok")
	m.expect("a cut link", func(s scrape) bool { return s[`selvedge_peer_up{instance="fra",to="tok"}`] == 0 }, "SelvedgePeerDown")
	heal()
	m.await("a healed link", isHealthy)
}

func (m *monitor) damageBatch() {
	const alarms = `selvedge_replication_events_total{instance="syd",event="alarms",fabric="shop"`
	before := m.last.highest(alarms)
	frame := mesh.Frame{Fabric: "demo:shop:g1", Payload: replication.Entries{Pulled: true, Batch: []byte{0xff}}.Append(nil)}
	m.expect("a batch that cannot be read", func(s scrape) bool {
		m.Node("syd").OnFrame("fra", frame)
		return s.highest(alarms) > before
	}, "SelvedgeReplicationAlarm")
}

// loseAnchor stops the anchor (the membership coordinator), and checks that the alerts clear after a forced takeover and its eviction.
func (m *monitor) loseAnchor() {
	createFabrics(m.Planet, map[string][]string{"shop": m.Locations()})
	backUp(m.Planet, "syd")
	m.Stop("fra")
	m.targets = []string{"syd"}
	put(m.T, m.Fabric("syd", "shop"), "c", "alone", 1)
	m.expect("a dead anchor", func(s scrape) bool {
		return s.highest("selvedge_peer_up") == 0 && s.highest("up") == 1
	}, "SelvedgePeerAway")
	wantOutcomes(m.Planet, "syd", api.Eviction{Locations: []string{"fra"}, Replace: true}, "shop=kept/syd _system=kept/syd")
	m.await("the end of the eviction", isHealthy)
	put(m.T, m.Fabric("syd", "shop"), "c", "evicted", 1)
	m.expect("no alert after a forced eviction", isHealthy)
	m.Stop("syd")
}

// blockFailover stops the anchor, which failover does not replace.
func (m *monitor) blockFailover() {
	createFabrics(m.Planet, map[string][]string{"shop": m.Locations()})
	m.Failover(30*time.Second, "shop")
	m.Stop("fra")
	m.Pass(15 * time.Second)
	m.targets = []string{"syd"}
	m.expect("a dead anchor with failover", allPositive("selvedge_failover_blocked"), "SelvedgeFailoverBlocked")
	m.Stop("")
}

func (m *monitor) removeLocation() {
	if err := m.Node("tok").Leave(m.Ctx(), "demo", "", false); err != nil {
		m.Fatal(err)
	}
	m.Stop("tok")
	m.targets = []string{"fra", "syd"}
	put(m.T, m.Fabric("fra", "shop"), "c", "after-tok", 1)
	m.expect("no lag after a planned removal", isHealthy)
}

func (m *monitor) failWorkers() {
	shopRequest(m.Planet, "fra", "POST", "/streams/sales/messages", `[{"value":"no sale"}]`)
	shopRequest(m.Planet, "fra", "PUT", "/streams/sums/subscriptions/mail", `{}`)
	shopRequest(m.Planet, "fra", "POST", "/streams/sums/messages", "["+strings.Repeat(`{"value":1},`, 999)+`{"value":1}]`)
	shopRequest(m.Planet, "fra", "POST", "/streams/sums/messages", `[{"value":1}]`)
	m.expect("a bad message, and a subscription without consumers",
		allPositive("selvedge_function_failures_total", "selvedge_function_fault_messages", "selvedge_pipeline_fault_messages"),
		"SelvedgeFunctionFailing", "SelvedgeFunctionFaults", "SelvedgePipelineFaults", "SelvedgeBacklog")
}

func (m *monitor) failMachine() {
	m.SetRoom("", testplanet.DiskBytes/10)
	m.expect("a disk that fills", isHealthy, "SelvedgeDiskLow")
	m.SetRoom("", testplanet.DiskBytes)

	release := m.Node("syd").Hold() // refuses writes, as during a start before any peer's clock is known
	m.expect("a location that waits for other clocks", allPositive("selvedge_read_only"), "SelvedgeNotReady")
	release(m.Context())

	m.SetClock("syd", time.Hour)
	for range 10 {
		caller{m.T, m.Node("syd")}.expect(503, "clock", "POST", "document/c", `{}`)
	}
	m.expect("a clock that jumps", func(s scrape) bool {
		return s.highest("selvedge_clock_offset_seconds") > 3000 && s.highest("selvedge_read_only") == 1
	}, "SelvedgeClock", "SelvedgeReadOnly", "SelvedgeErrors")
	m.SetClock("syd", 0)
	m.await("a clock that is right again", isHealthy)
}

func (m *monitor) losePeer() {
	m.Stop("syd")
	m.expect("a dead idle peer", func(s scrape) bool { return s.highest("selvedge_peer_up") == 0 }, "SelvedgeDown", "SelvedgePeerDown", "SelvedgePeerAway")
	publishSales(m.Planet, "fra", 2)
	m.expect("writes for a dead peer", allPositive("selvedge_replication_lag_seconds", "selvedge_pipeline_stalled"), "SelvedgeLag", "SelvedgePipelineStalled")
}

// damageFiles restarts a single location with a damaged table, a torn log, a missing bucket and a certificate that expires tomorrow.
func (m *monitor) damageFiles() {
	t, cfg, dir := m.T, &m.Machine("fra").Config, m.TempDir()
	texts := fillShop(m.Planet, 1000)
	backUp(m.Planet, "fra")
	m.Restart("fra") // recovery flushes the log to a table
	m.await("the time of the backup after a restart", allPositive("selvedge_last_backup_timestamp_seconds"))
	put(t, m.Fabric("fra", "shop"), "c", "torn", 1)
	m.Stop("fra")
	damageText(t, cfg.Data, texts[500:510])
	tearLog(t, cfg.Data)
	writeCertificate(t, dir, 1, time.Now().Add(24*time.Hour))
	cert := filepath.Join(dir, "cert.pem")
	cfg.Mesh.Key, cfg.Mesh.TLS = "", node.TLSFiles{Cert: cert, CA: cert, Key: filepath.Join(dir, "key.pem")}
	useObjectStore(t, cfg, http.NotFoundHandler())
	m.Start("fra")
	m.expect("damaged files", allPositive("selvedge_store_damaged_files"), "SelvedgeDamage", "SelvedgeLogDiscarded", "SelvedgeCertificateEnds")
	m.expect("an object store that refuses", allPositive("selvedge_backup_lag_seconds", "selvedge_backup_failures"), "SelvedgeBackupLag", "SelvedgeBackupFailing")
}
