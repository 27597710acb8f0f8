package redis

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/redis"
)

// getsConfig reports whether a command is CONFIG GET, which tools send when they connect.
func getsConfig(args []string) bool {
	return len(args) > 2 && strings.EqualFold(args[0], "config") && strings.EqualFold(args[1], "get")
}

// setsEventFlags reports whether a command is the one form of CONFIG SET that a location has.
func setsEventFlags(args []string) bool {
	return len(args) == 4 && strings.EqualFold(args[0], "config") && strings.EqualFold(args[1], "set") && strings.EqualFold(args[2], redis.EventsSetting)
}

// config answers CONFIG. Its GET has the settings of Redis that describe this server.
func (c *conn) config(args []string) redis.Reply {
	if setsEventFlags(args) {
		if _, err := run(c, command.RedisEventFlags{Set: true, Flags: args[3]}, len(args[3])); err != nil {
			return errorReply(err)
		}
		return redis.OK()
	}
	reply := redis.Reply{Kind: redis.KindMap}
	for _, setting := range [][2]string{{"appendfsync", "always"}, {"appendonly", "yes"}, {"databases", strconv.Itoa(redis.Databases)}, {"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"}, {redis.EventsSetting, ""}, {"save", ""}, {"timeout", "0"}} {
		if !slices.ContainsFunc(args[2:], func(pattern string) bool {
			matches, _ := path.Match(strings.ToLower(pattern), setting[0]) // a malformed pattern matches nothing
			return matches
		}) {
			continue
		}
		if setting[0] == redis.EventsSetting {
			flags, err := run(c, command.RedisEventFlags{}, 0)
			if err != nil && errcode.From(err).Code != errcode.UpgradeNeeded { // beside an older machine the events are off
				if len(args) > 3 || !strings.EqualFold(args[2], redis.EventsSetting) {
					continue // the other settings need no fabric
				}
				return errorReply(err)
			}
			setting[1] = flags
		}
		reply.Items = append(reply.Items, redis.Bulk(setting[0]), redis.Bulk(setting[1]))
	}
	return reply
}
