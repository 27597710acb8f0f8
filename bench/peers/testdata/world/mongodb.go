package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	mongooptions "go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
	"go.mongodb.org/mongo-driver/v2/tag"

	"github.com/selvedge-db/selvedge/bench/world"
)

// startMongoDB starts a replica set with a voting member in each city. Its configuration names only addresses of the proxy.
func startMongoDB(ctx context.Context, l *lab) (s started, err error) {
	addresses, err := l.addresses()
	if err != nil {
		return s, err
	}
	members, err := l.advertised(addresses)
	if err != nil {
		return s, err
	}
	version, err := initiateReplicaSet(ctx, l, addresses, members)
	if err != nil {
		return s, err
	}
	var home mongoShop
	for city := range world.Cities {
		shop, err := openMongoShop(l, city, addresses, members)
		if err != nil {
			return s, err
		}
		if s.shops = append(s.shops, shop); city == world.Home {
			home = shop
		}
	}
	var documents []bson.M
	for i, p := range l.lengths.Catalogue() {
		documents = append(documents, bson.M{"_id": i, "description": p.Description, "likes": 0, "stock": p.Stock})
	}
	if _, err := home.products.InsertMany(ctx, documents); err != nil {
		return s, err
	}
	s.settings = version + "; five voting members, `w: majority`, `j: true`, reads from the city's member, 1 GiB of cache"
	return s, world.Each(world.Cities, func(city int) error {
		return await(ctx, "the initial sync", func() (bool, error) {
			_, err := s.shops[city].Browse(ctx, world.Products-1)
			return true, err
		})
	})
}

// initiateReplicaSet returns the version of the servers.
func initiateReplicaSet(ctx context.Context, l *lab, addresses, members []string) (string, error) {
	clients := make([]*mongo.Client, world.Cities)
	var config []bson.M
	for city, address := range addresses {
		if err := os.Mkdir(l.path(city, ""), 0o700); err != nil {
			return "", err
		}
		if err := l.start(city, exec.Command(l.mongod, "--replSet", "shop", "--dbpath", l.path(city, ""), "--bind_ip", "127.0.0.1", "--port", portOf(address),
			"--nounixsocket", "--wiredTigerCacheSizeGB", "1", "--oplogSize", "1024", "--slowms", "10000", "--quiet"), syscall.SIGKILL); err != nil {
			return "", err
		}
		c, err := mongo.Connect(mongooptions.Client().SetHosts([]string{address}).SetDirect(true))
		if err != nil {
			return "", err
		}
		defer func() { _ = c.Disconnect(ctx) }()
		clients[city] = c
		config = append(config, bson.M{"_id": city, "host": members[city], "priority": 1, "tags": bson.M{"city": world.Place(city).ID}})
	}
	config[world.Home]["priority"] = 2
	if err := world.Each(world.Cities, func(city int) error {
		return await(ctx, "mongod", func() (bool, error) { return true, clients[city].Ping(ctx, nil) })
	}); err != nil {
		return "", err
	}
	admin := clients[world.Home].Database("admin")
	if err := admin.RunCommand(ctx, bson.M{"replSetInitiate": bson.M{"_id": "shop", "members": config}}).Err(); err != nil {
		return "", fmt.Errorf("replSetInitiate: %w", err)
	}
	var reply struct {
		Version string
		Primary bool `bson:"isWritablePrimary"`
	}
	if err := await(ctx, "the primary", func() (bool, error) {
		err := admin.RunCommand(ctx, bson.M{"hello": 1}).Decode(&reply)
		return reply.Primary, err
	}); err != nil {
		return "", err
	}
	err := admin.RunCommand(ctx, bson.M{"buildInfo": 1}).Decode(&reply)
	return reply.Version, err
}

// memberRoutes leads a client to each member by the link from its own city.
type memberRoutes map[string]string

func (m memberRoutes) DialContext(ctx context.Context, network, member string) (net.Conn, error) {
	route, ok := m[member]
	if !ok {
		return nil, fmt.Errorf("%s is not a member", member)
	}
	return new(net.Dialer).DialContext(ctx, network, route)
}

type mongoShop struct{ products, carts *mongo.Collection }

func openMongoShop(l *lab, city int, addresses, members []string) (s mongoShop, err error) {
	routes := memberRoutes{}
	for to, member := range members {
		if routes[member], err = l.network.Route(city, to, addresses[to]); err != nil {
			return s, err
		}
	}
	local := readpref.Nearest(readpref.WithTagSets(tag.Set{{Name: "city", Value: world.Place(city).ID}}))
	c, err := mongo.Connect(mongooptions.Client().SetHosts(members).SetReplicaSet("shop").SetDialer(routes).SetReadPreference(local).
		SetWriteConcern(&writeconcern.WriteConcern{W: writeconcern.WCMajority, Journal: new(true)}).
		SetMinPoolSize(openConnections).SetMaxPoolSize(world.Callers).SetMaxConnecting(world.Callers))
	if err != nil {
		return s, err
	}
	l.closers = append(l.closers, func() {
		gone, cancel := context.WithCancel(context.Background())
		cancel() // the servers have ended, so there are no sessions to close
		_ = c.Disconnect(gone)
	})
	return mongoShop{c.Database("shop").Collection("products"), c.Database("shop").Collection("carts")}, nil
}

func (s mongoShop) Browse(ctx context.Context, product int) (p world.Product, err error) {
	err = s.products.FindOne(ctx, bson.M{"_id": product}).Decode(&p)
	return p, err
}

func (s mongoShop) Like(ctx context.Context, product int) error {
	_, err := s.products.UpdateByID(ctx, product, bson.M{"$inc": bson.M{"likes": 1}})
	return err
}

func (s mongoShop) Buy(ctx context.Context, product int) (bool, error) {
	result, err := s.products.UpdateOne(ctx, bson.M{"_id": product, "stock": bson.M{"$gt": 0}}, bson.M{"$inc": bson.M{"stock": -1}})
	return err == nil && result.ModifiedCount == 1, err
}

func (s mongoShop) AddToCart(ctx context.Context, line world.Line) error {
	_, err := s.carts.InsertOne(ctx, line)
	return err
}

func (s mongoShop) HasLine(ctx context.Context, key string) (bool, error) {
	err := s.carts.FindOne(ctx, bson.M{"_id": key}).Err()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return false, nil
	}
	return err == nil, err
}

func (s mongoShop) CountLines(ctx context.Context) (int, error) {
	n, err := s.carts.CountDocuments(ctx, bson.M{}, mongooptions.Count().SetHint("_id_"))
	return int(n), err
}
