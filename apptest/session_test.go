package apptest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// roamingClient is a client with a session token. It records its SessionLost callbacks, which name the locations whose writes were lost.
type roamingClient struct {
	*client.Client
	lostReports [][]string
}

func newRoamingClient(t *testing.T, port int) *roamingClient {
	t.Helper()
	w := &roamingClient{}
	c, err := client.New(client.Config{URL: url(port), APIKey: apiKey, Fabric: "shop", Deadline: 20 * time.Second,
		SessionLost: func(locations []string) { w.lostReports = append(w.lostReports, locations) }})
	must(t, err)
	t.Cleanup(c.CloseIdle)
	w.Client = c
	return w
}

// atPort returns a client with the same session at another location.
func (w *roamingClient) atPort(t *testing.T, port int) *client.Client {
	t.Helper()
	c, err := w.At(url(port))
	must(t, err)
	return c
}

// awaitCollection waits until a location has a fabric and one of its collections.
func awaitCollection(t *testing.T, port int, fabric, collection string) {
	t.Helper()
	until(t, fabric+" at "+url(port), func() string {
		if _, err := at(t, port).InFabric(fabric).Collection(t.Context(), collection); err != nil {
			return err.Error()
		}
		return ""
	})
}

// TestSessionOutlivesItsLocation checks that a session keeps working after a write that it has seen is lost in an eviction, and
// after its fabric is dropped and created again.
func TestSessionOutlivesItsLocation(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port, ctx := testport.Take(t, 3), t.Context()
	dev(t, t.TempDir(), port, "--locations", "fra,syd,tok", "--api-key", apiKey, "--wan", "none")
	fra := at(t, port)
	must(t, fra.CreateFabric(ctx, "shop", "fra", "syd", "tok"))
	_, err := fra.InFabric("shop").CreateCollection(ctx, client.CollectionSpec{Name: "c"})
	must(t, err)
	for i := range 3 {
		awaitCollection(t, port+i, "shop", "c")
	}
	user := newRoamingClient(t, port+1)
	write := func(key string) {
		t.Helper()
		_, err := user.Insert(ctx, "c", map[string]string{"_key": key}, client.WriteOptions{})
		must(t, err)
	}
	for _, link := range [][2]string{{"syd", "fra"}, {"syd", "tok"}, {"fra", "syd"}, {"tok", "syd"}} {
		must(t, fra.CutLink(ctx, link[0], link[1]))
	}
	write("lost")
	must(t, fra.InFabric("shop").Evict(ctx, "syd"))
	for i, want := range [][][]string{{{"syd"}}, {{"syd"}}} {
		here, before := user.atPort(t, port+2*i), len(user.lostReports)
		for range 3 {
			if _, err := here.Get(ctx, "c", "lost", nil); client.StatusOf(err) != http.StatusNotFound {
				t.Errorf("location %d answers %v to a session that has seen a write that is lost", i, err)
			}
		}
		if reported := user.lostReports[before:]; !slices.EqualFunc(reported, want, slices.Equal) {
			t.Errorf("location %d reported the losses %v in three replies, want %v", i, reported, want)
		}
	}

	user = newRoamingClient(t, port+2)
	for i := range 3 {
		write(fmt.Sprint("old", i))
	}
	must(t, fra.DropFabric(ctx, "shop"))
	until(t, "a new fabric of that name", func() string {
		if err := fra.CreateFabric(ctx, "shop", "fra"); err != nil {
			return err.Error()
		}
		return ""
	})
	if _, err := user.atPort(t, port).Collections(ctx, false); err != nil || len(user.lostReports) > 0 {
		t.Errorf("a session of the dropped fabric: reported losses %v, %v", user.lostReports, err)
	}
}

// TestRepeatAtBothSidesOfACut sends a request with one idempotency key to both sides of a network partition. After it heals,
// all locations have both writes, and answer a further retry with the result of the later one.
func TestRepeatAtBothSidesOfACut(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port, ctx := testport.Take(t, 3), t.Context()
	dev(t, t.TempDir(), port, "--locations", "fra,syd,tok", "--api-key", apiKey, "--wan", "none")
	fra := at(t, port)
	_, err := fra.CreateCollection(ctx, client.CollectionSpec{Name: "c"})
	must(t, err)
	for i := range 3 {
		awaitCollection(t, port+i, "_system", "c")
	}
	insertAt := func(i int) client.Meta {
		t.Helper()
		c, err := client.New(client.Config{URL: url(port + i), APIKey: apiKey, Sessionless: true})
		must(t, err)
		t.Cleanup(c.CloseIdle)
		r, err := c.Insert(ctx, "c", map[string]string{"text": "once"}, client.WriteOptions{IdempotencyKey: "order-1"})
		must(t, err)
		return r
	}
	for _, link := range [][2]string{{"syd", "fra"}, {"syd", "tok"}, {"fra", "syd"}, {"tok", "syd"}} {
		must(t, fra.CutLink(ctx, link[0], link[1]))
	}
	first, second := insertAt(0), insertAt(1)
	if first.Key == second.Key {
		t.Fatalf("syd has heard of the write at fra: %+v", first)
	}
	must(t, fra.HealAll(ctx))
	for i := range 3 {
		until(t, "both documents at "+url(port+i), func() string {
			if n, err := at(t, port+i).Count(ctx, "c"); n != 2 || err != nil {
				return fmt.Sprintf("%d documents, %v", n, err)
			}
			return ""
		})
		if got := insertAt(i); got.Key != second.Key || got.Rev != second.Rev {
			t.Errorf("location %d answers %+v, the later of the two was %+v", i, got, second)
		}
	}
}
