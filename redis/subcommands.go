package redis

import "strings"

// subcommand is a form of a data command that its first argument chooses.
type subcommand struct {
	name   string
	arity  int
	run    runner
	syntax string
}

// subcommands is a table of them, without HELP.
type subcommands []subcommand

// withSubcommands returns the row of a command whose subcommands take a key, and adds HELP to them.
func withSubcommands(name string, t traits, list subcommands) row {
	usages := make([]string, len(list))
	for i, sub := range list {
		usages[i] = strings.ToUpper(sub.name) + " " + sub.syntax
	}
	list = append(list, subcommand{name: "help", arity: 2, run: func(Keyspace, []string) Reply {
		lines := make([]Reply, len(usages))
		for i, usage := range usages {
			lines[i] = Status(strings.ToUpper(name) + " " + usage)
		}
		return Array(lines...)
	}})
	run := func(ks Keyspace, args []string) Reply { return list.find(args[1]).run(ks, args) }
	return row{name, -2, t, keyRange{first: 2, last: 2, step: 1, subcommands: &list}, run, strings.Join(usages, "|") + "|HELP"}
}

func (list subcommands) find(word string) *subcommand {
	for i := range list {
		if is(word, list[i].name) {
			return &list[i]
		}
	}
	return nil
}

// check is part of Check, because a wrong subcommand dooms a transaction as a wrong command does.
func (list subcommands) check(command string, args []string) Reply {
	switch sub := list.find(args[1]); {
	case sub == nil:
		return Error("ERR unknown subcommand '" + printable(args[1], 128) + "'. Try " + strings.ToUpper(command) + " HELP.")
	case !hasArity(len(args), sub.arity):
		return wrongArity(command + "|" + sub.name)
	}
	return Reply{}
}
