package lua

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
	"github.com/selvedge-db/selvedge/redis"
)

// replicateAll is redis.REPL_ALL.
const replicateAll = 3

// openRedis creates the table redis.
func (s *state) openRedis() {
	t := s.library("redis", functions{
		"call": func(l *interp.Machine) int {
			reply := s.command(l)
			if reply.Failed() {
				return l.Throw(s.toLua(reply))
			}
			return l.Push(s.toLua(reply))
		},
		"pcall":              func(l *interp.Machine) int { return l.Push(s.toLua(s.command(l))) },
		"error_reply":        func(l *interp.Machine) int { return s.replyOf(l, errorReply) },
		"status_reply":       func(l *interp.Machine) int { return s.replyOf(l, redis.Status) },
		"replicate_commands": func(l *interp.Machine) int { return l.Push(true) },
		"sha1hex": func(l *interp.Machine) int {
			s.require(l, l.ArgCount() == 1, "wrong number of arguments")
			text, _ := interp.ToString(l.Arg(1))
			return l.Push(sha1Hex(text))
		},
		"setresp": func(l *interp.Machine) int {
			s.require(l, l.ArgCount() == 1, "redis.setresp() requires one argument.")
			version, _ := interp.ToNumber(l.Arg(1))
			s.require(l, version == 2 || version == 3, "RESP version must be 2 or 3.")
			if !l.Failed() {
				s.run.resp3 = version == 3
			}
			return 0
		},
		"set_repl": func(l *interp.Machine) int {
			s.require(l, l.Arg(1) == float64(replicateAll), "redis.set_repl() supports only redis.REPL_ALL: every write is stored and replicated")
			return 0
		},
		"log": s.log,
	})
	constants := map[string]float64{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": replicateAll, "REDIS_VERSION_NUM": 0x07000f}
	for _, name := range slices.Sorted(maps.Keys(constants)) {
		t.Set(name, constants[name])
	}
	t.Set("REDIS_VERSION", "7.0.15")
}

// require raises an error reply unless the condition holds.
func (s *state) require(l *interp.Machine, condition bool, message string) {
	if !condition {
		l.Throw(s.toLua(redis.Error("ERR " + message)))
	}
}

func (s *state) log(l *interp.Machine) int {
	s.require(l, l.ArgCount() >= 2, "redis.log() requires two arguments or more.")
	level, isNumber := interp.ToNumber(l.Arg(1))
	s.require(l, isNumber, "First argument must be a number (log level).")
	s.require(l, level >= 0 && level < 4, "Invalid debug level.")
	if l.Failed() {
		return 0
	}
	if s.run.logLines++; s.run.logLines <= maxLogLines {
		var words []string
		for _, v := range l.Args(2) {
			if text, ok := interp.ToString(v); ok {
				words = append(words, text[:min(len(text), maxLogBytes)])
			}
		}
		line := strings.Join(words, " ")
		s.run.host.Ask(methodLog, []byte(line[:min(len(line), maxLogBytes)]))
	}
	return 0
}

func (s *state) replyOf(l *interp.Machine, build func(string) redis.Reply) int {
	text, isString := l.Arg(1).(string)
	if l.ArgCount() != 1 || !isString {
		return l.Push(s.toLua(redis.Error("ERR wrong number or type of arguments")))
	}
	return l.Push(s.toLua(build(text)))
}

// errorReply gives a message of one word the code ERR.
func errorReply(text string) redis.Reply {
	code, message, found := strings.Cut(strings.TrimPrefix(text, "-"), " ")
	if !found {
		code, message = "ERR", code
	}
	return redis.Error(code + " " + strings.Trim(message, "\r\n"))
}

// command sends the arguments of redis.call to the location.
func (s *state) command(l *interp.Machine) redis.Reply {
	if l.ArgCount() == 0 {
		return redis.Error("ERR Please specify at least one argument for this redis lib call")
	}
	r, args, size := &s.run, make([]string, l.ArgCount()), 0
	for i := range args {
		switch v := l.Arg(i + 1).(type) {
		case string:
			args[i] = v
		case float64:
			args[i] = interp.FormatNumber(v, 17)
		default:
			return redis.Error("ERR Lua redis lib command arguments must be strings or integers")
		}
		size += len(args[i])
	}
	if r.commands++; r.commands > r.limits.HostCalls {
		r.kill("it called more than %d commands", r.limits.HostCalls)
	} else if size > maxInputBytes {
		r.kill("a command had more than %d bytes", maxInputBytes)
	}
	if r.Poll(); r.killed != nil {
		return redis.Reply{}
	}
	asked := r.clock.Monotonic()
	reply, err := decodeReply(r.host.Ask(methodCommand, appendReply(nil, bulks(args))))
	if r.waited += r.clock.Monotonic() - asked; err != nil {
		r.kill("the reply to a command had more than %d bytes", maxInputBytes)
	}
	return reply
}

func tagged(tag string, v interp.Value) *interp.Table {
	t := &interp.Table{}
	t.Set(tag, v)
	return t
}

// toLua converts the reply of a command, as the protocol that the script has chosen would show it.
func (s *state) toLua(r redis.Reply) interp.Value {
	if s.run.resp3 {
		if v, differs := s.toLua3(r); differs {
			return v
		}
	}
	switch r.Kind {
	case redis.KindNull, redis.KindNullArray:
		return false
	case redis.KindStatus:
		return tagged("ok", r.Text)
	case redis.KindError:
		return tagged("err", r.Text)
	case redis.KindInteger, redis.KindBoolean:
		return float64(r.Int)
	case redis.KindBulk, redis.KindDouble, redis.KindVerbatim:
		return r.Text
	case redis.KindKeyed:
		r = r.Pairs()
	}
	values := make([]interp.Value, len(r.Items))
	for i, item := range r.Items {
		values[i] = s.toLua(item)
	}
	return interp.NewList(values)
}

// toLua3 converts the kinds that differ in RESP3.
func (s *state) toLua3(r redis.Reply) (v interp.Value, differs bool) {
	switch r.Kind {
	case redis.KindNull, redis.KindNullArray:
		return nil, true
	case redis.KindBoolean:
		return r.Int != 0, true
	case redis.KindDouble:
		n, _ := strconv.ParseFloat(r.Text, 64) // the location has formatted it
		return tagged("double", n), true
	case redis.KindVerbatim:
		t := tagged("format", "txt")
		t.Set("string", r.Text)
		return tagged("verbatim_string", t), true
	case redis.KindSet:
		t := &interp.Table{}
		for _, item := range r.Items {
			s.machine.RawSet(t, s.toLua(item), true)
		}
		return tagged("set", t), true
	case redis.KindMap, redis.KindKeyed:
		t := &interp.Table{}
		for i := 1; i < len(r.Items); i += 2 {
			s.machine.RawSet(t, s.toLua(r.Items[i-1]), s.toLua(r.Items[i]))
		}
		return tagged("map", t), true
	case redis.KindPairs:
		return s.toLua(r.Pairs()), true
	}
	return nil, false
}

// itemBytes is what each part of a result counts besides its text.
const itemBytes = 8

// toReply converts the result of a script. budget holds the bytes that it may still have, since a table can contain another many times.
func (s *state) toReply(v interp.Value, depth int, budget *int) (r redis.Reply) {
	if depth > maxReplyDepth {
		s.run.kill("its result is nested more than %d levels deep", maxReplyDepth)
	}
	if s.run.killed != nil {
		return r
	}
	switch v := v.(type) {
	case string:
		r = redis.Bulk(v)
	case float64:
		r = redis.Integer(interp.ToInteger(v))
	case bool:
		if v {
			r = redis.Integer(1)
		}
		if s.run.resp3 {
			r.Kind = redis.KindBoolean
		}
	case *interp.Table:
		r = s.tableToReply(v, func(item interp.Value) redis.Reply { return s.toReply(item, depth+1, budget) })
	}
	if *budget -= itemBytes + len(r.Text); *budget < 0 {
		s.run.kill("its result has more than %d bytes", s.run.limits.Result)
	}
	return r
}

func (s *state) tableToReply(t *interp.Table, convert func(interp.Value) redis.Reply) (r redis.Reply) {
	if text, found := stringField(t, "err"); found {
		return redis.Error(oneLine(text))
	}
	if text, found := stringField(t, "ok"); found {
		return redis.Status(oneLine(text))
	}
	if n, found := t.Get("double").(float64); found {
		return redis.Reply{Kind: redis.KindDouble, Text: interp.FormatNumber(n, 17)}
	}
	if text, found := stringField(t, "big_number"); found {
		return redis.Bulk(oneLine(text))
	}
	if text, found := stringField(t.Get("verbatim_string"), "string"); found {
		return redis.Reply{Kind: redis.KindVerbatim, Text: text}
	}
	if entries, found := t.Get("map").(*interp.Table); found {
		for k, v := range entries.All() {
			r.Items = append(r.Items, convert(k), convert(v))
		}
		return redis.Reply{Kind: redis.KindMap, Items: r.Items}
	}
	if members, found := t.Get("set").(*interp.Table); found {
		for k := range members.All() {
			r.Items = append(r.Items, convert(k))
		}
		return redis.Reply{Kind: redis.KindSet, Items: r.Items}
	}
	for i := 1; t.GetInt(i) != nil && s.run.killed == nil; i++ {
		r.Items = append(r.Items, convert(t.GetInt(i)))
	}
	return redis.Array(r.Items...)
}

func stringField(v interp.Value, name string) (string, bool) {
	t, isTable := v.(*interp.Table)
	if !isTable {
		return "", false
	}
	text, found := t.Get(name).(string)
	return text, found
}
