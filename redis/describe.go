package redis

import "strings"

// Describe answers COMMAND and its subcommands.
func Describe(args []string) Reply {
	if len(args) == 1 {
		return describeAll(nil)
	}
	switch sub, rest := args[1], args[2:]; {
	case is(sub, "info"):
		return describeAll(rest)
	case is(sub, "docs"):
		return documentAll(rest)
	case is(sub, "count") && len(rest) == 0:
		return Integer(int64(len(commands)))
	case is(sub, "list") && len(rest) == 0:
		names := make([]Reply, len(commands))
		for i, c := range commands {
			names[i] = Bulk(c.Name)
		}
		return Array(names...)
	case is(sub, "getkeys") && len(rest) > 0:
		return describeKeys(rest)
	}
	return Error("ERR unknown subcommand or wrong number of arguments for '" + printable(args[1], 128) +
		"'; COMMAND has COUNT, DOCS, GETKEYS, INFO and LIST")
}

// named returns the commands with the names, with nil for an unknown one, or all commands if there is no name.
func named(names []string) []*Command {
	if len(names) == 0 {
		return commands
	}
	list := make([]*Command, len(names))
	for i, name := range names {
		list[i] = lookup(name)
	}
	return list
}

func describeAll(names []string) Reply {
	described := map[*Command]Reply{nil: {}} // so that a repeated name takes no more memory
	var items []Reply
	for _, c := range named(names) {
		if _, done := described[c]; !done {
			described[c] = c.describe()
		}
		items = append(items, described[c])
	}
	return Array(items...)
}

func (c *Command) describe() Reply {
	flags, none := Reply{Kind: KindSet}, Reply{Kind: KindSet}
	add := func(name string, set bool) {
		if set {
			flags.Items = append(flags.Items, Status(name))
		}
	}
	add("write", c.Write)
	add("readonly", c.Handler == Data && !c.Write && !c.Keyless)
	add("pubsub", c.Handler == PubSub)
	add("noscript", c.NoScript)
	add("blocking", c.Blocking)
	add("movablekeys", c.keys.counted > 0 || c.keys.sorted || c.keys.streams)
	return Array(Bulk(c.Name), Integer(int64(c.Arity)), flags,
		Integer(int64(c.keys.first)), Integer(int64(c.keys.last)), Integer(int64(c.keys.step)), none, none, none, none)
}

func documentAll(names []string) Reply {
	docs, done := Reply{Kind: KindMap}, map[*Command]bool{nil: true}
	for _, c := range named(names) {
		if !done[c] {
			done[c] = true
			summary := strings.TrimSpace(strings.ToUpper(c.Name) + " " + c.Syntax)
			doc := Reply{Kind: KindMap, Items: []Reply{Bulk("summary"), Bulk(summary), Bulk("group"), Bulk(c.Group)}}
			docs.Items = append(docs.Items, Bulk(c.Name), doc)
		}
	}
	return docs
}

func describeKeys(args []string) Reply {
	c := lookup(args[0])
	switch {
	case c == nil:
		return Error("ERR Invalid command specified")
	case c.keys == keyRange{}:
		return Error("ERR The command has no key arguments")
	case !c.accepts(len(args)):
		return Error("ERR Invalid number of arguments specified for command")
	}
	keys := c.Keys(args)
	if len(keys) == 0 && c.Handler != Script {
		return Error("ERR Invalid arguments specified for command")
	}
	return bulks(KindArray, keys)
}

func bulks(kind Kind, texts []string) Reply {
	items := make([]Reply, len(texts))
	for i, text := range texts {
		items[i] = Bulk(text)
	}
	return Reply{Kind: kind, Items: items}
}
