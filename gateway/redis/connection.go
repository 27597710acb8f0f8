package redis

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/redis/resp"
)

const maxLabelBytes = 1024

// labels are what a client says about itself.
type labels struct{ name, library, libraryVersion string }

func errSyntax() redis.Reply    { return redis.Error("ERR syntax error") }
func errNoInteger() redis.Reply { return redis.Error("ERR value is not an integer or out of range") }

// answer runs a command that uses no database.
func (c *conn) answer(cmd *redis.Command, args []string) redis.Reply {
	switch rest := args[1:]; cmd.Name {
	case "auth":
		return c.auth(rest)
	case "hello":
		return c.hello(rest)
	case "select":
		return c.selectDatabase(rest[0])
	case "client":
		return c.answerClient(strings.ToLower(rest[0]), rest[1:])
	case "info":
		return c.info(rest)
	case "config":
		return c.config(args)
	case "command":
		return redis.Describe(args)
	case "reset":
		return c.reset()
	case "quit":
		c.closing = true
		return redis.OK()
	case "multi":
		return c.multi()
	case "exec":
		return c.exec()
	case "discard":
		return c.discard()
	case "watch":
		return c.watchKeys(rest)
	case "unwatch":
		return c.unwatch()
	case "wait":
		return c.wait(rest)
	}
	return cmd.Run(redis.Empty(c.server.clock.WallMs()), args)
}

func (c *conn) hello(args []string) redis.Reply {
	version, name, credential := c.version, c.labels.name, []string(nil)
	if len(args) > 0 {
		n, err := strconv.Atoi(args[0])
		if err != nil {
			return redis.Error("ERR Protocol version is not an integer or out of range")
		}
		if n != 2 && n != 3 {
			return redis.Error("NOPROTO unsupported protocol version")
		}
		version, args = resp.Version(n), args[1:]
	}
	for len(args) > 0 {
		switch option := strings.ToLower(args[0]); {
		case option == "auth" && len(args) >= 3:
			credential, args = args[1:3], args[3:]
		case option == "setname" && len(args) >= 2:
			if failure := setLabel(&name, args[1]); failure.Failed() {
				return failure
			}
			args = args[2:]
		default:
			return redis.Error(fmt.Sprintf("ERR Syntax error in HELLO option '%.128s'", args[0]))
		}
	}
	if credential != nil {
		if failure := c.auth(credential); failure.Failed() {
			return failure
		}
	}
	if !c.login.accepted && !c.logInAnonymously() {
		return redis.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used")
	}
	c.version, c.labels.name = version, name
	text := redis.Bulk
	return redis.Reply{Kind: redis.KindMap, Items: []redis.Reply{text("server"), text("redis"), text("version"), text(redisVersion),
		text("proto"), redis.Integer(int64(version)), text("id"), redis.Integer(c.id), text("mode"), text("standalone"),
		text("role"), text("master"), text("modules"), redis.Array()}}
}

func (c *conn) selectDatabase(text string) redis.Reply {
	n, err := strconv.Atoi(text)
	if err != nil {
		return errNoInteger()
	}
	if n < 0 || n >= redis.Databases {
		return redis.Error("ERR DB index is out of range")
	}
	c.database, c.collection = n, redis.Database(n)
	return redis.OK()
}

func (c *conn) reset() redis.Reply {
	c.unsubscribeAll()
	c.unwatch()
	c.logOut()
	c.transaction, c.version, c.labels.name, c.database, c.collection = nil, 2, "", 0, redis.Database(0)
	return redis.Status("RESET")
}

func (c *conn) answerClient(subcommand string, args []string) redis.Reply {
	switch {
	case subcommand == "id" && len(args) == 0:
		return redis.Integer(c.id)
	case subcommand == "getname" && len(args) == 0 && c.labels.name == "":
		return redis.Reply{Kind: redis.KindNull}
	case subcommand == "getname" && len(args) == 0:
		return redis.Bulk(c.labels.name)
	case subcommand == "setname" && len(args) == 1:
		return setLabel(&c.labels.name, args[0])
	case subcommand == "setinfo" && len(args) == 2 && strings.EqualFold(args[0], "lib-name"):
		return setLabel(&c.labels.library, args[1])
	case subcommand == "setinfo" && len(args) == 2 && strings.EqualFold(args[0], "lib-ver"):
		return setLabel(&c.labels.libraryVersion, args[1])
	case subcommand == "info" && len(args) == 0:
		return redis.Reply{Kind: redis.KindVerbatim, Text: c.state().line(c.server.clock.WallMs())}
	case subcommand == "list":
		return c.listClients(args)
	}
	return redis.Error(fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for '%.128s'. CLIENT supports ID, INFO, LIST, GETNAME, SETNAME and SETINFO, and no tracking", subcommand))
}

func setLabel(label *string, text string) redis.Reply {
	if len(text) > maxLabelBytes || strings.ContainsFunc(text, isUnprintable) {
		return redis.Error("ERR Client names cannot contain spaces, newlines or special characters.")
	}
	*label = text
	return redis.OK()
}

func isUnprintable(r rune) bool { return r < '!' || r > '~' }
