package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

const (
	newLocationFabric = "shop"
	copyTimeout       = 30 * time.Minute // for the whole copy
	copyPollInterval  = 20 * time.Millisecond
)

// born is the new-location workload: it measures how soon a new location is usable. It fills a fabric (database) at one
// location, starts a second one, adds that to the fabric, and uses it over HTTP from the first moment.
func born(o Options) (r Result, err error) {
	r.Name = "born"
	dir, tempDir, err := folder(o.Dir)
	if err != nil {
		return r, err
	}
	p := &planet{own: tempDir} // an empty cluster that deletes tempDir when it is closed
	defer func() { err = errors.Join(err, p.close()) }()
	first, err := p.startNextMember(o, dir)
	if err != nil {
		return r, err
	}
	if err := createNewLocationFabric(first); err != nil {
		return r, err
	}
	if err := fillIn(p.services[0], newLocationFabric, benchDocuments, max(o.Documents, 1)); err != nil {
		return r, err
	}
	r.set("documents", float64(o.Documents))
	r.set("fabric_mib", float64(o.Documents)*documentBytes/(1<<20))
	r.note("size", "documents of 600 bytes; their index and the log come with them, uncounted")

	began := time.Now()
	second, err := p.startNextMember(o, dir)
	if err != nil {
		return r, err
	}
	r.set("ready_seconds", time.Since(began).Seconds())
	ctx, cancel := context.WithTimeout(context.Background(), copyTimeout)
	defer cancel()
	if err := first.SetFabricLocations(ctx, newLocationFabric, p.names); err != nil {
		return r, err
	}
	return r, probeNewLocation(ctx, second, began, &r)
}

// startNextMember starts the next location, and returns a client for it that neither
// retries requests nor keeps a session.
func (p *planet) startNextMember(o Options, dir string) (*client.Client, error) {
	i := len(p.names)
	n, err := startMember(o, dir, i)
	if err != nil {
		return nil, err
	}
	p.stop, p.services, p.names = append(p.stop, n.Close), append(p.services, n.Service()), append(p.names, memberName(i))
	return client.New(client.Config{URL: n.URL(), APIKey: rootKey, Fabric: newLocationFabric, Sessionless: true, Retries: -1})
}

// createNewLocationFabric makes the fabric, with the collection and the index of the other workloads.
func createNewLocationFabric(c *client.Client) error {
	ctx := context.Background()
	if err := c.InFabric("_system").CreateFabric(ctx, newLocationFabric); err != nil {
		return err
	}
	if _, err := c.CreateCollection(ctx, client.CollectionSpec{Name: benchDocuments}); err != nil {
		return err
	}
	_, err := c.CreateIndex(ctx, benchDocuments, client.Index{Name: "city", Type: "persistent", Fields: []string{"city"}})
	return err
}

// probeNewLocation waits for the first read, and then writes documents and reads each back until the location serves from its own copy.
// Until then, the location forwards the requests to the one that has the data.
func probeNewLocation(ctx context.Context, c *client.Client, began time.Time, r *Result) error {
	for {
		_, err := c.Get(ctx, benchDocuments, "k0", nil)
		if err == nil {
			break
		}
		if client.NumOf(err) != client.NumFabricNotFound && client.StatusOf(err) != 503 {
			return fmt.Errorf("the first read: %w", err)
		}
		time.Sleep(copyPollInterval)
	}
	r.set("first_read_seconds", time.Since(began).Seconds())
	var writeLatencies latencies
	for n, copying := 0, true; copying; n++ {
		near, err := c.Nearest(ctx, nil)
		if err != nil {
			return err
		}
		copying = slices.ContainsFunc(near, func(l client.NearLocation) bool { return l.Local && l.Copying })
		r.set("copy_seconds", time.Since(began).Seconds())
		sent := time.Now()
		written, err := c.Insert(ctx, benchDocuments, document(nil, int64(n)), client.WriteOptions{})
		if err != nil {
			return fmt.Errorf("write %d: %w", n, err)
		}
		if n == 0 {
			r.set("first_write_seconds", time.Since(began).Seconds())
		}
		if copying {
			writeLatencies.add(time.Since(sent))
		}
		if _, err := c.Get(ctx, benchDocuments, written.Key, nil); err != nil {
			return fmt.Errorf("reading write %d back: %w", n, err)
		}
		time.Sleep(copyPollInterval)
	}
	r.set("forwarded_writes", float64(writeLatencies.count()))
	r.set("forwarded_write_p50_ms", writeLatencies.at(0.5))
	r.set("forwarded_write_p99_ms", writeLatencies.at(0.99))
	return nil
}
