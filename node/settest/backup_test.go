package settest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/backup/s3"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// backupBucket is an object store in memory.
type backupBucket struct{ objects sync.Map }

func (b *backupBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	name := strings.TrimPrefix(r.URL.Path, "/backups/")
	switch stored, found := b.objects.Load(name); {
	case err != nil, r.URL.Query().Has("versioning"):
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodPut:
		b.objects.Store(name, body)
	case name == "":
		fmt.Fprint(w, "<ListBucketResult>")
		for name, data := range b.objects.Range {
			if strings.HasPrefix(name.(string), r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(data.([]byte)))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case found:
		w.Header().Set("Last-Modified", "Sat, 01 Jan 2000 00:00:00 GMT")
		_, _ = w.Write(stored.([]byte))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// backupPlanet has the sets a and b at fra.
type backupPlanet struct{ *planet }

// create makes a fabric with one row in the collection c.
func (p backupPlanet) create(fabric, set string) {
	p.Helper()
	p.call("fra/a1", "_system", `POST /database {"name": "`+fabric+`"}`)
	p.move(fabric, "fra/"+set)
	p.call("fra/a1", fabric, `POST /collection {"name": "c"}`)
	p.call("fra/a1", fabric, `POST /document/c {}`)
}

// addPeople gives shop a region in a set, with two data subjects.
func (p backupPlanet) addPeople(set string) {
	p.Helper()
	p.call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"]}`)
	p.call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.move("shop.eu", "fra/"+set)
	p.call("fra/a1", "shop", `POST /document/people [{"_key": "eu:ana", "region": "eu"}, {"_key": "eu:bob", "region": "eu"}]`)
}

func (p backupPlanet) backUp(machine string) string {
	p.Helper()
	folder := filepath.Join(p.TempDir(), "backup")
	p.eventually(func() error { return p.client(machine, "_system").Backup(p.ctx(), folder) })
	return folder
}

// restore stops a location, or its set r.Set, and gives the machines restored folders.
func (p backupPlanet) restore(location string, r node.Restorer) {
	p.Helper()
	p.stop(location + "/" + r.Set)
	machines := p.find(location + "/" + r.Set)
	r.Data, r.Encryption = p.TempDir(), machines[0].config.Encryption
	r.OnMissing = func(_, name string) { p.Errorf("%s is reported as missing", name) }
	_, err := r.Run(p.ctx())
	p.must(err)
	for _, m := range machines {
		m.config.Mesh.Create, m.config.Mesh.Join = false, nil
		for _, first := range p.find("") {
			if first.config.Machine.Name == "a1" {
				m.config.Mesh.Join = append(m.config.Mesh.Join, first.config.Mesh.Listen)
			}
		}
		if m.config.Data = r.Data; r.Set == "" {
			m.config.Data = filepath.Join(r.Data, m.config.Machine.Set)
		}
	}
}

// wantRows waits until each machine is ready and counts that many rows.
func (p backupPlanet) wantRows(fabric, collection string, want int64) {
	p.Helper()
	for _, m := range p.find("") {
		p.eventually(func() error {
			endpoint := strings.TrimSuffix(m.config.Location.Name+"."+m.config.Machine.Set, ".a")
			if health := p.fixture.Owner(endpoint).Health(); !health.Ready {
				return fmt.Errorf("%s: %v", m.name, health.Reasons)
			}
			reply, err := p.try(m.name, fabric, `POST /cursor {"query": "FOR d IN `+collection+` RETURN 1"}`, "Selvedge-Deadline: 2s")
			if got := int64(len(field(reply, "result").Items())); err == nil && got != want {
				err = fmt.Errorf("%s of %s has %d rows at %s, want %d", collection, fabric, got, m.name, want)
			}
			return err
		})
	}
}

// wantOneServer adds a row through each set, which two serving copies would not both have.
func (p backupPlanet) wantOneServer(fabric string, rows int64) {
	p.Helper()
	p.wantRows(fabric, "c", rows)
	for _, machine := range []string{"fra/a1", "fra/b1"} {
		p.call(machine, fabric, `POST /document/c {}`)
	}
	p.wantRows(fabric, "c", rows+2)
}

func (p backupPlanet) wantIsolated(r node.Restorer, scope, collection string, want int64) {
	p.Helper()
	r.Data, r.Encryption = p.TempDir(), p.find("")[0].config.Encryption
	isolated, err := r.OpenIsolated(p.ctx(), tenant, scope)
	p.must(err)
	defer func() { p.must(isolated.Close(p.ctx())) }()
	fabric, name := region.SplitFabric(scope)
	c, err := client.New(client.Config{URL: isolated.URL(), HTTP: isolated.HTTP, Fabric: fabric})
	p.must(err)
	if got, err := c.InRegion(name).Count(p.ctx(), collection); err != nil || got != want {
		p.Fatalf("the isolated copy of %s has %d rows, want %d: %v", scope, got, want, err)
	}
}

func TestEncryptedFolderHasAllSets(t *testing.T) {
	t.Parallel()
	p, encryption := backupPlanet{newPlanet(t)}, node.EncryptionConfig{Key: node.NewEncryptionKey()}
	p.configure = func(c *node.Config) { c.Encryption = encryption }
	p.add("fra/a1", "fra/b1")
	p.create("shop", "a")
	p.addPeople("b")
	r := node.Restorer{Backup: p.backUp("fra/b1"), Alone: true, Erasures: map[node.RegionName][]string{{Tenant: tenant, Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}}
	if sample, err := os.ReadFile(filepath.Join(r.Backup, "SELVEDGE-SETS")); string(sample) != `{"version":1,"sets":["a","b"]}` {
		t.Fatal(string(sample), err)
	}
	p.wantError(p.fixture.Owner("fra").Backup(p.ctx(), r.Backup), "exists already")
	if report, err := node.Verify(p.ctx(), r.Backup, encryption, nil); err != nil || report.Err() != nil || !report.Clean {
		t.Fatal(report, err)
	}
	p.stop("fra/b")
	p.wantError(p.fixture.Owner("fra").Backup(p.ctx(), r.Backup+"2"), "set b cannot be backed up")
	p.wantIsolated(r, "shop.eu", "people", 1)

	p.restore("fra", r)
	single := p.find("fra/a1")[0].config
	single.Machine = node.DefaultConfig().Machine
	_, err := node.Start(p.ctx(), single)
	p.wantError(err, "machine.name", "one replica set of several")
	p.start("fra/a")
	_, err = p.try("fra/a1", "shop", "GET /collection", "Selvedge-Deadline: 100ms")
	if err == nil || strings.Contains(err.Error(), " 404 ") {
		t.Fatalf("a fabric that another set may have must wait: %v", err)
	}
	p.start("fra/b")
	p.wantOneServer("shop", 1)
	p.add("fra/b2")
	p.wantRows("shop", "people", 1)
	p.move("shop", "fra/b")
	p.wantIsolated(node.Restorer{Backup: p.backUp("fra/b2")}, "shop", "c", 3)

	p.must(os.RemoveAll(filepath.Join(r.Backup, "b")))
	_, err = node.Verify(p.ctx(), r.Backup, encryption, nil)
	p.wantError(err, "lacks set b")
	p.wantError(node.Restore(p.ctx(), r.Backup, t.TempDir(), true, encryption), "lacks set b")
	_, err = node.Restorer{Backup: filepath.Join(r.Backup, "a"), Set: "b", Data: t.TempDir(), Encryption: encryption}.Run(p.ctx())
	p.wantError(err, "that of set a")
}

// newBucketPlanet returns a planet with a continuous backup.
func newBucketPlanet(t *testing.T, bucket http.Handler) backupPlanet {
	server := httptest.NewServer(bucket)
	t.Cleanup(server.Close)
	p, keys := backupPlanet{newPlanet(t)}, node.EncryptionConfig{Key: node.NewEncryptionKey()}
	p.configure = func(c *node.Config) {
		c.Backup.To = "s3://backups"
		c.Backup.ObjectStore = node.ObjectStoreConfig{Keys: keys, S3: s3.Config{Endpoint: server.URL, Region: "here", AccessKey: "id", SecretKey: "secret"}}
	}
	p.add("fra/a1", "fra/b1")
	p.eventually(func() error { return p.fixture.Owner("fra").Backup(p.ctx(), "s3://backups") })
	return p
}

// backupInstant returns a time after all earlier writes, and before all later ones.
func backupInstant() *time.Time {
	at := time.UnixMilli(env.RealClock().WallMs() + 1)
	_ = env.Sleep(context.Background(), env.RealClock(), 2*time.Millisecond)
	return &at
}

func TestSetsAreRestoredToAnyStepOfAMove(t *testing.T) {
	t.Parallel()
	bucket, times := new(backupBucket), new(sync.Map)
	p := newBucketPlanet(t, bucket)
	times.Store("uncreated", backupInstant())
	p.create("shop", "a")
	p.addPeople("a")
	hook := func(_, step string) bool {
		times.LoadOrStore(step, backupInstant())
		return false
	}
	p.onStep.Store(&hook)
	p.move("shop", "fra/b")
	times.Store("listed", backupInstant())
	p.move("shop.eu", "fra/b")
	p.call("fra/b1", "shop", `POST /regions/eu/erasures {"subject": "eu:ana"}`)
	p.wantRows("shop", "people", 1)
	p.stop("")
	for _, m := range p.find("") {
		m.config.Backup.To = ""
	}
	repository, release, err := p.find("")[0].config.Backup.ObjectStore.OpenRepository(p.ctx(), "s3://backups", "", node.EncryptionConfig{})
	p.must(err)
	defer release()
	at := func(set, step string) node.Restorer {
		r := node.Restorer{Set: set, Alone: true}
		instant, _ := times.Load(step)
		p.must(r.UseRepository(p.ctx(), repository, backup.Point{Time: instant.(*time.Time)}))
		return r
	}
	p.wantIsolated(at("", "applied"), "shop", "c", 1)
	for _, steps := range [][2]string{{"copying", "copying"}, {"applied", "applied"}, {"copying", "listed"}, {"handed-over", "uncreated"}} {
		if t.Log(steps); steps[0] == steps[1] {
			p.restore("fra", at("", steps[0]))
		} else {
			p.restore("fra", at("a", steps[0]))
			p.restore("fra", at("b", steps[1]))
		}
		p.start("")
		p.wantOneServer("shop", 1)
		p.wantRows("shop", "people", 1) // only the history of set b has the erasure
	}
	histories, err := node.SetRepositories(p.ctx(), repository)
	p.must(err)
	p.must(node.CheckSetHistories(p.ctx(), histories))
	delete(histories, "b")
	p.wantError(node.CheckSetHistories(p.ctx(), histories), "lacks set b")
	for name := range bucket.objects.Range {
		if strings.Contains(name.(string), "/fra.b/") {
			bucket.objects.Delete(name)
		}
	}
	r := at("", "listed")
	r.Data = t.TempDir()
	_, err = r.Run(p.ctx())
	p.wantError(err, "lacks set b")
}

func TestBackupHoldsHandovers(t *testing.T) {
	t.Parallel()
	bucket, uploading, resume := new(backupBucket), make(chan struct{}), make(chan struct{})
	signal, release := sync.OnceFunc(func() { close(uploading) }), sync.OnceFunc(func() { close(resume) })
	p := newBucketPlanet(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/backups/slow/chunks/fra/") {
			signal()
			<-resume
		}
		bucket.ServeHTTP(w, r)
	}))
	defer release()
	p.create("shop", "b")
	done, attempts := make(chan error, 1), 0
	go func() {
		defer signal()
		done <- p.fixture.Owner("fra").Backup(t.Context(), "s3://backups/slow")
	}()
	<-uploading
	hook := func(_, step string) bool {
		if step == "copying" {
			if attempts++; attempts == 15 {
				release()
			}
		} else if step == "closed" && attempts < 15 {
			t.Error("a handover has begun during the backup")
		}
		return false
	}
	p.onStep.Store(&hook)
	p.move("shop", "fra/a")
	release()
	p.must(<-done)
}

func TestOneSetGoesBackBesideTheOther(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ old, other, from string }{{"a", "b", "backup"}, {"a", "b", "disk"}, {"b", "a", "disk"}} {
		t.Run(c.old+" from its "+c.from, func(t *testing.T) {
			t.Parallel()
			p := backupPlanet{newPlanet(t, "fra/a1", "fra/b1")}
			p.create("shop", c.old)
			p.create("leaves", c.old)
			m, folder := p.find("fra/" + c.old)[0], t.TempDir()
			if c.from == "disk" {
				p.stop(m.name)
				p.must(os.CopyFS(folder, os.DirFS(m.config.Data)))
				p.start(m.name)
			} else {
				folder = p.backUp("fra/a1")
			}
			p.move("leaves", "fra/"+c.other)
			p.call("fra/a1", "leaves", `POST /document/c {}`)
			p.create("newer", c.other)
			p.addPeople(c.other)

			if p.stop(m.name); c.from == "disk" {
				m.config.Data = folder
			} else {
				p.restore("fra", node.Restorer{Backup: folder, Set: c.old})
			}
			if c.old == "b" { // it starts while no set can tell it what has moved
				p.stop("fra/a")
				m.config.Machine.StartAlone = true
			}
			p.start(m.name)
			p.start("")
			p.wantRows("newer", "c", 1)
			p.wantOneServer("leaves", 2)
			p.wantOneServer("shop", 1)
			p.move("shop", "fra/"+c.other)
			p.wantRows("shop", "people", 2)
		})
	}
}

func TestRestoreKeepsOutErasedSubjectsAndLaterTenants(t *testing.T) {
	t.Parallel()
	p := backupPlanet{newPlanet(t, "fra/a1", "fra/b1")}
	p.create("shop", "a")
	p.addPeople("b")
	p.call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
	p.move("shop.us", "fra/a")
	p.eventually(func() error {
		return p.replyHas("fra/a1", "shop", `POST /regions/eu/moves {"subject": "eu:ana", "to": "us"}`, `"movedTo":"us:`)
	})
	folder := p.backUp("fra/a1")
	p.call("fra/a1", "_system", `POST /tenant {"name": "acme", "passwd": "a long password"}`)
	p.must(p.fixture.Owner("fra").CreateFabric(p.ctx(), "acme", api.FabricSpec{Name: "private", Metadata: value.Object()}))
	p.eventually(func() error { return p.fixture.Owner("fra").MoveToSet(p.ctx(), "acme", "private", "b", true) })
	p.call("fra/a1", "acme/_system", `POST /database {"name": "parent"}`)
	p.call("fra/a1", "acme/parent", `POST /regions {"name": "eu", "locations": ["fra"]}`)
	for scope, set := range map[string]string{"parent": "a", "parent.eu": "b"} {
		p.eventually(func() error { return p.fixture.Owner("fra").MoveToSet(p.ctx(), "acme", scope, set, true) })
	}
	for _, fabric := range []string{"acme/private", "acme/parent", "_system"} { // no log entry has the whole document
		for _, request := range []string{`POST /collection {"name": "c"}`, `POST /document/c {"_key": "k", "a": 1}`, `PATCH /document/c/k {"b": 2}`} {
			p.call("fra/a1", fabric, request)
		}
	}
	for _, request := range []string{`POST /collection {"name": "m", "timeseries": {"time": "at", "values": ["v"]}}`, `POST /document/m {"at": 1, "v": 7}`,
		"POST /streams/news?global=true", `POST /streams/news/messages [{"value": "extra"}]`, `POST /redis/redis0 ["HSET","hash","field","member"]`,
		`POST /document/c {"_key": "owner"}`, "PUT /files/c/owner/photo bytes"} {
		p.call("fra/a1", "acme/private", request)
	}

	p.call("fra/a1", "shop", "DELETE /regions/us?force=true") // so that no list has ana's name in the backup
	p.eventually(func() error { return p.replyHas("fra/a1", "shop", "GET /erasures/dropped", `"region":"us"`) })
	r := p.restorerWithLists()
	r.Backup, r.Set, r.Erasures = folder, "a", map[node.RegionName][]string{{Tenant: tenant, Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}
	p.restore("fra", r)
	p.start("")
	p.wantRows("shop", "people", 1)
	p.awaitNoCopy("acme", "private", "fra.b")
	for _, fabric := range []string{"acme-private", "acme-parent", "_system"} {
		p.awaitSalvage("fra/b1", fabric, `"value":{"a":1,"b":2}`)
	}
	files, err := filepath.Glob(filepath.Join(p.find("fra/b1")[0].config.Data, "salvage-acme-private-*"))
	p.must(err)
	data, err := os.ReadFile(files[0])
	p.must(err)
	_, afterLog, _ := strings.Cut(string(data), `"value":{"a":1,"b":2}`) // the collections follow the log, by name
	for _, text := range []string{`"v":7`, `"payload":"extra"`, `"member"`} {
		if !strings.Contains(afterLog, text) {
			t.Errorf("the salvage file lacks %s: %s", text, afterLog)
		}
	}
	if strings.Count(string(data), "Ynl0ZXM=") < 2 {
		t.Errorf("only the log has the bytes of the file: %s", data)
	}
}
