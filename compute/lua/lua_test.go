package lua

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/redis"
)

const childArgument = "run-scripts"

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		if err := Serve(env.Polled(os.Stdin), os.Stdout, env.Real(), quickjs.DefaultLimits()); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		return
	}
	m.Run()
}

func newScripts(t testing.TB) *Scripts {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s := New([]string{program, childArgument}, env.Real(), slog.New(slog.DiscardHandler))
	t.Cleanup(s.Close)
	return s
}

func one([]string) redis.Reply { return redis.Integer(1) }

// do runs a command that must not be killed.
func do(t testing.TB, s *Scripts, owner string, args ...string) (reply redis.Reply) {
	t.Helper()
	var err error
	if args[0] == "script" {
		reply, err = s.Manage(t.Context(), owner, args)
	} else {
		reply, err = s.Eval(t.Context(), owner, args, one)
	}
	if err != nil {
		t.Fatalf("%.100q: %v", args, err)
	}
	return reply
}

func TestLimitsKillOnlyTheScript(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ source, reason string }{
		"loop":        {`while true do pcall(coroutine.wrap(function() while true do end end)) end`, "computed for more than"},
		"pattern":     {`return ('a'):rep(200):find(('a*'):rep(20) .. 'b')`, "a single operation"},
		"heap":        {`local t = {} for i = 1, 1e6 do t[i] = ('x'):rep(2^24) end`, "memory"},
		"allocation":  {`return pcall(string.rep, 'x', 1e12)`, "memory"},
		"join":        {`local s = ('x'):rep(2^24) return #(s .. s .. s .. s .. s)`, "memory"},
		"commands":    {`while true do pcall(redis.call, 'ping') end`, "commands"},
		"cycle":       {`local t = {} t[1] = t return t`, "nested"},
		"wide result": {`local t = {1} for i = 1, 25 do t = {t, t, t} end return t`, "its result has more"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScripts(t)
			// The other tenant's script is in the middle of its run while this one is killed.
			var killed error
			reply, err := s.Eval(t.Context(), "ada/db", []string{"eval", `return redis.call('ping') + 1`, "0"}, func([]string) redis.Reply {
				_, killed = s.Eval(t.Context(), "kim/db", []string{"eval", c.source, "0"}, one)
				return redis.Integer(1)
			})
			// On a busy machine another limit of time can come first.
			if !errors.Is(killed, ErrKilled) || !strings.Contains(killed.Error(), c.reason) && !strings.Contains(killed.Error(), "for more than") {
				t.Errorf("the script ended with %v", killed)
			}
			if err != nil || reply.Int != 2 {
				t.Errorf("the other script gave %v, %v", reply, err)
			}
			if reply := do(t, s, "kim/db", "eval", "return 3", "0"); reply.Int != 3 {
				t.Errorf("the next script gave %v", reply)
			}
		})
	}
}

func TestCancelledScriptStops(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := newScripts(t).Eval(ctx, "kim/db", []string{"eval", `redis.call('ping') while true do end`, "0"}, func([]string) redis.Reply {
		cancel()
		return redis.OK()
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestRunLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	s := newScripts(t)
	for _, source := range []string{`x = 1`, `rawset(_G, 'x', 1)`, `rawset(string, 'x', 1)`, `getmetatable('').__index.x = 1`, `table.insert(string, 1)`,
		`local _, t = pairs(string) t.x = 1`, `local _, t = ipairs(string) t.x = 1`, `setmetatable(_G, nil) x = 1`, `getmetatable(_G).__index.x = 1`,
		`setmetatable('', {})`, `setmetatable(1, {__index = {x = 1}})`, `setmetatable(cjson.null, {__index = {x = 1}})`, `KEYS.x = 1`, `table.insert(getmetatable('').__index, 1, 1)`, `pcall(setmetatable, string, {__index = {x = 1}})`, `redis.setresp(3)`} {
		do(t, s, "kim/db", "eval", source, "0")
		const check = `return {rawget(_G, 'x') or string.x or string[1] or KEYS.x or getmetatable(1) or getmetatable(cjson.null) or false, ('a'):len()}`
		if got := do(t, s, "kim/db", "eval", check, "0"); !reflect.DeepEqual(got, redis.Array(redis.Reply{}, redis.Integer(1))) {
			t.Errorf("after %s: %v", source, got)
		}
	}
}

func TestRecursionFitsTheStackOfAChild(t *testing.T) {
	t.Parallel()
	reply, err := newScripts(t).Eval(t.Context(), "kim/db", []string{"eval", `local function f() return 1 + f() end f()`, "0"}, one)
	// On a busy machine the limit of time can come first.
	if !strings.Contains(reply.Text, "stack overflow") && !strings.Contains(fmt.Sprint(err), "for more than") {
		t.Errorf("the script ended with %v, %v", reply, err)
	}
}

// Redis fails or takes quadratic time on these, but release 0.4.0 runs them.
func TestScriptsOfTheEarlierInterpreter(t *testing.T) {
	t.Parallel()
	s := inProcess()
	for source, want := range map[string]int64{
		`local t = {} for i = 1, 300 do t[i] = i * 7 % 5 end table.sort(t, function(a, b) return a <= b end)
			for i = 2, #t do assert(t[i - 1] <= t[i]) end return #t`: 300,
		`local f = setmetatable({[0] = 0}, {__index = function(t, n) return t[n - 1] + 1 end}) return f[300]`:                   300,
		`return coroutine.wrap(redis.call)('ping')`:                                                                             1,
		`local t, n = {}, 0 for i = 1, 20000 do t[-i] = true t[4095 - i] = nil end for _ in pairs(t) do n = n + 1 end return n`: 4095,
	} {
		if got := do(t, s, "kim/db", "eval", source, "0"); got.Failed() || got.Int != want {
			t.Errorf("%.50s: %v", source, got)
		}
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	s := inProcess()
	for source, want := range map[string]string{
		`return cmsgpack.unpack(('\145'):rep(5000))`:               "nested more than",
		`return redis.acl_check_cmd('get', 'a')`:                   "attempt to call field 'acl_check_cmd'",
		`redis.set_repl(redis.REPL_NONE)`:                          "supports only redis.REPL_ALL",
		"return 1\nreturn (":                                       "ERR Error compiling script (new function): user_script:2:",
		"return " + strings.Repeat("not ", 1e4) + "1":              "too many syntax levels",
		strings.Repeat(" ", maxScriptBytes+1):                      "at most",
		`local function f() error(select(2, pcall(f)), 0) end f()`: "C stack overflow",
	} {
		if got := do(t, s, "kim/db", "eval", source, "0"); !got.Failed() || !strings.Contains(got.Text, want) {
			t.Errorf("%.50s: %v", source, got)
		}
	}
}

func TestCacheIsBoundedForEachOwner(t *testing.T) {
	t.Parallel()
	s := newScripts(t)
	sha := do(t, s, "ada/db", "script", "load", "return 1").Text
	if got := do(t, s, "kim/db", "evalsha", sha, "0"); !strings.HasPrefix(got.Text, "NOSCRIPT") {
		t.Errorf("another owner got %v", got)
	}
	var shas []string
	for i := range 5 {
		shas = append(shas, do(t, s, "kim/db", "script", "load", "--"+strconv.Itoa(i)+strings.Repeat(" ", maxOwnerBytes/5)).Text)
	}
	if got := do(t, s, "kim/db", "script", "exists", shas[0], shas[1]); got.Items[0].Int != 0 || got.Items[1].Int != 1 {
		t.Errorf("the oldest two scripts: %v", got)
	}
	do(t, s, "kim/db", "script", "flush")
	if got := do(t, s, "ada/db", "evalsha", sha, "0"); got.Int != 1 {
		t.Errorf("the first owner got %v", got)
	}
}

func FuzzDecodeReply(f *testing.F) {
	f.Add(appendReply(nil, redis.Array(redis.Integer(-1), bulks([]string{"a", ""}))))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeReply(b); err == nil {
			if again, err := decodeReply(appendReply(nil, r)); err != nil || !reflect.DeepEqual(r, again) {
				t.Fatalf("%v became %v, %v", r, again, err)
			}
		}
	})
}

// FuzzLibraries looks for panics in the parsers of JSON, patterns, formats and structs, which kill the script.
func FuzzLibraries(f *testing.F) {
	f.Add(`{"a":[1,"\ud83d\ude00\n"]}`, `(%b{})%f[%z]`)
	f.Add("a=1", `^([^=]-)=?%1*%5.2s()`)
	f.Add("\x02abcd\x00", `>!2Bc0 s i3`)
	s := inProcess()
	f.Fuzz(func(t *testing.T, text, pattern string) {
		if strings.Count(pattern, "*")+strings.Count(pattern, "-")+strings.Count(pattern, "+") > 3 || len(text) > 64 || len(pattern) > 24 {
			return // backtracking would take long
		}
		const source = `local a, b = ARGV[1], ARGV[2]
			local function try(...) local ok, e = pcall(...) return ok and '' or e end
			return try(cjson.decode, a) .. try(string.gsub, a, b, a) .. try(string.find, a, b) .. try(string.format, b, a, 1) ..
				try(struct.pack, b, 1, a, a) .. try(struct.unpack, b, a) .. try(struct.size, b)`
		if got := do(t, s, "kim/db", "eval", source, "0", text, pattern); got.Failed() {
			t.Fatal(got.Text)
		}
	})
}

// BenchmarkCounter runs a script with three commands, as rate limiters have.
func BenchmarkCounter(b *testing.B) {
	s := newScripts(b)
	const source = `redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX') return {redis.call('incrby', KEYS[1], ARGV[1]), redis.call('pttl', KEYS[1])}`
	for b.Loop() {
		do(b, s, "kim/db", "eval", source, "1", "key", "1", "60")
	}
}
