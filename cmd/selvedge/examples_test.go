package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/spf13/cobra"
)

// asProgram in the environment makes the test's binary the program itself, so that nothing has to be built anew.
const asProgram = "SELVEDGE_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" || runsFunctions(os.Args) {
		main() // does not come back
	}
	testnet.PrepareForClients()
	os.Exit(m.Run())
}

// examplePatience bounds a broken run and is no claim about speed.
const examplePatience = 2 * time.Minute

// notRun are commands whose examples no test runs, with why.
func notRun() map[string]string {
	reasons := map[string]string{
		"sim":   "runs for minutes; package sim runs it small",
		"bench": "measures for minutes; package bench runs it small",

		"machine move": "TestMachineMoveAndPlacement runs it",
	}
	for _, c := range all((&app{}).root()) {
		if c.HasParent() && c.Parent().Name() == "bench" {
			reasons["bench "+c.Name()] = reasons["bench"]
		}
	}
	return reasons
}

// atTerminal are lines that need one.
func atTerminal() []string { return []string{"selvedge query", "selvedge top"} }

// failing are lines that end with 1, with what they then say.
func failing() map[string]string {
	return map[string]string{
		"selvedge delete places/p2 --rev AZL2w6S1AAcAAQACMZQ-UQ": "revision-conflict", // nobody knows a _rev beforehand
		"selvedge location replace tok":                          "is running",        // later examples need tok
		"selvedge location replace tok --set b --dry-run":        "only one set",      // package settest replaces sets
	}
}

// endless is what is ended by an interrupt, once it has begun.
func endless() *regexp.Regexp {
	return regexp.MustCompile(`^(SELVEDGE_\w+=\S+ )*selvedge (dev|serve|changes$|status --watch|query --live|stream read arrivals$|fn logs greet --follow|fn dev greet.js)`)
}

// TestExamplesRun runs every line of the examples of every command, as a user would type it, against a planet. Each group of commands
// has its own planet, so the groups run in parallel.
func TestExamplesRun(t *testing.T) {
	t.Parallel()
	before, reasons := preparations(), notRun()
	groups := map[string][]commandExamples{}
	for _, c := range all((&app{}).root()) {
		if c.IsAdditionalHelpTopicCommand() {
			continue
		}
		path := strings.TrimPrefix(strings.TrimPrefix(c.CommandPath(), "selvedge"), " ")
		lines := exampleLines(c)
		if len(lines) == 0 {
			t.Errorf("%s has no example", c.CommandPath())
		}
		if reasons[path] != "" {
			delete(reasons, path)
			continue
		}
		groups[exampleGroup(c)] = append(groups[exampleGroup(c)], commandExamples{path, before[path], lines})
		delete(before, path)
	}
	for path := range before {
		t.Errorf("there is no command %q to prepare for", path)
	}
	for path := range reasons {
		t.Errorf("there is no command %q to leave out", path)
	}
	for name, commands := range groups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shape := "--locations fra,syd,tok"
			if name == "machine" {
				shape = "--locations fra --machines 3"
			}
			newExampleWorld(t, shape).runAll(commands)
		})
	}
}

// commandExamples are the examples of one command, and the script that prepares for them.
type commandExamples struct {
	path, preparation string
	lines             []string
}

// exampleGroup names the planet on which the examples of a command run. They may use what earlier commands of their group have left there.
func exampleGroup(c *cobra.Command) string {
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	switch {
	case slices.Contains([]string{"fn", "pipeline", "stream"}, c.Name()) || c.GroupID == "project":
		return "compute"
	case slices.Contains([]string{"region", "move", "erase", "erasures"}, c.Name()):
		return "regions"
	case c.Name() == "machine":
		return "machine"
	case c.GroupID == "data" || c.Name() == "worker" || !c.HasParent():
		return "data"
	case c.GroupID == "planet":
		return "planet"
	}
	return "program"
}

// runAll runs the examples of the commands in their order.
func (w *exampleWorld) runAll(commands []commandExamples) {
	for _, c := range commands {
		if c.preparation != "" {
			if out, err := w.shell(c.preparation); err != nil {
				w.t.Errorf("what is needed for %s: %v\n%s", c.path, err, out)
			}
		}
		for _, line := range c.lines {
			w.try(c.path, line)
		}
	}
	if left, err := w.shell("ls *.unfinished 2>/dev/null"); err == nil {
		w.t.Errorf("left behind: %s", left)
	}
}

// exampleLines are the lines of a command's examples; one that ends with a backslash goes on.
func exampleLines(c *cobra.Command) []string {
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(c.Example, "\\\n", "")) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// shop makes the fabric of that name anew, at all locations. It tells of each answer that is not yet the one it waits for, so
// that a run without end says why.
const shop = `
said=$(selvedge fabric drop shop 2>&1) || case "$said" in
	*'is not at this location'*) ;;
	*) echo "$said"; exit 1 ;;
esac
everywhere() {
	for port in 8400 8401 8402; do
		last=
		while :; do
			said=$(selvedge fabric locations shop --url http://127.0.0.1:$port 2>&1) || true
			case "$said" in $1) break ;; esac
			[ "$said" = "$last" ] || echo "waiting for $port to say $1, and not: $said"
			last=$said
			sleep 0.05
		done
	done
}
everywhere '*there is no fabric*' # one that has not heard of the end of the last one would tell of that
selvedge fabric create shop
everywhere 'fra, syd, tok'
`

// regionalCustomer creates the regions eu and us again, with the data subject eu:ana.
const regionalCustomer = `
for region in eu us; do
	selvedge region drop $region --yes || true
	selvedge region create $region --locations fra
done
selvedge collection create customers --place-by region || true
selvedge put customers/eu:ana '{"region": "eu"}'
`

// preparations are what the examples of a command need, as lines for a shell that stops at the first failure.
func preparations() map[string]string {
	quiet := " >/dev/null 2>&1 || true\n"
	airports := "selvedge import airports.dat --to airports --format csv --null '\\N' --escape '\\' --key id --overwrite --quiet " +
		"--columns id,name,city,country,iata,icao,latitude,longitude,altitude,offset,dst,zone,type,source >/dev/null\n"
	places := "selvedge collection create places" + quiet
	worker := "selvedge worker save by-country 'FOR a IN airports FILTER a.country == @c RETURN a.name' --default c=Iceland --replace >/dev/null\n"
	network := "selvedge graph drop network" + quiet + "selvedge graph create network --edges flights=airports:airports >/dev/null\n"
	noContexts := "rm -f \"$HOME/.config/selvedge/contexts.json\"\n"
	home := noContexts + "selvedge context add home --url http://127.0.0.1:8400 --anonymous --use >/dev/null\n"
	user := "selvedge user remove ana" + quiet
	ana := user + "selvedge user create ana < password.txt >/dev/null\n"
	tenants := "selvedge tenant drop acme" + quiet + "selvedge tenant drop kim_acme.example" + quiet
	acme := tenants + "selvedge tenant create acme < password.txt >/dev/null\n"
	clerk := "selvedge role set clerk --read customers >/dev/null\n"
	auth0 := `printf '{"issuer": "%s", "audience": "shop", "roles": ["read"]}' "$SELVEDGE_URL" > auth0.json` + "\n" // a provider without keys is only a warning
	articles := "selvedge collection drop by_author" + quiet + "selvedge collection drop articles" + quiet + "selvedge collection create articles --crdt views=counter,tags=set >/dev/null\n"
	keyed := "rm -rf syd syd-2026-01-31 syd.key\nselvedge encryption key > syd.key\nselvedge backup ./syd-2026-01-31 >/dev/null\n" +
		"selvedge restore ./syd-2026-01-31 --data ./syd --encryption-key-file syd.key >/dev/null\necho '{}' > ./syd/salvage-acme-shop-1767225600000.jsonl"
	program := "echo 'CREATE STREAM readings (machine STRING, temperature DOUBLE);' > averages.sql\n" +
		"echo 'INSERT INTO averages SELECT machine, avg(temperature) AS average FROM readings WINDOW TUMBLING_TIME(5 sec) GROUP BY machine;' >> averages.sql\n"
	averages := program + "selvedge pipeline deploy averages.sql >/dev/null\n"
	greet := "rm -f greet.js\nselvedge fn init greet >/dev/null\nselvedge fn deploy greet.js >/dev/null\nselvedge fn call greet >/dev/null\n"
	return map[string]string{
		"move": regionalCustomer, "erase": regionalCustomer, "erasures": shop + "selvedge region create eu --locations fra --fabric shop",
		"file":     places + "echo soup > menu.txt\nselvedge get places/p1 || selvedge put places/p1 {}",
		"apply":    "selvedge init notes",
		"pipeline": program, "pipeline deploy": program, "pipeline show": averages, "pipeline move": averages, "pipeline drop": averages,
		"fn": "rm -f greet.js", "fn init": "rm -f greet.js", "fn deploy": greet + "selvedge stream create arrivals" + quiet, "fn logs": greet,
		"fn rollback": greet + "echo 'export default () => 1' > greet.js\nselvedge fn deploy greet.js >/dev/null\n", "fn drop": greet, "fn secret": greet + "echo hunter2hunter2 > key.txt",
		"fn faults": greet, "fn faults retry": greet, "pipeline faults": averages, "pipeline faults retry": averages,
		"fn webhook": "selvedge collection create bookings" + quiet + "selvedge stream create refunds" + quiet, // nothing writes to them, so no request is sent
		"encryption": keyed, "encryption status": keyed, "encryption read": keyed,
		"": "rm -f places.jsonl", "changes": places + strings.Repeat("selvedge put places '{}' >/dev/null\n", 10),
		"collection": "selvedge collection drop articles" + quiet, "collection create": "selvedge collection drop articles" + quiet,
		"collection drop": articles, "collection events": articles, "collection list": "selvedge fabric create shop >/dev/null 2>&1 || true", "collection show": articles, "collection truncate": articles,
		"collection copy": "selvedge collection create carts" + quiet, "collection read-only": articles,
		"collection promise": articles, "collection promise add": articles, "collection promise drop": "selvedge collection promise add articles --unique slug >/dev/null",
		"context": noContexts, "context add": noContexts, "context list": home, "context remove": home, "context rename": home, "context show": home,
		"context use": home, "delete": places + "selvedge put places/p1 '{}' >/dev/null\nselvedge put places/p2 '{}' >/dev/null",
		"export": places + airports, "fabric": "selvedge fabric drop shop" + quiet, "fabric create": "selvedge fabric drop shop" + quiet,
		"fabric drop": shop, "fabric edition": "selvedge fabric create blog" + quiet, "fabric failover": shop, "fabric locations": shop, "get": places + "selvedge put places/p1 '{}' >/dev/null\nselvedge status --wait >/dev/null",
		"home":          "selvedge collection drop accounts" + quiet + "selvedge collection create accounts --strong >/dev/null\nselvedge put accounts/ana '{}' >/dev/null",
		"stream create": "selvedge stream drop arrivals" + quiet, "stream seek": "selvedge stream subscribe arrivals mail --private >/dev/null\n",
		"graph": "selvedge graph drop network" + quiet, "graph create": "selvedge graph drop network" + quiet, "graph show": network,
		"graph drop":      network + "selvedge graph create trade --edges sells=shops:goods" + quiet,
		"generate places": "selvedge collection drop places" + quiet,
		"import":          "selvedge collection drop places" + quiet + "selvedge collection drop airports" + quiet + "selvedge generate places --count 100 --out places.jsonl", "index": airports,
		"index create": airports + articles + "selvedge collection create shops" + quiet + "selvedge collection create sessions" + quiet,
		"index drop":   airports + "selvedge index create airports country --name by-country >/dev/null", "index list": airports,
		"key": "selvedge key remove deploy" + quiet, "key create": "selvedge key remove deploy" + quiet + "selvedge key remove ci" + quiet,
		"key remove": "selvedge key create deploy >/dev/null 2>&1 || true", "link heal": "selvedge link cut fra syd >/dev/null", "link set": "selvedge link heal --all >/dev/null",
		"location": "selvedge link heal --all >/dev/null\n" + shop, "location anchor": shop, "location evict": shop, "location leave": shop, "put": places, "query": airports,
		"restore": "rm -rf fra-2026-01-31\nselvedge backup ./fra-2026-01-31 >/dev/null", "user": user, "user create": user,
		"role": ana, "role get": clerk, "role remove": "selvedge user roles ana --unlimited" + quiet + clerk, "user roles": ana, "user set": ana,
		"issuer": auth0, "issuer set": auth0, "issuer remove": auth0 + "selvedge issuer set auth0 auth0.json" + quiet,
		"region": "selvedge region drop eu --yes" + quiet, "region create": "selvedge region drop eu --yes", "region list": "selvedge region create eu --locations fra",
		"key roles":     "selvedge key create deploy >/dev/null 2>&1 || true",
		"user password": user + "selvedge user create ana < password.txt >/dev/null", "user remove": user + "selvedge user create ana < password.txt >/dev/null",
		"tenant": acme, "tenant create": tenants, "tenant show": acme, "tenant set": acme, "tenant password": acme, "tenant drop": acme,
		"worker": airports + "selvedge worker delete by-country" + quiet, "worker run": airports + worker, "worker show": worker, "worker delete": worker,
		"seal": "selvedge collection drop lots" + quiet + "selvedge collection create lots --increasing highest.amount >/dev/null\n" +
			"selvedge put lots/vase '{\"highest\":{\"amount\":7}}' >/dev/null",
		"worker save": "selvedge worker delete by-country" + quiet, "backup": "rm -rf fra-2026-01-31", "site deploy": "mkdir -p dist\necho hi > dist/index.html",
	}
}

// exampleWorld is a planet, and a folder with what the examples read.
type exampleWorld struct {
	t           *testing.T
	folder      string
	port        int
	environment []string
}

func newExampleWorld(t *testing.T, shape string) *exampleWorld {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w := &exampleWorld{t: t, folder: t.TempDir(), port: testport.Take(t, 20)} // three locations, serve, and dev
	for name, text := range map[string]string{
		"customers.csv": "id;name;city\n1;Müller;Köln\n",
		"users.csv":     "city,users\nBerlin,1200\nSydney,300\n",
		"orders.csv":    "paid,zip,phone\ntrue,01234,4930123\n",
		"places.csv":    "_key,city\nfra,Frankfurt\nsyd,Sydney\n",
		"airports.dat": "16,\"Akureyri Airport\",\"Akureyri\",\"Iceland\",\"AEY\",\"BIAR\",65.6,-18.07,6,0,\"N\",\"Atlantic/Reykjavik\",\"airport\",\"OurAirports\"\n" +
			"507,\"London Heathrow Airport\",\"London\",\"United Kingdom\",\"LHR\",\"EGLL\",51.47,-0.46,83,0,\"E\",\\N,\"airport\",\"OurAirports\"\n",
		"routes.dat":  "BA,1355,LHR,507,AEY,16,,0,320\n2B,410,AER,2965,KZN,not/a/key,,0,CR2\n",
		"big.csv":     "name,n\na,1\nb,2\n",
		"report.c8ql": "FOR a IN airports FILTER a.country == 'Iceland' RETURN {name: a.name, iata: a.iata}\n",
		"new.json":    `{"name": "Lantern Books"}`, "key.txt": "demo.root.secret\n", "password.txt": "a long enough password\n", "ca.pem": "",
		"fra.yaml": fmt.Sprintf("location: {name: fra, latitude: 50.1, longitude: 8.7, city: Frankfurt, country: DE}\ndata: %s\nhttp: {listen: '127.0.0.1:%d'}\n"+
			"mesh: {listen: '127.0.0.1:%d', key: a-key-of-at-least-sixteen, create: true}\nroot-key: demo.root.secret\n", filepath.Join(w.folder, "serve"), w.port+3, w.port+4),
	} {
		if err := os.WriteFile(filepath.Join(w.folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	bin := t.TempDir()
	if err := os.Symlink(program, filepath.Join(bin, "selvedge")); err != nil {
		t.Fatal(err)
	}
	w.environment = []string{asProgram + "=1", "PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + w.folder, "TMPDIR=" + w.folder,
		fmt.Sprintf("SELVEDGE_URL=http://127.0.0.1:%d", w.port), "SELVEDGE_API_KEY=demo.root.secret", "GOCOVERDIR=" + w.folder}
	for _, name := range []string{"GOGC", "GORACE", "SELVEDGE_TEST_ENGINE"} { // the Makefile sets them to save time
		w.environment = append(w.environment, name+"="+os.Getenv(name))
	}
	line := fmt.Sprintf("selvedge dev %s --wan none --port %d --api-key demo.root.secret --root-password docs", shape, w.port)
	began := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.untilInterrupt(ctx, line, "ready", func() { began <- nil }) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !t.Failed() {
			t.Errorf("the planet: %v", err)
		}
	})
	select {
	case <-began:
	case err := <-ended:
		ended <- err
		t.Fatalf("the planet did not start: %v", err)
	}
	return w
}

// command runs a line in a shell, with the addresses that documents use turned into those of the planet.
func (w *exampleWorld) command(ctx context.Context, line string) *exec.Cmd {
	line = regexp.MustCompile(`\b84(\d\d)\b`).ReplaceAllStringFunc(line, func(s string) string {
		n, _ := strconv.Atoi(s[len(s)-2:])
		return strconv.Itoa(w.port + n)
	})
	c := exec.CommandContext(ctx, "sh", "-c", line)
	c.Dir, c.Env = w.folder, w.environment
	c.WaitDelay = examplePatience // how fast a planet ends is for other tests
	return c
}

func (w *exampleWorld) shell(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), examplePatience)
	defer cancel()
	out, err := w.command(ctx, "set -e\n"+script).CombinedOutput()
	return string(out), err
}

// try runs one line of an example.
func (w *exampleWorld) try(path, line string) {
	w.t.Helper()
	for _, l := range atTerminal() {
		if line == l {
			return
		}
	}
	if endless().MatchString(line) {
		ctx, cancel := context.WithTimeout(context.Background(), examplePatience)
		defer cancel()
		mark := ""
		line, _, _ = strings.Cut(line, "#")
		if strings.Contains(line, "selvedge dev") {
			line, mark = strings.TrimSpace(line)+fmt.Sprintf(" --port %d", w.port+8), "ready" // the last one counts
		} else if strings.Contains(line, "selvedge serve") {
			mark = "ready"
		} else if script := told()[strings.TrimSpace(line)]; script != "" {
			var writing sync.WaitGroup
			writing.Go(func() { w.repeat(ctx, script) })
			defer writing.Wait()
			defer cancel()
		}
		if err := w.untilInterrupt(ctx, line, mark, cancel); err != nil {
			w.t.Errorf("%s: %s: %v", path, line, err)
		}
		return
	}
	out, err := w.shell(line)
	if want, fails := failing()[line]; fails {
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != exitFailed || !strings.Contains(out, want) {
			w.t.Errorf("%s: %s: %v, want it to fail with %s\n%s", path, line, err, want, out)
		}
		return
	}
	if err != nil {
		w.t.Errorf("%s: %s: %v\n%s", path, line, err, out)
	}
}

// told maps commands that follow changes to commands that write something for them to print.
func told() map[string]string {
	return map[string]string{"selvedge changes": "exec selvedge put places '{}'", "selvedge stream read arrivals": "exec selvedge stream publish arrivals '{}'",
		"selvedge fn logs greet --follow": "exec selvedge fn call greet", "selvedge fn dev greet.js": "exec selvedge fn call greet"}
}

// repeat runs a script again and again.
func (w *exampleWorld) repeat(ctx context.Context, script string) {
	for ctx.Err() == nil {
		_ = w.command(ctx, script).Run()
	}
}

// untilInterrupt runs a line, calls begun when a line of its output is the mark (or with the first one, without a mark),
// and interrupts it when the context ends. It is to have begun, and to end well then.
func (w *exampleWorld) untilInterrupt(ctx context.Context, line, mark string, begun func()) error {
	c := w.command(ctx, "exec env "+line)
	var told bytes.Buffer
	c.Stderr = &told
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGINT) }
	out, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	seen := false
	for lines.Scan() {
		if !seen && (mark == "" || lines.Text() == mark) {
			seen = true
			begun()
		}
	}
	_, _ = io.Copy(io.Discard, out)
	if err := c.Wait(); err != nil && (c.ProcessState == nil || c.ProcessState.ExitCode() != exitDone) {
		return fmt.Errorf("%w\n%s", err, told.String())
	}
	if !seen {
		return fmt.Errorf("it ended before it had begun, without a line %q\n%s", mark, told.String())
	}
	return nil
}
