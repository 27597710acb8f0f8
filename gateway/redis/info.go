package redis

import (
	"fmt"
	"slices"
	"strings"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/redis"
)

// redisVersion is the version whose replies the commands give. Libraries choose their commands by it.
const redisVersion = "7.0.15"

// info answers INFO with what the caller may see. Figures of the machine are missing, because it serves other tenants too.
func (c *conn) info(names []string) redis.Reply {
	wants := func(section string) bool {
		return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool {
			return slices.Contains([]string{strings.ToLower(section), "default", "all", "everything"}, strings.ToLower(name))
		})
	}
	uptime := (c.server.clock.WallMs() - c.server.startedMs) / 1000
	fields := map[string]string{
		"Server":      fmt.Sprintf("redis_version:%s redis_mode:standalone server_name:selvedge uptime_in_seconds:%d", redisVersion, uptime),
		"Memory":      "maxmemory:0 maxmemory_policy:noeviction",
		"Persistence": "loading:0 async_loading:0 aof_enabled:1",
		"Replication": "role:master",
		"Cluster":     "cluster_enabled:0",
	}
	if databases := wants("Memory") || wants("Keyspace"); databases || wants("Clients") || wants("Replication") {
		if status, err := run(c, command.RedisStatus{Databases: databases}, 0); err == nil {
			c.addFigures(fields, &status)
		} else if errcode.From(err).Code == errcode.Unauthorized { // otherwise the figures are left out, because clients check readiness with INFO
			return errorReply(err)
		}
	}
	var sections []string
	for _, name := range []string{"Server", "Clients", "Memory", "Persistence", "Replication", "Cluster", "Keyspace"} {
		if text, known := fields[name]; known && wants(name) {
			sections = append(sections, strings.Join(append([]string{"# " + name}, strings.Fields(text)...), "\r\n")+"\r\n")
		}
	}
	return redis.Reply{Kind: redis.KindVerbatim, Text: strings.Join(sections, "\r\n")}
}

// addFigures adds the fields of INFO that depend on the fabric and the caller.
func (c *conn) addFigures(fields map[string]string, status *verbs.Status) {
	var connected, blocked, subscribed int
	c.eachVisible(status, func(s *clientState) {
		if connected++; s.blocked {
			blocked++
		}
		if s.isSubscriber() {
			subscribed++
		}
	})
	fields["Clients"] = fmt.Sprintf("connected_clients:%d blocked_clients:%d pubsub_clients:%d", connected, blocked, subscribed)
	var bytes int64
	fields["Keyspace"] = ""
	for _, d := range status.Databases {
		bytes += d.Bytes
		fields["Keyspace"] += fmt.Sprintf(" db%d:keys=%d,expires=%d,avg_ttl=%d", d.Number, d.Keys, d.Expiring, d.MeanTTLMs)
	}
	fields["Memory"] = fmt.Sprintf("used_memory:%d used_memory_human:%s used_memory_dataset:%[1]d ", bytes, humanBytes(bytes)) + fields["Memory"]
	scope := "reachable"
	if status.CountsLocally {
		scope = "local"
	}
	fields["Replication"] += fmt.Sprintf(" unreachable_locations:%d numsub_scope:%s", status.Unreachable, scope)
}

func humanBytes(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprint(bytes, "B")
	}
	size, units := float64(bytes)/1024, "KMGTPE"
	for size >= 1024 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%.2f%c", size, units[0])
}
