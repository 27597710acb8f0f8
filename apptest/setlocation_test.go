package apptest

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
)

// setLocation is a location of several replica sets, with one process for each machine. Machine i belongs to set i/perSet.
type setLocation struct {
	t           testing.TB
	binary      string
	folder      string
	perSet      int
	environment []string // DATA stands for the machine's data folder
	ports       []int    // of each machine: for clients, then for locations and for machines
	processes   []*process
}

func newSetLocation(t testing.TB, binary string, perSet int, environment ...string) *setLocation {
	return &setLocation{t: t, binary: binary, folder: t.TempDir(), perSet: perSet, environment: environment}
}

func setName(set int) string { return string(rune('a' + set)) }

func (l *setLocation) data(i int) string { return filepath.Join(l.folder, fmt.Sprint("data", i)) }

// addSets starts further sets with the settings of the manual.
func (l *setLocation) addSets(count int) {
	page, err := os.ReadFile("../docs/operate/sets.md")
	must(l.t, err)
	for range count * l.perSet {
		i := len(l.ports)
		l.ports, l.processes = append(l.ports, testport.Take(l.t, 3)), append(l.processes, nil)
		address := func(i, kind int) string { return fmt.Sprintf("127.0.0.1:%d", l.ports[i]+kind) }
		set, name := setName(i/l.perSet), fmt.Sprint(setName(i/l.perSet), i%l.perSet+1)
		machine := fmt.Sprintf("machine: {name: %s, listen: %q}", name, address(i, 2))
		if set != "a" {
			machine = strings.NewReplacer("set: b", "set: "+set, "b1", name, "HOST_B1:8600", address(i, 2), "HOST_A1:8600", address(0, 2), "HOST_A2:8600", address(l.perSet-1, 2)).
				Replace(regexp.MustCompile(`(?m)^machine: .*`).FindString(string(page)))
		}
		if founder := i - i%l.perSet; founder != i {
			machine = strings.Replace(machine, "}", fmt.Sprintf(", join: [%q]}", address(founder, 2)), 1)
		}
		text := fmt.Sprintf("location: {name: fra}\ndata: %s\nroot-key: %s\nhttp: {listen: %q}\nmesh: {listen: %q, key: a-key-for-all-of-them, create: true}\n%s\n",
			l.data(i), apiKey, address(i, 0), address(i, 1), machine)
		must(l.t, os.WriteFile(l.data(i)+".yaml", []byte(text), 0o600))
		l.launch(i)
	}
	if sets := len(l.ports) / l.perSet; sets > 1 {
		until(l.t, "all sets are up", func() string {
			return describeMismatch(strings.Count(l.rest(0, "_system").send("GET", "/sets", nil).body, `"state":"up"`), sets, nil)
		})
	}
}

func (l *setLocation) launch(machines ...int) {
	for _, i := range machines {
		var environment []string
		for _, setting := range l.environment {
			environment = append(environment, strings.ReplaceAll(setting, "DATA", l.data(i)))
		}
		l.processes[i] = startBinary(l.t, l.binary, l.folder, environment, "serve", "--config", l.data(i)+".yaml")
	}
	for _, i := range machines {
		l.processes[i].waitReady()
	}
}

// crash kills machines, and starts them again.
func (l *setLocation) crash(machines ...int) {
	for _, i := range machines {
		l.processes[i].kill()
	}
	l.launch(machines...)
}

func (l *setLocation) all() (machines []int) {
	for i := range l.ports {
		machines = append(machines, i)
	}
	return machines
}

func (l *setLocation) rest(i int, fabric string) restClient {
	return restClient{port: l.ports[i], prefix: "/_fabric/" + fabric}
}

func (l *setLocation) post(fabric, path string, body any) restReply {
	l.t.Helper()
	reply := l.rest(0, fabric).send("POST", path, body)
	if !reply.ok() {
		l.t.Fatalf("POST %s: %s", path, reply)
	}
	return reply
}

func (l *setLocation) client(i int, cfg client.Config) *client.Client {
	cfg.URL, cfg.APIKey, cfg.Fabric, cfg.Deadline = url(l.ports[i]), apiKey, "shop", patience
	c, err := client.New(cfg)
	must(l.t, err)
	l.t.Cleanup(c.CloseIdle)
	return c
}

// createShop makes the fabric shop with the collection c, which is global without shards.
func (l *setLocation) createShop(shards int) {
	l.post("_system", "/database", object{"name": "shop"})
	collection := object{"name": "c"}
	if shards > 0 {
		collection["placement"] = object{"shardBy": "_key", "shards": shards}
	}
	l.post("shop", "/collection", collection)
}

// servingSets returns the set of each scope that is not moving.
func (l *setLocation) servingSets() map[string]int {
	var reply struct {
		Result []struct {
			Name   string
			Scopes []struct {
				Fabric  string
				Passive bool
				Move    *struct{}
			}
		}
	}
	l.rest(0, "_system").send("GET", "/sets", nil).decode(&reply)
	sets := map[string]int{}
	for _, set := range reply.Result {
		for _, scope := range set.Scopes {
			if !scope.Passive && scope.Move == nil {
				sets[scope.Fabric] = int(set.Name[0] - 'a')
			}
		}
	}
	return sets
}

func (l *setLocation) beginMove(scope string, to int) {
	until(l.t, "the move begins", func() string {
		if reply := l.rest(0, "_system").send("POST", "/sets/"+setName(to)+"/fabrics", object{"fabric": scope, "force": true}); !reply.ok() {
			return reply.String()
		}
		return ""
	})
}

func (l *setLocation) awaitMove(scope string, to int) {
	untilWithin(l.t, 5*patience, "the move ends", func() string {
		set, settled := l.servingSets()[scope]
		return describeMismatch([]any{set, settled}, []any{to, true}, nil)
	})
}

// randomRow returns a document whose text is the same for a number, and does not compress below three quarters.
func randomRow(number int64, bytes int) map[string]string {
	var seed [32]byte
	key := fmt.Sprint("k", number)
	copy(seed[:], key)
	random := make([]byte, bytes*3/4)
	_, _ = rand.NewChaCha8(seed).Read(random)
	return map[string]string{"_key": key, "text": base64.StdEncoding.EncodeToString(random)}
}
