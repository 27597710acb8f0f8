package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/selvedge-db/selvedge/bench/world"
	"github.com/selvedge-db/selvedge/client"
)

const (
	rootKey = "demo.root.secret"
	// failoverAfter is the shortest that Selvedge allows, so that a cut of one minute shows an eviction.
	failoverAfter  = 30 * time.Second
	numOutOfBounds = 30028
)

func startSelvedge(ctx context.Context, l *lab, failover bool) (s started, err error) {
	addresses, err := serveLocations(l)
	if err != nil {
		return s, err
	}
	var clients []*client.Client
	for _, address := range addresses {
		c, err := client.New(client.Config{URL: "http://" + address, APIKey: rootKey, Fabric: "shop"})
		if err != nil {
			return s, err
		}
		clients, s.shops = append(clients, c), append(s.shops, selvedgeShop{c})
		if err := await(ctx, "a location to join", func() (bool, error) {
			_, err := c.InFabric(client.SystemFabric).Voters(ctx)
			return true, err
		}); err != nil {
			return s, err
		}
	}
	if _, err := output(exec.CommandContext(ctx, l.selvedge, "fabric", "create", "shop", "--everywhere", "--edition", "2",
		"--url", "http://"+addresses[world.Home], "--api-key", rootKey)); err != nil {
		return s, err
	}
	if err := loadSelvedge(ctx, clients[world.Home], l.lengths.Catalogue()); err != nil {
		return s, err
	}
	s.settings = "edition 2, default settings, a sync before each answer; TLS between locations"
	if failover {
		s.settings = fmt.Sprintf("the same, with failover after %.0f s and three voters", failoverAfter.Seconds())
		err = enableFailover(ctx, clients)
	}
	return s, err
}

// serveLocations returns the addresses for clients.
func serveLocations(l *lab) ([]string, error) {
	clients, err := l.addresses()
	if err != nil {
		return nil, err
	}
	mesh, err := l.addresses()
	if err != nil {
		return nil, err
	}
	advertised, err := l.advertised(mesh)
	if err != nil {
		return nil, err
	}
	return clients, world.Each(world.Cities, func(city int) error {
		place, role := world.Place(city), fmt.Sprintf("  join: [%q]\n", advertised[world.Home])
		if city == world.Home {
			role = "  create: true\nroot-key: " + rootKey + "\n"
		}
		config := fmt.Sprintf("location: {name: %s, latitude: %g, longitude: %g}\ndata: %q\nhttp: {listen: %q}\n"+
			"mesh:\n  listen: %s\n  advertise: %s\n  key: bench-mesh-key-of-32-characters-or-so\n%s",
			place.ID, place.Latitude, place.Longitude, l.path(city, ""), clients[city], mesh[city], advertised[city], role)
		if err := os.WriteFile(l.path(city, ".yaml"), []byte(config), 0o600); err != nil {
			return err
		}
		return l.start(city, exec.Command(l.selvedge, "serve", "--config", l.path(city, ".yaml")), syscall.SIGKILL)
	})
}

func loadSelvedge(ctx context.Context, c *client.Client, catalogue []world.Product) error {
	for _, spec := range []client.CollectionSpec{
		{Name: "products", CRDT: map[string]client.CRDT{"likes": {Type: "counter"}, "stock": {Type: "counter", Min: "0"}}},
		{Name: "carts"},
	} {
		if _, err := c.CreateCollection(ctx, spec); err != nil {
			return err
		}
	}
	for i, p := range catalogue {
		document := map[string]any{"_key": productKey(i), "description": p.Description, "likes": 0, "stock": p.Stock}
		if _, err := c.Insert(ctx, "products", document, client.WriteOptions{}); err != nil {
			return err
		}
	}
	return nil
}

func enableFailover(ctx context.Context, clients []*client.Client) error {
	home := clients[world.Home]
	if err := home.InFabric(client.SystemFabric).SetVoters(ctx, world.Place(0).ID, world.Place(1).ID, world.Place(2).ID); err != nil {
		return err
	}
	if _, err := home.SetFailover(ctx, failoverAfter); err != nil {
		return err
	}
	return world.Each(world.Cities, func(city int) error {
		return await(ctx, "failover", func() (bool, error) {
			list, err := clients[city].Failover(ctx)
			return len(list) > 0 && list[0].State == "on" && list[0].Reason == "" && len(list[0].Members) == world.Cities, err
		})
	})
}

// selvedgeShop counts likes in a counter, and the stock in a counter with the lower bound 0.
type selvedgeShop struct{ client *client.Client }

func (s selvedgeShop) Browse(ctx context.Context, product int) (p world.Product, err error) {
	_, err = s.client.Get(ctx, "products", productKey(product), &p)
	return p, err
}

func (s selvedgeShop) increment(ctx context.Context, product int, field string, by int) error {
	_, err := s.client.Increment(ctx, "products", map[string]any{"_key": productKey(product), field: by}, client.WriteOptions{})
	return err
}

func (s selvedgeShop) Like(ctx context.Context, product int) error {
	return s.increment(ctx, product, "likes", 1)
}

func (s selvedgeShop) Buy(ctx context.Context, product int) (bool, error) {
	err := s.increment(ctx, product, "stock", -1)
	if client.NumOf(err) == numOutOfBounds {
		return false, nil
	}
	return err == nil, err
}

func (s selvedgeShop) AddToCart(ctx context.Context, line world.Line) error {
	_, err := s.client.Insert(ctx, "carts", map[string]any{"_key": line.Key, "product": line.Product, "note": line.Note}, client.WriteOptions{})
	return err
}

func (s selvedgeShop) HasLine(ctx context.Context, key string) (bool, error) {
	_, err := s.client.Get(ctx, "carts", key, new(world.Line))
	if client.NumOf(err) == client.NumDocumentNotFound {
		return false, nil
	}
	return err == nil, err
}

func (s selvedgeShop) CountLines(ctx context.Context) (int, error) {
	n, err := s.client.Count(ctx, "carts")
	return int(n), err
}
