package redis

import (
	"slices"
	"strings"
)

// Handler says who runs a command.
type Handler uint8

// The handlers.
const (
	Data       Handler = iota // Command.Run
	Script                    // the pool of scripts
	Connection                // the gateway, which has the state of the connection
	PubSub                    // the gateway's subscriptions
)

// Command is a row of the table of commands. Callers must not change it.
type Command struct {
	Name     string // in lower case
	Arity    int    // the number of words with the name; -n means at least n
	Group    string
	Syntax   string // of the arguments
	Write    bool
	Blocking bool // it can wait; see Waits
	NoScript bool // scripts may not call it
	Keyless  bool // it is a data command that needs only the time of its Keyspace
	Handler  Handler

	keys keyRange
	run  func(Keyspace, []string) Reply
}

// keyRange says which words of a command are keys.
type keyRange struct {
	first, last, step int          // a negative last counts from the end
	counted           int          // the position of a number that says how many more keys follow it, or 0
	sorted            bool         // the options of SORT follow, which can name a destination
	streams           bool         // the keys follow the word STREAMS
	subcommands       *subcommands // the second word chooses one, and HELP has no key
}

// maxNameBytes is at least the length of the longest name of a command.
const maxNameBytes = 24

var (
	commands     = table()
	commandIndex = indexCommands(commands)
)

func indexCommands(list []*Command) map[string]*Command {
	index := make(map[string]*Command, len(list))
	for _, c := range list {
		index[c.Name] = c
	}
	return index
}

// Commands returns all commands, group by group.
func Commands() []*Command { return slices.Clone(commands) }

func lookup(name string) *Command {
	var lower [maxNameBytes]byte
	if len(name) > len(lower) {
		return nil
	}
	for i := range len(name) {
		lower[i] = lowerByte(name[i])
	}
	return commandIndex[string(lower[:len(name)])]
}

// Check finds the command that args[0] names, and checks the number of arguments. It returns nil and an error, or the command.
func Check(args []string) (*Command, Reply) {
	if len(args) == 0 {
		return nil, unknown([]string{""})
	}
	c := lookup(args[0])
	if c == nil {
		return nil, unknown(args)
	}
	if !c.accepts(len(args)) {
		return nil, wrongArity(c.Name)
	}
	if list := c.keys.subcommands; list != nil {
		if failure := list.check(c.Name, args); failure.Failed() {
			return nil, failure
		}
	}
	return c, Reply{}
}

// IsCommand reports whether the table has a command of this name, in any letter case.
func IsCommand(name string) bool { return lookup(name) != nil }

func (c *Command) accepts(words int) bool { return hasArity(words, c.Arity) }

func hasArity(words, arity int) bool { return words == arity || arity < 0 && words >= -arity }

// unknown begins with Redis's words also for a command that is refused by name, because clients look for them to fall back.
func unknown(args []string) Reply {
	const quoted = 128
	name := args[0][:min(len(args[0]), quoted)]
	for _, r := range refusals {
		if slices.ContainsFunc(r.Names, func(refused string) bool { return is(name, refused) }) {
			return Error("ERR unknown command '" + name + "': " + r.What + " not supported; " + r.Instead)
		}
	}
	var rest string
	for _, arg := range args[1:] {
		if len(rest) >= quoted {
			break
		}
		rest += "'" + printable(arg, quoted-len(rest)) + "' "
	}
	return Error("ERR unknown command '" + printable(name, quoted) + "', with args beginning with: " + rest)
}

// printable cuts an argument for an error, as C does at a zero byte, and keeps it on one line.
func printable(text string, limit int) string {
	text, _, _ = strings.Cut(text[:min(len(text), limit)], "\x00")
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r", " "), "\n", " ")
}

// Run runs a command whose arguments have passed Check. A command that gives an error has written nothing. A blocking command does not
// wait: it gives a null reply. If ks.Err is set afterwards, the reply has no meaning.
func (c *Command) Run(ks Keyspace, args []string) Reply {
	if c.run == nil {
		return Error("ERR '" + c.Name + "' needs a connection; send it to the Redis port")
	}
	return c.run(ks, args)
}

// Keys returns the keys among arguments that have passed Check, or nil if their number is malformed.
func (c *Command) Keys(args []string) []string {
	if c.keys.streams {
		return slices.Clone(new(check).streamRead(args).keys)
	}
	var keys []string
	if k := c.keys; k.first > 0 && k.first < len(args) {
		last := k.last
		if last < 0 {
			last += len(args)
		}
		for i := k.first; i <= last; i += k.step {
			keys = append(keys, args[i])
		}
	}
	if at := c.keys.counted; at > 0 {
		n, ok := parseInteger(args[at])
		if !ok || n < 0 || n >= int64(len(args)-at) {
			return nil
		}
		keys = append(keys, args[at+1:][:n]...)
	}
	if c.keys.sorted {
		if o := new(check).sortOptions(args[2:], true); o.stores {
			keys = append(keys, o.destination)
		}
	}
	return keys
}

// Waits reports whether a command with these arguments can wait. The reads of streams do so only with BLOCK.
func (c *Command) Waits(args []string) bool {
	if c.keys.streams {
		return new(check).streamRead(args).blocks
	}
	return c.Blocking
}

// Pushes reports whether a command only adds to a list or sorted set.
func (c *Command) Pushes() bool {
	return c.Name == "lpush" || c.Name == "rpush" || c.Name == "zadd"
}

// ShrinksStream reports whether a command only removes parts of a stream. It may still rewrite the header or the remaining members.
func (c *Command) ShrinksStream(args []string) bool {
	return c.Name == "xdel" || c.Name == "xtrim" || c.Name == "xgroup" && is(args[1], "destroy")
}

// Wait returns the keys that a blocking command waits for, and how long; 0 is for ever. Wrong arguments give a failure.
func (c *Command) Wait(args []string) (keys []string, timeoutMs int64, failure Reply) {
	var v check
	if c.keys.streams {
		r := v.streamRead(args)
		return r.keys, r.timeoutMs, v.Reply
	}
	if r := c.Run(Empty(0), args); r.Failed() {
		return nil, 0, r
	}
	keys, timeout := c.Keys(args), args[len(args)-1]
	switch c.Name {
	case "blmpop", "bzmpop":
		timeout = args[1]
	case "blmove", "brpoplpush":
		keys = keys[:1]
	}
	return keys, v.timeoutMs(timeout), Reply{}
}
