package lua

import (
	"math"
	"strconv"
	"strings"

	glua "github.com/yuin/gopher-lua"

	"github.com/selvedge-db/selvedge/redis"
)

// replicateAll is redis.REPL_ALL.
const replicateAll = 3

// openRedis creates the table redis.
func (s *state) openRedis() {
	t := s.library("redis", functions{
		"call": func(l *glua.LState) int {
			reply := s.command(l)
			if reply.Failed() {
				l.Error(s.toLua(reply), 0)
			}
			return push(l, s.toLua(reply))
		},
		"pcall":              func(l *glua.LState) int { return push(l, s.toLua(s.command(l))) },
		"error_reply":        func(l *glua.LState) int { return s.replyOf(l, errorReply) },
		"status_reply":       func(l *glua.LState) int { return s.replyOf(l, redis.Status) },
		"replicate_commands": func(l *glua.LState) int { return push(l, glua.LTrue) },
		"sha1hex": func(l *glua.LState) int {
			s.require(l, l.GetTop() == 1, "wrong number of arguments")
			text, _ := toString(l.Get(1))
			return push(l, glua.LString(sha1Hex(text)))
		},
		"setresp": func(l *glua.LState) int {
			s.require(l, l.GetTop() == 1, "redis.setresp() requires one argument.")
			version, _ := toNumber(l.Get(1))
			s.require(l, version == 2 || version == 3, "RESP version must be 2 or 3.")
			s.run.resp3 = version == 3
			return 0
		},
		"set_repl": func(l *glua.LState) int {
			s.require(l, l.Get(1) == glua.LNumber(replicateAll), "redis.set_repl() supports only redis.REPL_ALL: every write is stored and replicated")
			return 0
		},
		"log": s.log,
	})
	for name, n := range map[string]int{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": replicateAll, "REDIS_VERSION_NUM": 0x07000f} {
		t.RawSetString(name, glua.LNumber(n))
	}
	t.RawSetString("REDIS_VERSION", glua.LString("7.0.15"))
}

// require raises an error reply unless the condition holds.
func (s *state) require(l *glua.LState, condition bool, message string) {
	if !condition {
		l.Error(s.toLua(redis.Error("ERR "+message)), 0)
	}
}

func (s *state) log(l *glua.LState) int {
	s.require(l, l.GetTop() >= 2, "redis.log() requires two arguments or more.")
	level, isNumber := toNumber(l.Get(1))
	s.require(l, isNumber, "First argument must be a number (log level).")
	s.require(l, level >= 0 && level < 4, "Invalid debug level.")
	if s.run.logLines++; s.run.logLines <= maxLogLines {
		var words []string
		for _, v := range arguments(l, 2) {
			if text, ok := toString(v); ok {
				words = append(words, text[:min(len(text), maxLogBytes)])
			}
		}
		line := strings.Join(words, " ")
		s.run.host.Ask(methodLog, []byte(line[:min(len(line), maxLogBytes)]))
	}
	return 0
}

func (s *state) replyOf(l *glua.LState, build func(string) redis.Reply) int {
	text, isString := l.Get(1).(glua.LString)
	if l.GetTop() != 1 || !isString {
		return push(l, s.toLua(redis.Error("ERR wrong number or type of arguments")))
	}
	return push(l, s.toLua(build(string(text))))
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
func (s *state) command(l *glua.LState) redis.Reply {
	if l.GetTop() == 0 {
		return redis.Error("ERR Please specify at least one argument for this redis lib call")
	}
	r, args, size := &s.run, make([]string, l.GetTop()), 0
	for i := range args {
		switch v := l.Get(i + 1).(type) {
		case glua.LString:
			args[i] = string(v)
		case glua.LNumber:
			args[i] = formatNumber(float64(v), 17)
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
	if r.checkTime(); r.killed != nil {
		fail(l, "killed")
	}
	asked := r.clock.Monotonic()
	reply, err := decodeReply(r.host.Ask(methodCommand, appendReply(nil, bulks(args))))
	if r.waited += r.clock.Monotonic() - asked; err != nil {
		r.kill("the reply to a command had more than %d bytes", maxInputBytes)
	}
	return reply
}

func (s *state) tagged(tag string, v glua.LValue) *glua.LTable {
	t := s.root.CreateTable(0, 1)
	t.RawSetString(tag, v)
	return t
}

// toLua converts the reply of a command, as the protocol that the script has chosen would show it.
func (s *state) toLua(r redis.Reply) glua.LValue {
	if s.run.resp3 {
		if v := s.toLua3(r); v != nil {
			return v
		}
	}
	switch r.Kind {
	case redis.KindNull, redis.KindNullArray:
		return glua.LFalse
	case redis.KindStatus:
		return s.tagged("ok", glua.LString(r.Text))
	case redis.KindError:
		return s.tagged("err", glua.LString(r.Text))
	case redis.KindInteger, redis.KindBoolean:
		return glua.LNumber(r.Int)
	case redis.KindBulk, redis.KindDouble, redis.KindVerbatim:
		return glua.LString(r.Text)
	}
	t := s.root.CreateTable(len(r.Items), 0)
	for i, item := range r.Items {
		t.RawSetInt(i+1, s.toLua(item))
	}
	return t
}

// toLua3 converts the kinds that differ in RESP3, and returns nil for the others.
func (s *state) toLua3(r redis.Reply) glua.LValue {
	switch r.Kind {
	case redis.KindNull, redis.KindNullArray:
		return glua.LNil
	case redis.KindBoolean:
		return glua.LBool(r.Int != 0)
	case redis.KindDouble:
		n, _ := strconv.ParseFloat(r.Text, 64) // the location has formatted it
		return s.tagged("double", glua.LNumber(n))
	case redis.KindVerbatim:
		t := s.tagged("format", glua.LString("txt"))
		t.RawSetString("string", glua.LString(r.Text))
		return s.tagged("verbatim_string", t)
	case redis.KindSet:
		t := s.root.NewTable()
		for _, item := range r.Items {
			t.RawSet(s.toLua(item), glua.LTrue)
		}
		return s.tagged("set", t)
	case redis.KindMap:
		t := s.root.NewTable()
		for i := 1; i < len(r.Items); i += 2 {
			t.RawSet(s.toLua(r.Items[i-1]), s.toLua(r.Items[i]))
		}
		return s.tagged("map", t)
	case redis.KindPairs:
		t := s.root.NewTable()
		for i := 1; i < len(r.Items); i += 2 {
			t.Append(s.toLua(redis.Array(r.Items[i-1 : i+1]...)))
		}
		return t
	}
	return nil
}

// itemBytes is what each part of a result counts besides its text.
const itemBytes = 8

// toReply converts the result of a script. budget holds the bytes that it may still have, since a table can contain another many times.
func (s *state) toReply(v glua.LValue, depth int, budget *int) (r redis.Reply) {
	if depth > maxReplyDepth {
		s.run.kill("its result is nested more than %d levels deep", maxReplyDepth)
	}
	if s.run.killed != nil {
		return r
	}
	switch v := v.(type) {
	case glua.LString:
		r = redis.Bulk(string(v))
	case glua.LNumber:
		r = redis.Integer(toInteger(float64(v)))
	case glua.LBool:
		if v {
			r = redis.Integer(1)
		}
		if s.run.resp3 {
			r.Kind = redis.KindBoolean
		}
	case *glua.LTable:
		r = s.tableToReply(v, func(item glua.LValue) redis.Reply { return s.toReply(item, depth+1, budget) })
	}
	if *budget -= itemBytes + len(r.Text); *budget < 0 {
		s.run.kill("its result has more than %d bytes", s.run.limits.Result)
	}
	return r
}

func (s *state) tableToReply(t *glua.LTable, convert func(glua.LValue) redis.Reply) (r redis.Reply) {
	if text, found := stringField(t, "err"); found {
		return redis.Error(oneLine(text))
	}
	if text, found := stringField(t, "ok"); found {
		return redis.Status(oneLine(text))
	}
	if n, found := t.RawGetString("double").(glua.LNumber); found {
		return redis.Reply{Kind: redis.KindDouble, Text: formatNumber(float64(n), 17)}
	}
	if text, found := stringField(t, "big_number"); found {
		return redis.Bulk(oneLine(text))
	}
	if text, found := stringField(t.RawGetString("verbatim_string"), "string"); found {
		return redis.Reply{Kind: redis.KindVerbatim, Text: text}
	}
	if entries, found := t.RawGetString("map").(*glua.LTable); found {
		for k, v := entries.Next(glua.LNil); k != glua.LNil; k, v = entries.Next(k) {
			r.Items = append(r.Items, convert(k), convert(v))
		}
		return redis.Reply{Kind: redis.KindMap, Items: r.Items}
	}
	if members, found := t.RawGetString("set").(*glua.LTable); found {
		for k, _ := members.Next(glua.LNil); k != glua.LNil; k, _ = members.Next(k) {
			r.Items = append(r.Items, convert(k))
		}
		return redis.Reply{Kind: redis.KindSet, Items: r.Items}
	}
	for i := 1; t.RawGetInt(i) != glua.LNil && s.run.killed == nil; i++ {
		r.Items = append(r.Items, convert(t.RawGetInt(i)))
	}
	return redis.Array(r.Items...)
}

func stringField(v glua.LValue, name string) (string, bool) {
	t, isTable := v.(*glua.LTable)
	if !isTable {
		return "", false
	}
	text, found := t.RawGetString(name).(glua.LString)
	return string(text), found
}

// toInteger truncates a number. Outside the range it gives the same on all processors, which Go's conversion does not.
func toInteger(n float64) int64 {
	if n >= math.MinInt64 && n < math.MaxInt64 {
		return int64(n)
	}
	return math.MinInt64
}
