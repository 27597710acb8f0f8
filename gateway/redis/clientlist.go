package redis

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/redis/resp"
)

// clients has the connections of a machine that are logged in.
type clients struct {
	mu       sync.Mutex
	byFabric map[fabricID]map[*client]struct{}
}

// fabricID does not match a fabric that is created again, because its tenant may belong to somebody else by then.
type fabricID struct {
	tenant, name string
	created      int64
}

func fabricOf(caller *verbs.Status) fabricID {
	return fabricID{caller.Tenant, caller.Fabric, caller.Created}
}

// client is the part of a connection that others may read.
type client struct {
	// Guarded by clients.mu.
	fabric fabricID
	bearer string

	mu    sync.Mutex
	state clientState // as of the connection's last reply
}

// clientState is a line of CLIENT LIST.
type clientState struct {
	id                 int64
	socket             net.Conn // for its addresses
	labels             labels
	user, command      string
	openedMs, activeMs int64
	database           int
	version            resp.Version
	subscriptions      subscriptionCounts
	queued             int // -1 outside of MULTI
	blocked            bool
}

// add lists a client under a caller. No other connection sees one whose caller is unknown.
func (all *clients) add(c *client, caller *verbs.Status) {
	if all.remove(c); caller.Bearer == "" {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byFabric == nil {
		all.byFabric = map[fabricID]map[*client]struct{}{}
	}
	if c.fabric, c.bearer = fabricOf(caller), caller.Bearer; all.byFabric[c.fabric] == nil {
		all.byFabric[c.fabric] = map[*client]struct{}{}
	}
	all.byFabric[c.fabric][c] = struct{}{}
}

func (all *clients) remove(c *client) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if delete(all.byFabric[c.fabric], c); len(all.byFabric[c.fabric]) == 0 {
		delete(all.byFabric, c.fabric)
	}
}

func (c *conn) state() clientState {
	s := clientState{id: c.id, socket: c.socket, labels: c.labels, user: c.login.user, command: c.lastCommand, openedMs: c.openedMs,
		activeMs: c.server.clock.WallMs(), database: c.database, version: c.version, subscriptions: c.subscriptions, queued: -1, blocked: c.blocked}
	if c.transaction != nil {
		s.queued = len(c.transaction.commands)
	}
	return s
}

// showState lets other connections see the state of this one.
func (c *conn) showState() {
	c.client.mu.Lock()
	defer c.client.mu.Unlock()
	c.client.state = c.state()
}

// eachVisible visits this connection, and the others of its caller in its fabric. An administrator of the fabric sees those of all callers.
func (c *conn) eachVisible(caller *verbs.Status, visit func(*clientState)) {
	visit(new(c.state()))
	all := &c.server.clients
	all.mu.Lock()
	defer all.mu.Unlock()
	for other := range all.byFabric[fabricOf(caller)] {
		if other != &c.client && (caller.IsAdmin || other.bearer == caller.Bearer) {
			other.mu.Lock()
			visit(&other.state)
			other.mu.Unlock()
		}
	}
}

func (s *clientState) isSubscriber() bool { return s.subscriptions != subscriptionCounts{} }

func (s clientState) line(nowMs int64) string {
	var flags string
	if s.isSubscriber() {
		flags += "P"
	}
	if s.queued >= 0 {
		flags += "x"
	}
	if s.blocked {
		flags += "b"
	}
	user := strings.Map(func(r rune) rune { // with a ticket, the client may send any name
		if isUnprintable(r) {
			return '?'
		}
		return r
	}, s.user[:min(len(s.user), maxLabelBytes)])
	return fmt.Sprintf("id=%d addr=%s laddr=%s name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d cmd=%s user=%s resp=%d lib-name=%s lib-ver=%s\n",
		s.id, s.socket.RemoteAddr(), s.socket.LocalAddr(), s.labels.name, max(nowMs-s.openedMs, 0)/1000, max(nowMs-s.activeMs, 0)/1000, cmp.Or(flags, "N"), s.database,
		s.subscriptions.channels, s.subscriptions.patterns, s.subscriptions.sharded, s.queued, s.command, user, s.version, s.labels.library, s.labels.libraryVersion)
}

// listClients answers CLIENT LIST.
func (c *conn) listClients(args []string) redis.Reply {
	matches, failure := clientFilter(args)
	if failure.Failed() {
		return failure
	}
	caller, err := run(c, command.RedisStatus{}, 0)
	if err != nil {
		return errorReply(err)
	}
	var listed []clientState
	c.eachVisible(&caller, func(s *clientState) {
		if matches(s) {
			listed = append(listed, *s)
		}
	})
	slices.SortFunc(listed, func(a, b clientState) int { return cmp.Compare(a.id, b.id) })
	var text strings.Builder
	for _, s := range listed {
		text.WriteString(s.line(c.server.clock.WallMs()))
	}
	return redis.Reply{Kind: redis.KindVerbatim, Text: text.String()}
}

func clientFilter(args []string) (matches func(*clientState) bool, failure redis.Reply) {
	switch {
	case len(args) == 0:
		return func(*clientState) bool { return true }, failure
	case len(args) == 2 && strings.EqualFold(args[0], "type"):
		kind := strings.ToLower(args[1])
		if !slices.Contains([]string{"normal", "pubsub", "master", "replica", "slave"}, kind) {
			return nil, redis.Error(fmt.Sprintf("ERR Unknown client type '%.128s'", args[1]))
		}
		return func(s *clientState) bool {
			return kind == "pubsub" && s.isSubscriber() || kind == "normal" && !s.isSubscriber()
		}, failure
	case len(args) >= 2 && strings.EqualFold(args[0], "id"):
		ids := map[int64]bool{}
		for _, text := range args[1:] {
			id, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return nil, redis.Error("ERR Invalid client ID")
			}
			ids[id] = true
		}
		return func(s *clientState) bool { return ids[s.id] }, failure
	}
	return nil, errSyntax()
}
