package settest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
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
type backupPlanet struct{ *testplanet.Planet }

// create makes a fabric with one row in the collection c.
func (p backupPlanet) create(fabric, set string) {
	p.Helper()
	p.Call("fra/a1", "_system", `POST /database {"name": "`+fabric+`"}`)
	p.Move(fabric, "fra/"+set)
	p.Call("fra/a1", fabric, `POST /collection {"name": "c"}`)
	p.Call("fra/a1", fabric, `POST /document/c {}`)
}

// addPeople gives shop a region in a set, with two data subjects.
func (p backupPlanet) addPeople(set string) {
	p.Helper()
	p.Call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"]}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.Move("shop.eu", "fra/"+set)
	p.Call("fra/a1", "shop", `POST /document/people [{"_key": "eu:ana", "region": "eu"}, {"_key": "eu:bob", "region": "eu"}]`)
}

func (p backupPlanet) backUp(machine string) string {
	p.Helper()
	folder := filepath.Join(p.TempDir(), "backup")
	p.Eventually(func() error { return p.Client(machine, "_system").Backup(p.Ctx(), folder) })
	return folder
}

// restore stops a location, or its set r.Set, and gives the machines restored folders.
func (p backupPlanet) restore(location string, r node.Restorer) {
	p.Helper()
	p.Stop(location + "/" + r.Set)
	machines := p.Find(location + "/" + r.Set)
	r.Data, r.Encryption = p.TempDir(), machines[0].Config.Encryption
	r.OnMissing = func(_, name string) { p.Errorf("%s is reported as missing", name) }
	_, err := r.Run(p.Ctx())
	p.Must(err)
	for _, m := range machines {
		m.Config.Mesh.Create, m.Config.Mesh.Join = false, nil
		for _, first := range p.Find("") {
			if first.Config.Machine.Name == "a1" {
				m.Config.Mesh.Join = append(m.Config.Mesh.Join, first.Config.Mesh.Listen)
			}
		}
		if m.Config.Data = r.Data; r.Set == "" {
			m.Config.Data = filepath.Join(r.Data, m.Config.Machine.Set)
		}
	}
}

// wantRows waits until each machine is ready and counts that many rows.
func (p backupPlanet) wantRows(fabric, collection string, want int64) {
	p.Helper()
	for _, m := range p.Find("") {
		p.Eventually(func() error {
			endpoint := strings.TrimSuffix(m.Config.Location.Name+"."+m.Config.Machine.Set, ".a")
			if health := p.Fixture.Owner(endpoint).Health(); !health.Ready {
				return fmt.Errorf("%s: %v", m.Name, health.Reasons)
			}
			reply, err := p.Try(m.Name, fabric, `POST /cursor {"query": "FOR d IN `+collection+` RETURN 1"}`, "Selvedge-Deadline: 2s")
			if got := int64(len(field(reply, "result").Items())); err == nil && got != want {
				err = fmt.Errorf("%s of %s has %d rows at %s, want %d", collection, fabric, got, m.Name, want)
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
		p.Call(machine, fabric, `POST /document/c {}`)
	}
	p.wantRows(fabric, "c", rows+2)
}

func (p backupPlanet) wantIsolated(r node.Restorer, scope, collection string, want int64) {
	p.Helper()
	r.Data, r.Encryption = p.TempDir(), p.Find("")[0].Config.Encryption
	isolated, err := r.OpenIsolated(p.Ctx(), tenant, scope)
	p.Must(err)
	defer func() { p.Must(isolated.Close(p.Ctx())) }()
	fabric, name := region.SplitFabric(scope)
	c, err := client.New(client.Config{URL: isolated.URL(), HTTP: isolated.HTTP, Fabric: fabric})
	p.Must(err)
	if got, err := c.InRegion(name).Count(p.Ctx(), collection); err != nil || got != want {
		p.Fatalf("the isolated copy of %s has %d rows, want %d: %v", scope, got, want, err)
	}
}

func TestEncryptedFolderHasAllSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, encryption := backupPlanet{testplanet.New(t)}, node.EncryptionConfig{Key: node.NewEncryptionKey()}
		p.Configure = func(c *node.Config) { c.Encryption = encryption }
		p.Add("fra/a1", "fra/b1")
		p.create("shop", "a")
		p.addPeople("b")
		r := node.Restorer{Backup: p.backUp("fra/b1"), Alone: true, Erasures: map[node.RegionName][]string{{Tenant: tenant, Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}}
		if sample, err := os.ReadFile(filepath.Join(r.Backup, "SELVEDGE-SETS")); string(sample) != `{"version":1,"sets":["a","b"]}` {
			t.Fatal(string(sample), err)
		}
		p.WantError(p.Fixture.Owner("fra").Backup(p.Ctx(), r.Backup), "exists already")
		if report, err := node.Verify(p.Ctx(), r.Backup, encryption, nil); err != nil || report.Err() != nil || !report.Clean {
			t.Fatal(report, err)
		}
		p.Stop("fra/b")
		p.WantError(p.Fixture.Owner("fra").Backup(p.Ctx(), r.Backup+"2"), "set b cannot be backed up")
		p.wantIsolated(r, "shop.eu", "people", 1)

		p.restore("fra", r)
		first := &p.Find("fra/a1")[0].Config
		machine := first.Machine
		first.Machine = node.DefaultConfig().Machine
		p.WantError(p.TryStart("fra/a1"), "machine.name", "one replica set of several")
		first.Machine = machine
		p.Start("fra/a")
		_, err := p.Try("fra/a1", "shop", "GET /collection", "Selvedge-Deadline: 100ms")
		if err == nil || strings.Contains(err.Error(), " 404 ") {
			t.Fatalf("a fabric that another set may have must wait: %v", err)
		}
		p.Start("fra/b")
		p.wantOneServer("shop", 1)
		p.Add("fra/b2")
		p.wantRows("shop", "people", 1)
		p.Move("shop", "fra/b")
		p.wantIsolated(node.Restorer{Backup: p.backUp("fra/b2")}, "shop", "c", 3)

		p.Must(os.RemoveAll(filepath.Join(r.Backup, "b")))
		_, err = node.Verify(p.Ctx(), r.Backup, encryption, nil)
		p.WantError(err, "lacks set b")
		p.WantError(node.Restore(p.Ctx(), r.Backup, t.TempDir(), true, encryption), "lacks set b")
		_, err = node.Restorer{Backup: filepath.Join(r.Backup, "a"), Set: "b", Data: t.TempDir(), Encryption: encryption}.Run(p.Ctx())
		p.WantError(err, "that of set a")
	})
}

// newBucketPlanet returns a planet with a continuous backup.
func newBucketPlanet(t *testing.T, bucket http.Handler) backupPlanet {
	server := testnet.NewServer(t, bucket)
	t.Cleanup(server.Close)
	p, keys := backupPlanet{testplanet.New(t)}, node.EncryptionConfig{Key: node.NewEncryptionKey()}
	p.Configure = func(c *node.Config) {
		c.Backup.To = "s3://backups"
		c.Backup.ObjectStore = node.ObjectStoreConfig{Keys: keys, S3: s3.Config{Endpoint: server.URL, Region: "here", AccessKey: "id", SecretKey: "secret"}}
		p.Fixture.Connect(&c.Backup.ObjectStore, p.Network.Host(testnet.Client))
	}
	p.Add("fra/a1", "fra/b1")
	p.Eventually(func() error { return p.Fixture.Owner("fra").Backup(p.Ctx(), "s3://backups") })
	return p
}

// backupInstant returns a time after all earlier writes, and before all later ones.
func backupInstant() *time.Time {
	at := time.UnixMilli(env.RealClock().WallMs() + 1)
	_ = env.Sleep(context.Background(), env.RealClock(), 2*time.Millisecond)
	return &at
}

func TestSetsAreRestoredToAnyStepOfAMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		bucket, times := new(backupBucket), new(sync.Map)
		p := newBucketPlanet(t, bucket)
		times.Store("uncreated", backupInstant())
		p.create("shop", "a")
		p.addPeople("a")
		hook := func(_, step string) bool {
			times.LoadOrStore(step, backupInstant())
			return false
		}
		p.MoveHook.Store(&hook)
		p.Move("shop", "fra/b")
		times.Store("listed", backupInstant())
		p.Move("shop.eu", "fra/b")
		p.Call("fra/b1", "shop", `POST /regions/eu/erasures {"subject": "eu:ana"}`)
		p.wantRows("shop", "people", 1)
		p.Stop("")
		for _, m := range p.Find("") {
			m.Config.Backup.To = ""
		}
		repository, release, err := p.Find("")[0].Config.Backup.ObjectStore.OpenRepository(p.Ctx(), "s3://backups", "", node.EncryptionConfig{})
		p.Must(err)
		defer release()
		at := func(set, step string) node.Restorer {
			r := node.Restorer{Set: set, Alone: true}
			instant, _ := times.Load(step)
			p.Must(r.UseRepository(p.Ctx(), repository, backup.Point{Time: instant.(*time.Time)}))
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
			p.Start("")
			p.wantOneServer("shop", 1)
			p.wantRows("shop", "people", 1) // only the history of set b has the erasure
		}
		histories, err := node.SetRepositories(p.Ctx(), repository)
		p.Must(err)
		p.Must(node.CheckSetHistories(p.Ctx(), histories))
		delete(histories, "b")
		p.WantError(node.CheckSetHistories(p.Ctx(), histories), "lacks set b")
		for name := range bucket.objects.Range {
			if strings.Contains(name.(string), "/fra.b/") {
				bucket.objects.Delete(name)
			}
		}
		r := at("", "listed")
		r.Data = t.TempDir()
		_, err = r.Run(p.Ctx())
		p.WantError(err, "lacks set b")
	})
}

func TestBackupHoldsHandovers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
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
			done <- p.Fixture.Owner("fra").Backup(t.Context(), "s3://backups/slow")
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
		p.MoveHook.Store(&hook)
		p.Move("shop", "fra/a")
		release()
		p.Must(<-done)
	})
}

func TestOneSetGoesBackBesideTheOther(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ old, other, from string }{{"a", "b", "backup"}, {"a", "b", "disk"}, {"b", "a", "disk"}} {
		t.Run(c.old+" from its "+c.from, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1")}
				p.create("shop", c.old)
				p.create("leaves", c.old)
				m, folder := p.Find("fra/" + c.old)[0], t.TempDir()
				if c.from == "disk" {
					p.Stop(m.Name)
					p.Must(os.CopyFS(folder, os.DirFS(m.Config.Data)))
					p.Start(m.Name)
				} else {
					folder = p.backUp("fra/a1")
				}
				p.Move("leaves", "fra/"+c.other)
				p.Call("fra/a1", "leaves", `POST /document/c {}`)
				p.create("newer", c.other)
				p.addPeople(c.other)

				if p.Stop(m.Name); c.from == "disk" {
					m.Config.Data = folder
				} else {
					p.restore("fra", node.Restorer{Backup: folder, Set: c.old})
				}
				if c.old == "b" { // it starts while no set can tell it what has moved
					p.Stop("fra/a")
					m.Config.Machine.StartAlone = true
				}
				p.Start(m.Name)
				p.Start("")
				p.wantRows("newer", "c", 1)
				p.wantOneServer("leaves", 2)
				p.wantOneServer("shop", 1)
				p.Move("shop", "fra/"+c.other)
				p.wantRows("shop", "people", 2)
			})
		})
	}
}

func TestRestoreKeepsOutErasedSubjectsAndLaterTenants(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1")}
		p.create("shop", "a")
		p.addPeople("b")
		p.Call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
		p.Move("shop.us", "fra/a")
		p.Eventually(func() error {
			return replyHas(p.Planet, "fra/a1", "shop", `POST /regions/eu/moves {"subject": "eu:ana", "to": "us"}`, `"movedTo":"us:`)
		})
		folder := p.backUp("fra/a1")
		p.Call("fra/a1", "_system", `POST /tenant {"name": "acme", "passwd": "a long password"}`)
		p.Must(p.Fixture.Owner("fra").CreateFabric(p.Ctx(), "acme", api.FabricSpec{Name: "private", Metadata: value.Object()}))
		p.Eventually(func() error { return p.Fixture.Owner("fra").MoveToSet(p.Ctx(), "acme", "private", "b", true) })
		p.Call("fra/a1", "acme/_system", `POST /database {"name": "parent"}`)
		p.Call("fra/a1", "acme/parent", `POST /regions {"name": "eu", "locations": ["fra"]}`)
		for scope, set := range map[string]string{"parent": "a", "parent.eu": "b"} {
			p.Eventually(func() error { return p.Fixture.Owner("fra").MoveToSet(p.Ctx(), "acme", scope, set, true) })
		}
		for _, fabric := range []string{"acme/private", "acme/parent", "_system"} { // no log entry has the whole document
			for _, request := range []string{`POST /collection {"name": "c"}`, `POST /document/c {"_key": "k", "a": 1}`, `PATCH /document/c/k {"b": 2}`} {
				p.Call("fra/a1", fabric, request)
			}
		}
		for _, request := range []string{`POST /collection {"name": "m", "timeseries": {"time": "at", "values": ["v"]}}`, `POST /document/m {"at": 1, "v": 7}`,
			"POST /streams/news?global=true", `POST /streams/news/messages [{"value": "extra"}]`, `POST /redis/redis0 ["HSET","hash","field","member"]`,
			`POST /document/c {"_key": "owner"}`, "PUT /files/c/owner/photo bytes"} {
			p.Call("fra/a1", "acme/private", request)
		}

		p.Call("fra/a1", "shop", "DELETE /regions/us?force=true") // so that no list has ana's name in the backup
		p.Eventually(func() error { return replyHas(p.Planet, "fra/a1", "shop", "GET /erasures/dropped", `"region":"us"`) })
		r := p.restorerWithLists()
		r.Backup, r.Set, r.Erasures = folder, "a", map[node.RegionName][]string{{Tenant: tenant, Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}
		p.restore("fra", r)
		p.Start("")
		p.wantRows("shop", "people", 1)
		awaitNoCopy(p.Planet, "acme", "private", "fra.b")
		for _, fabric := range []string{"acme-private", "acme-parent", "_system"} {
			awaitSalvage(p.Planet, "fra/b1", fabric, `"value":{"a":1,"b":2}`)
		}
		files, err := filepath.Glob(filepath.Join(p.Find("fra/b1")[0].Config.Data, "salvage-acme-private-*"))
		p.Must(err)
		data, err := os.ReadFile(files[0])
		p.Must(err)
		_, afterLog, _ := strings.Cut(string(data), `"value":{"a":1,"b":2}`) // the collections follow the log, by name
		for _, text := range []string{`"v":7`, `"payload":"extra"`, `"member"`} {
			if !strings.Contains(afterLog, text) {
				t.Errorf("the salvage file lacks %s: %s", text, afterLog)
			}
		}
		if strings.Count(string(data), "Ynl0ZXM=") < 2 {
			t.Errorf("only the log has the bytes of the file: %s", data)
		}
	})
}
