package redis

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/redis"
)

// redisVersion is the version whose replies the commands give. Libraries choose their commands by it.
const redisVersion = "7.0.15"

// info has what libraries check. Figures of the machine are missing, because it serves other tenants too.
func (c *conn) info(names []string) redis.Reply {
	wants := func(section string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, section) })
	}
	all := len(names) == 0 || wants("default") || wants("all") || wants("everything")
	uptime := (c.server.clock.WallMs() - c.server.startedMs) / 1000
	var sections []string
	for _, s := range []struct{ name, fields string }{
		{"Server", fmt.Sprintf("redis_version:%s redis_mode:standalone server_name:selvedge uptime_in_seconds:%d", redisVersion, uptime)},
		{"Memory", "maxmemory:0 maxmemory_policy:noeviction"},
		{"Persistence", "loading:0 async_loading:0 aof_enabled:1"},
		{"Replication", "role:master"},
		{"Cluster", "cluster_enabled:0"},
	} {
		if all || wants(s.name) {
			sections = append(sections, "# "+s.name+"\r\n"+strings.ReplaceAll(s.fields, " ", "\r\n")+"\r\n")
		}
	}
	return redis.Reply{Kind: redis.KindVerbatim, Text: strings.Join(sections, "\r\n")}
}

// config answers CONFIG GET with the settings of Redis that describe this server.
func config(patterns []string) redis.Reply {
	reply := redis.Reply{Kind: redis.KindMap}
	for _, setting := range [][2]string{{"appendfsync", "always"}, {"appendonly", "yes"}, {"databases", strconv.Itoa(verbs.Databases)}, {"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"}, {"notify-keyspace-events", ""}, {"save", ""}, {"timeout", "0"}} {
		if slices.ContainsFunc(patterns, func(pattern string) bool {
			matches, _ := path.Match(strings.ToLower(pattern), setting[0]) // a malformed pattern matches nothing
			return matches
		}) {
			reply.Items = append(reply.Items, redis.Bulk(setting[0]), redis.Bulk(setting[1]))
		}
	}
	return reply
}
